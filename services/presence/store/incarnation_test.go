package store_test

import (
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestEdgeAttachesAfterItsClockWasSetBack(t *testing.T) {
	w, e := newWorld(t, 2)
	b := e[1]
	ahead := &edge{world: w}
	stopped, _, err := w.Attach(&meshv1.TrackHello{Edge: "b", Incarnation: 9}, ahead, w.now)
	if err != nil {
		t.Fatal(err)
	}
	w.Detach(stopped, ahead, w.now)
	if next, _, err := w.Attach(&meshv1.TrackHello{Edge: "b", Incarnation: 5}, b, w.now); err != nil || next == stopped {
		t.Errorf("continues the stopped process: %t; %v", next == stopped, err)
	}
}
