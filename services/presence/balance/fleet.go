package balance

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// node is an edge during one step.
type node struct {
	*fleetv1.Edge

	count   int
	serving bool    // it is ready, or see [fleet.emptyUnreadySources]
	old     bool    // a rolling restart replaces its release
	filling bool    // the current run moves connections here, see [planRun.mark]
	share   float64 // relative share of the connections
	gives   bool    // connections may move away
	takes   bool    // connections may move here
	target  int
	moves   int    // connections to move away
	weight  int    // for load balancers, in percent; ignored while the edge drains
	reason  string // of target and weight
}

// deficit returns the number of connections below the target.
func (n *node) deficit() int { return max(0, n.target-n.count) }

// nearTarget reports whether the edge has at most slightly more connections than its target.
func (n *node) nearTarget() bool {
	const share, few = 0.01, 2
	return n.count-n.target <= max(few, int(share*float64(n.target)))
}

// drains reports whether the edge drains, and still has connections.
func (n *node) drains() bool {
	return n.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING && n.GetConnections() > 0
}

// release is what a rolling restart replaces. A restart without a new version, for example
// with new settings, only changes the revision.
type release struct{ version, revision string }

func (n *node) release() release { return release{n.GetVersion(), n.GetRevision()} }

func (r release) String() string {
	if r.revision == "" {
		return "version " + r.version
	}
	return "version " + r.version + ", revision " + r.revision + ","
}

// pool is a set of edges that are balanced with each other.
type pool struct {
	nodes     []*node // serving edges, sorted by id
	count     int     // connections of the pool, including those of edges that do not serve
	leaving   int     // connections on edges that do not serve, such as draining ones
	away      int     // moved connections that have not reconnected yet
	newest    release // target of a rolling restart, or zero
	from      string  // the source, which is the group that the rollout empties; only with inRollout
	inRollout bool    // a rollout is active

	// weight.go sets these.
	sourceIsLow bool // load balancers have had time to read the minimum weight of the source
	finishing   bool // only the last clients of the source move in this step
}

// fleet is the input and the intermediate result of one step.
type fleet struct {
	at          time.Time
	nodes       []*node // all edges, sorted by id
	pools       []*pool
	rollout     *fleetv1.Rollout // nil without a rollout, or if the target group has no serving edge
	paused      bool
	canaryMoves bool // the rollout is stored as paused, and runs only for a canary

	overrides      *fleetv1.Overrides
	choice         *fleetv1.Choice // of the group that gets the new clients; may be empty
	chosenMayServe bool            // see [Sample.ChosenMayServe]
}

// rollingFor is the time after the start of an edge during which a pool with several
// releases counts as a rolling restart to the release of this edge.
const rollingFor = 10 * time.Minute

// maxCount limits reported numbers, so that sums do not overflow.
const maxCount = 1 << 31

// newFleet prepares a sample. factor returns the factor for the share of an edge.
func newFleet(s Sample, factor func(*fleetv1.Edge) float64) *fleet {
	f := &fleet{at: s.At, paused: s.Overrides.GetPaused(), rollout: s.Overrides.GetRollout()}
	f.overrides, f.choice, f.chosenMayServe = s.Overrides, choice.Of(s.Overrides), s.ChosenMayServe
	for _, e := range s.Edges {
		n := &node{
			Edge: e, count: int(min(e.GetConnections(), maxCount)),
			serving: e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY,
			share:   float64(cmp.Or(e.GetCapacity(), neutral)) * factor(e),
		}
		n.gives, n.takes = n.serving, n.serving
		f.nodes = append(f.nodes, n)
	}
	slices.SortFunc(f.nodes, func(a, b *node) int { return cmp.Compare(a.GetId(), b.GetId()) })

	// The rollout must be checked first, because every later step depends on it. emptyUnreadySources must come next,
	// because it sets serving and gives. The other three never set gives or takes to true, so their order is free.
	if f.rollout != nil && !slices.ContainsFunc(f.nodes, func(n *node) bool { return n.serving && n.GetGroup() == f.rollout.GetTo() }) {
		f.rollout = nil
	}
	f.emptyUnreadySources()
	f.avoidPartlyServing()
	f.findPools()
	f.abortDespitePause()
	return f
}

// abortDespitePause lifts a pause of rebalancing while an abort has clients to move, and only for these clients.
func (f *fleet) abortDespitePause() {
	if !f.paused || !choice.OverridesPause(f.rollout) || !f.emptying() {
		return
	}

	f.paused = false
	for _, n := range f.nodes {
		n.gives = n.gives && f.isSource(n.GetGroup())
	}
}

// isSource reports whether a rollout that is not paused moves the clients of a group away.
func (f *fleet) isSource(group string) bool {
	return f.rollout != nil && !f.rollout.GetPaused() && group == f.rollout.GetFrom()
}

// emptyUnreadySources lets a rollout also move the clients of edges that have lost their routers.
func (f *fleet) emptyUnreadySources() {
	for _, n := range f.nodes {
		if f.isSource(n.GetGroup()) && n.GetState() == fleetv1.EdgeState_EDGE_STATE_STARTING && n.count > 0 {
			n.serving, n.gives = true, true
		}
	}
}

// avoidPartlyServing stops moves to edges that reach fewer routers than other edges,
// because the topics of these routers fail there.
func (f *fleet) avoidPartlyServing() {
	fewest := math.MaxInt
	for _, n := range f.serving() {
		if !f.isSource(n.GetGroup()) {
			fewest = min(fewest, len(n.GetUnreachableRouters()))
		}
	}
	for _, n := range f.nodes {
		n.takes = n.takes && len(n.GetUnreachableRouters()) == fewest
	}
}

// poolOf returns the name of the edge's pool: its group, or the target group of a rollout
// that empties its group.
func (f *fleet) poolOf(n *node) string {
	if f.rollout != nil && n.GetGroup() == f.rollout.GetFrom() {
		return f.rollout.GetTo()
	}
	return n.GetGroup()
}

// findPools groups the edges into pools, and decides which edges may give and take
// connections.
func (f *fleet) findPools() {
	pools := map[string]*pool{}
	for _, n := range f.nodes {
		if n.serving && pools[f.poolOf(n)] == nil {
			pools[f.poolOf(n)] = &pool{}
			f.pools = append(f.pools, pools[f.poolOf(n)])
		}
	}

	for _, n := range f.nodes {
		p := pools[f.poolOf(n)]
		if p == nil {
			continue
		}
		p.count += n.count
		if n.serving {
			p.nodes = append(p.nodes, n)
		} else {
			p.leaving += n.count
		}
	}

	highest := 0
	for _, p := range f.pools {
		highest = max(highest, p.count)
	}
	for group, p := range pools {
		if f.getsNoClients(group, p.count, highest) {
			p.idle()
		}
	}

	// The rollout comes first, because followRestart skips its pool.
	if f.rollout != nil {
		pools[f.rollout.GetTo()].followRollout(f.rollout, choice.Held(f.overrides))
	}
	for _, p := range f.pools {
		p.followRestart()
	}
}

// getsNoClients reports whether the pool of a group should get no new clients. In a blue-green deployment, the chosen
// group gets them, and the waiting one only if the chosen one cannot serve; see package choice. Any other group gets
// none if it has very few clients compared with the largest pool.
func (f *fleet) getsNoClients(group string, clients, largest int) bool {
	// Edges without a group stand in for blue as long as no serving edge has that name.
	named := slices.ContainsFunc(f.nodes, func(n *node) bool { return n.serving && n.GetGroup() == f.choice.GetChosen() })
	standsIn := group == "" && f.choice.GetChosen() == choice.Blue && !named

	switch {
	case group != "" && group == f.choice.GetChosen(), standsIn:
		return false
	case group != "" && group == f.choice.GetWaiting():
		chosenServes := slices.ContainsFunc(f.nodes, func(n *node) bool {
			return n.serving && choice.Includes(f.choice.GetChosen(), n.GetGroup())
		})
		return choice.Waits(f.overrides, group) && (chosenServes || f.chosenMayServe)
	default:
		return choice.Unused(clients, largest)
	}
}

// idle stops moves of a pool, and lowers its weights to the minimum.
func (p *pool) idle() {
	for _, n := range p.nodes {
		n.share, n.gives, n.takes = 0, false, false
	}
}

// followRollout takes the share of the rollout's source away, so that all its connections move. If the rollout is
// paused, both groups keep their connections. If it is also held, see [choice.Held], the source gets the new ones.
func (p *pool) followRollout(r *fleetv1.Rollout, held bool) {
	p.inRollout, p.from = true, r.GetFrom()
	waiting := r.GetFrom()
	if held {
		waiting = r.GetTo()
	}

	for _, n := range p.nodes {
		if r.GetPaused() {
			n.gives, n.takes = false, false
		}
		if n.GetGroup() == waiting {
			n.share, n.takes = 0, false
		}
	}
}

// followRestart detects a rolling restart. The release of the last started edge is the new one. Its
// edges keep their connections, and only edges with old releases move connections, because
// their clients must reconnect anyway.
func (p *pool) followRestart() {
	if p.inRollout {
		return
	}
	last, several := p.nodes[0], false
	for _, n := range p.nodes {
		several = several || n.release() != p.nodes[0].release()
		if n.GetUptimeMs() < last.GetUptimeMs() {
			last = n
		}
	}
	if !several || time.Duration(last.GetUptimeMs())*time.Millisecond > rollingFor { //nolint:gosec // bounded where it is received
		return
	}
	p.newest = last.release()
	for _, n := range p.nodes {
		n.old = n.release() != p.newest
		n.gives, n.takes = n.gives && n.old, n.takes && !n.old
	}
}

// draining reports whether a draining edge still has connections, unless a rollout empties its group anyway.
func (f *fleet) draining() bool {
	return slices.ContainsFunc(f.nodes, func(n *node) bool { return n.drains() && !f.isSource(n.GetGroup()) })
}

// urgent reports whether a rollout has moves that must not wait. In an abort, clients are in a rejected group. In a
// canary, the untested group gets all new clients until the moves end.
func (f *fleet) urgent() bool {
	return f.emptying() && (f.canaryMoves || f.rollout.GetAbort())
}

// emptying reports whether a rollout has connections to move.
func (f *fleet) emptying() bool {
	return f.rollout != nil && !f.rollout.GetPaused() && slices.ContainsFunc(f.nodes, func(n *node) bool {
		return n.serving && n.GetGroup() == f.rollout.GetFrom() && n.count > 0
	})
}

// serving returns the ready edges, and the unready ones that a rollout empties; see [fleet.emptyUnreadySources].
func (f *fleet) serving() []*node {
	return slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool { return !n.serving })
}

// away returns the number of moved connections that have not reconnected yet.
func (f *fleet) away() int {
	sum := 0
	for _, p := range f.pools {
		sum += p.away
	}
	return sum
}
