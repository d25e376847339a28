package topiclog

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

type nearAndFar struct{ Sites }

func (nearAndFar) Shares(site string) bool { return site == "near" }
func (nearAndFar) Lacks(string) bool       { return false }

// unwritten has a gap that the store lacks while it is set.
type unwritten struct {
	Sites

	set bool
}

func (u *unwritten) Lacks(string) bool { return u.set }

func TestReadWaitsUntilTheStoreHasAGap(t *testing.T) {
	gap := &unwritten{set: true}
	r := newFleet(Config{Limits: all, Store: &store{}, Sites: gap}).routers[0]
	for _, gap.set = range []bool{true, false} {
		page, err := r.Read(&meshv1.ReadHistoryRequest{Topic: "t"})(t.Context())
		equal(t, "the read waits", page == nil, gap.set)
		equal(t, "its error", err, nil)
	}
}

func TestPublishThatASharedStoreHasLostIsNotAppendedAgain(t *testing.T) {
	s := &store{}
	f := newFleet(Config{Limits: all, Store: s, Sites: nearAndFar{}})
	r, start := f.routers[0], s.log("t").Last()
	for _, site := range []string{"far", "near"} {
		p := message("t", site, 1)
		p.Site, p.Broadcast.Epoch, p.Broadcast.Offset = site, start.Epoch+1, 4
		r.Append(publish.Request{Publish: p, Group: ring.Group("t")})
	}
	f.run(5 * tick)
	equal(t, "the deliveries", strings.Join(r.events, " "), "far near")
	equal(t, "the history", r.after("t", start), "far")
}
