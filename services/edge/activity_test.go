package edge

import (
	"testing"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestCountsOfOneReasonAddUp(t *testing.T) {
	var all reasonCounts
	all.add("kicked", 1)
	all.add("idle", 0)
	all.add("slow", 2)
	all.add("kicked", 4)
	want := &fleetv1.Activity{Closed: reasonCounts{{Reason: "kicked", Count: 5}, {Reason: "slow", Count: 2}}}
	if got := (&fleetv1.Activity{Closed: all}); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestClosedConnectionsByReason(t *testing.T) {
	e := serving(t)
	kicked := connect(t, e)
	connect(t, e)
	for c := range e.clients.conns {
		if c.ID() == 1 {
			c.session().Disconnect("", "", "")
		}
	}
	closing(t, kicked)
	eventually(t, "one connection is closed", func() bool { return len(e.activity().GetClosed()) > 0 })
	want := &fleetv1.Activity{Closed: []*fleetv1.ReasonCount{{Reason: "kicked", Count: 1}}, RejectedJoiners: new(uint64)}
	if got := e.activity(); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
