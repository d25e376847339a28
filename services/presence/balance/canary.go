package balance

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// canary lets a paused rollout run until its edges have reached their limits. Only this planner knows that it runs. So
// whichever process fails, the rollout is paused again, and the source gets the new clients.
type canary struct {
	id      uint64
	moving  bool
	ends    time.Time
	emptied bool   // at some time, no edge had a client left to move
	stopped string // why it has ended before the limits

	limits  map[string]uint64 // for the counter of moves, by id/incarnation
	sources map[string]string // the ids of the source's edges with clients at the start, by id/incarnation
}

// step returns the overrides to plan with. A canary that began before the planner knew the fleet is over.
func (c *canary) step(s Sample, knowsFleet bool) *fleetv1.Overrides {
	stored := choice.Canary(s.Overrides.GetRollout())
	switch {
	case stored == nil:
		c.moving = false
	case stored.GetId() == c.id:
	case knowsFleet:
		c.begin(s, stored)
	default:
		*c = canary{id: stored.GetId(), stopped: "the planner has changed"}
	}

	if c.moving {
		c.advance(s)
	}
	if !c.moving {
		return s.Overrides
	}

	running := proto.CloneOf(s.Overrides)
	running.Rollout.Paused = false
	return running
}

func (c *canary) begin(s Sample, stored *fleetv1.Canary) {
	*c = canary{
		id: stored.GetId(), moving: true, ends: s.At.Add(choice.LongestCanary),
		limits: map[string]uint64{}, sources: map[string]string{},
	}

	for _, limit := range stored.GetLimits() {
		e := &fleetv1.Edge{Id: limit.GetEdge(), Incarnation: limit.GetIncarnation()}
		c.limits[incarnationOf(&node{Edge: e})] = limit.GetMovedUntil()
	}
	for _, e := range s.Edges {
		if e.GetGroup() == s.Overrides.GetRollout().GetFrom() && e.GetConnections() > 0 {
			c.sources[incarnationOf(&node{Edge: e})] = e.GetId()
		}
	}
}

// advance ends the canary when the moved clients have had time to reconnect.
func (c *canary) advance(s Sample) {
	if c.stopped = c.disturbance(s); c.stopped != "" {
		c.moving = false
		return
	}

	owes := slices.ContainsFunc(s.Edges, func(e *fleetv1.Edge) bool {
		return e.GetConnections() > 0 && c.left(&node{Edge: e}) > 0
	})
	c.emptied = c.emptied || !owes
	if returned := s.At.Add(lateReturn); !owes && returned.Before(c.ends) {
		c.ends = returned
	}

	c.moving = s.At.Before(c.ends)
	if !c.emptied && !c.moving {
		c.stopped = fmt.Sprintf("its %s are over", choice.LongestCanary)
	}
}

// disturbance returns why the moves must end, or "". Clients that reconnect for another reason would all reach the
// target, and during a pause, none would.
func (c *canary) disturbance(s Sample) string {
	if s.Overrides.GetPaused() {
		return choice.RebalancingPaused
	}

	reports := map[string]bool{}
	for _, e := range s.Edges {
		n := &node{Edge: e}
		if n.drains() {
			return "edge " + e.GetId() + " drains"
		}
		reports[incarnationOf(n)] = true
	}

	for process, id := range c.sources {
		if !reports[process] {
			return "edge " + id + " has stopped reporting"
		}
	}
	return ""
}

// left returns how many clients an edge may still move.
func (c *canary) left(n *node) int { return grown(n.GetMoved(), c.limits[incarnationOf(n)]) }

// limit reduces the planned moves of a rollout to those of the canary.
func (c *canary) limit(p *pool) {
	if !c.moving || !p.inRollout {
		return
	}
	for _, n := range p.nodes {
		n.moves = min(n.moves, c.left(n))
	}
}

func (c *canary) status() *fleetv1.CanaryStatus {
	return &fleetv1.CanaryStatus{Id: c.id, Moving: c.moving, Stopped: c.stopped}
}
