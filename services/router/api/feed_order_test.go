package api

import (
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestOvertakenMessageEndsASubscription(t *testing.T) {
	first := entryOf(&meshv1.Broadcast{Topic: "room:1", Event: "e", Epoch: 7, Offset: 5})
	f := newFeed("room:1", first.At, false)
	f.add(first)
	f.add(entryOf(&meshv1.Broadcast{Topic: "room:1", Event: "e", Epoch: 7, Offset: 4}))
	if len(f.ready) != 1 || !f.lost {
		t.Errorf("messages %v, lost %v", f.ready, f.lost)
	}
}
