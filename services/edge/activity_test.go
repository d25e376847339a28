package edge

import (
	"testing"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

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
	want := &fleetv1.Activity{Closed: []*fleetv1.ReasonCount{{Reason: "kicked", Count: 1}}}
	if got := e.activity(); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
