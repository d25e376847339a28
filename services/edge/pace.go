package edge

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
)

// pacer lets planned moves wait until the handlers have room for the calls of a client.
type pacer struct {
	poller  *drain.Poller
	clients *clients
	names   func() *namespace.Set // returns the current ones
}

// admitMove reports whether the handlers have room for a client that connects and joins again.
func (p *pacer) admitMove(movable drain.Conn) (handler string, ok bool) {
	c, ok := movable.(conn)
	if !ok {
		return "", true
	}
	return p.poller.Admit(p.cost(c, nil))
}

// admitRejoin reports whether the handlers have room for a client that the rules since before have outdated.
func (p *pacer) admitRejoin(c conn, before *namespace.Set) bool {
	s := c.session()
	if s == nil {
		return true
	}

	standing, _ := p.clients.mountAt(c.Conn.Info().Mount).authorizer.Review(s)
	if standing == admit.Undecided {
		before = nil
	}
	_, ok := p.poller.Admit(p.cost(c, before))
	return ok
}

// cost returns the calls of a client that reconnects. With before, it returns only those of the
// channels that must join again because their namespace has changed since then.
func (p *pacer) cost(c conn, before *namespace.Set) (cost drain.Cost) {
	s, info := c.session(), c.Conn.Info()
	if s == nil || info.Closing {
		return cost
	}

	if before == nil && p.clients.mountAt(info.Mount).current().CallsHandler() {
		cost = append(cost, drain.Connect)
	}

	names := p.names()
	for _, topic := range s.Info().Topics {
		ns := names.Of(topic)
		if ns == nil || ns.Join != namespace.JoinHandler {
			continue
		}
		joinsAgain := before == nil || before.Of(topic) == nil || namespace.EffectsOf(ns, before.Of(topic)).Rejoin
		if joinsAgain {
			cost = append(cost, ns.Topics)
		}
	}
	return cost
}

// pace returns what limits the moves for the load report, or nil.
func (e *Edge) pace(now time.Time) *fleetv1.Pace {
	p := e.drain.Pace(now)
	if p.Limit == drain.Unlimited {
		return nil
	}
	return &fleetv1.Pace{Limit: fleetv1.PaceLimit(p.Limit), Handler: p.Handler, DeadlineMs: millis(p.Left)}
}
