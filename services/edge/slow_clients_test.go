package edge

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/wsframe"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// counted is a connection that counts how often its state is read.
type counted struct {
	transport.Conn

	info transport.Info
	read int
}

func (c *counted) ID() uint64 { return c.info.ID }

func (c *counted) Info() transport.Info {
	c.read++
	return c.info
}

func TestReportHasTheLargestOutboxes(t *testing.T) {
	s := &slowClients{}
	all := make([]*counted, 10)
	for i := range all {
		all[i] = &counted{info: transport.Info{ID: uint64(i), Queued: 1000 * i}}
		s.add(all[i])
	}
	all[9].info.Closing = true
	list := s.largest()
	if len(list) != maxSlow || list[0].conn != all[8] || list[4].conn != all[4] {
		t.Errorf("got %v", list)
	}
	s.largest()
	if all[0].read != 1 || all[9].read != 1 || all[1].read != 2 {
		t.Errorf("read an empty outbox %d times, a closing one %d times, and a small one %d times", all[0].read, all[9].read, all[1].read)
	}
}

// Reports check only the connections in e.slow. Clients that read their messages are never
// there, so their number does not matter.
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
	if all := e.slow.take(); len(all) != 0 {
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
	// The outbox of the socket becomes short again until the buffers of the kernel are full.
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
