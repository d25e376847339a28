package store_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

type watched []*presencev1.WatchResponse

func (w *watched) Send(r *presencev1.WatchResponse) { *w = append(*w, r) }

func TestResponsesFitGeneratedClients(t *testing.T) {
	const users, limit = 1200, 4 << 20
	w, e := newWorld(t, 1)
	for i := range users {
		change := put(fmt.Sprintf("r%d:u%d", i, i))
		change.GetPut()[0].Meta = `{"a":"` + strings.Repeat("x", 4000) + `"}`
		e[0].reports(change)
	}
	var all []*presencev1.Presence
	for after := ""; len(all) < users; after = all[len(all)-1].GetKey() {
		page, _, err := w.List("room", after, store.MaxPage, w.now)
		if size := proto.Size(&presencev1.ListResponse{Presences: page}); err != nil || size == 0 || size > limit {
			t.Fatalf("a page has %d bytes, %v", size, err)
		}
		all = append(all, page...)
	}
	var responses watched
	w.Subscribe("room", &responses, w.now)
	gone := &meshv1.TrackChange{}
	for _, p := range all {
		gone.Gone = append(gone.Gone, p.GetRef())
	}
	e[0].reports(gone)
	leaves := 0
	for _, r := range responses {
		leaves += len(r.GetLeaves())
		if proto.Size(r) > limit {
			t.Errorf("a change has %d bytes", proto.Size(r))
		}
	}
	if leaves != users {
		t.Errorf("got %d leaves", leaves)
	}
}
