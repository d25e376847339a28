package edge

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/wsframe"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Reports check only the connections in e.monitor.Slow. Clients that read their messages
// are never there, so their number does not matter.
func TestIdleClientsCostReportsNothing(t *testing.T) {
	e := serving(t)
	const clients = 200
	for range clients {
		connect(t, e)
	}
	small := wsframe.New(wsframe.Text, make([]byte, 200))
	for c := range e.clients.conns {
		c.Send(small)
	}
	if all := e.monitor.Slow.Take(); len(all) != 0 {
		t.Errorf("a report checks %d of %d idle clients", len(all), clients)
	}
}

func TestSlowClientsAreReported(t *testing.T) {
	e := serving(t)
	connect(t, e) // does not read
	if status, _, _ := knock(t, http.MethodGet, "http://"+e.deps.Clients.Addr().String()+"/socket/longpoll?vsn=2.0.0"); status != http.StatusOK {
		t.Fatalf("status %d", status)
	}
	large := wsframe.New(wsframe.Text, make([]byte, 20<<10))
	var got []*fleetv1.SlowClient
	// The send queue of the socket becomes short again until the buffers of the kernel are full.
	eventually(t, "both clients are reported", func() bool {
		for c := range e.clients.conns {
			if !slices.ContainsFunc(got, func(s *fleetv1.SlowClient) bool { return path.Base(s.GetConnectionId()) == fmt.Sprint(c.ID()) }) {
				c.Send(large)
			}
		}
		got = e.activity().GetSlowClients()
		return len(got) == 2
	})
	if got[0].GetQueueBytes() < got[1].GetQueueBytes() || got[1].GetQueueBytes() == 0 || got[0].GetConnectionId() == got[1].GetConnectionId() {
		t.Errorf("got %v", got)
	}
}
