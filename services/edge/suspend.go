package edge

import (
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
	"github.com/skein-mesh/skein/services/edge/internal/uplink"
)

// reasonSuspended is the reason in the close frame of a suspended client.
const reasonSuspended = "the edge was unreachable"

// suspension is a client that waits for the close of its connection. Its channels have ended already, so this type
// keeps what the close needs to know about them.
type suspension struct {
	conn    transport.Conn
	session *session.Session
	topics  []string
	cost    drain.Cost
}

func (s suspension) close() {
	s.conn.SuspendOnMove(s.topics)
	s.session.CloseSuspended(reasonSuspended)
}

// suspend is [uplink.Deps.Suspend]. The edge does not know whom the missed disconnects have named, so it stops all
// clients that they can concern. The review then closes their connections at its pace.
func (e *Edge) suspend(missed uplink.Missed) {
	// A handshake or a join that has no user yet may rest on a decision from before such a disconnect.
	e.admission.disconnects.Add("", 0, reasonSuspended)
	e.directory.MissedKicks()

	watch := e.deps.Telemetry.Loops.Add("suspends clients")
	defer e.deps.Telemetry.Loops.Remove(watch)

	event := protocol.Suspend{Admitted: missed >= uplink.MissedUnknown, Guests: missed >= uplink.MissedGuests}
	var waiting []suspension
	for _, s := range e.directory.All() {
		watch.Begin()
		c, hasConnection := s.Conn().(transport.Conn)
		if !hasConnection || !s.Open() {
			suspended := s.Suspend(event)
			if suspended { // an HTTP request learns that its messages were dropped
				s.CloseSuspended(reasonSuspended)
			}
			continue
		}

		next := suspension{conn: c, session: s, topics: s.Info().Topics, cost: e.pacer.cost(conn{c}, nil)}
		suspended := s.Suspend(event)
		if suspended {
			waiting = append(waiting, next)
		}
	}

	if len(waiting) > 0 {
		e.deps.Telemetry.Log.Warn("the edge may have missed a disconnect, so the clients that it can concern reconnect",
			"sockets", len(waiting), "certain", missed != uplink.MissedUnknown)
		e.review.closeInTurn(waiting)
	}
}

// isAway keeps the changes of presence lists from reaching a client that may be about to be suspended.
func (e *Edge) isAway() bool {
	_, known := e.uplink.MissedDisconnects()
	return !known
}
