package balance

import (
	"fmt"
	"math"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// StepInterval is the time between two steps. Edges report at the same rate.
const StepInterval = time.Second

// Sample contains the reports of the fleet at one time.
type Sample struct {
	At        time.Time
	Edges     []*fleetv1.Edge    // the last report of each edge with a valid lease; they must not change
	Overrides *fleetv1.Overrides // the latest overrides of operators; nil if there are none
	Drained   time.Time          // when an edge last reported a drain; a new planner continues that cooldown

	// DrainedGroup is the group of the edge that Drained refers to.
	DrainedGroup string

	// ChosenMayServe is set if the chosen group could have a ready edge, even if Edges has none.
	ChosenMayServe bool
}

// Decision is the result of a step.
type Decision struct {
	Hints  map[string]*meshv1.Hint // by edge id; immutable; nil until the planner knows the fleet
	Status *fleetv1.Status         // immutable
}

// Planner plans the rebalancing of a fleet. It is not safe for concurrent use.
//
// Each step computes the targets and the moves anew. Hints allow these moves only while a run exists and no gate is
// closed, and there is at most one run at a time.
type Planner struct {
	settings Settings
	self     string

	members   membership
	silence   silence
	flow      flow
	pressure  pressure
	progress  progress
	canary    canary
	lowSince  lowWeights
	requested bool              // an operator requested a run even if it has few moves
	decided   bool              // the planner has returned hints
	run       *planRun          // nil between two runs
	history   []*fleetv1.Record // latest last
	absences  []absence         // of the latest runs, the latest last
}

// New returns a planner for the instance with the given id. Settings must be valid.
func New(settings Settings, self string) *Planner {
	return &Planner{settings: settings, self: self}
}

// Configure replaces the settings, which must be valid. A run in progress continues with them.
func (p *Planner) Configure(settings Settings) { p.settings = settings }

// Apply starts a run in the next step, even if it has few moves, or if earlier moves had no effect.
func (p *Planner) Apply() { p.requested, p.progress = true, progress{} }

// Step processes a sample. Call it every [StepInterval]. A new planner returns no hints
// until the set of edges has been the same in several samples, because some edges may not
// have reported yet.
func (p *Planner) Step(s Sample) Decision {
	stored := s.Overrides
	s.Overrides = p.canary.step(s, p.decided)

	p.silence.step(s)
	p.flow.step(s.At, slices.Concat(s.Edges, p.silence.edges), p.settings.ReconnectWait)
	p.pressure.step(s.Edges, p.run != nil, p.settings)

	f := newFleet(s, p.pressure.factor)
	f.canaryMoves = p.canary.moving
	p.members.step(f, s, p.settings)
	p.flow.confirm(f.nodes)

	p.run.mark(f)
	for _, pool := range f.pools {
		pool.planMoves(p.flow.away(pool))
		p.canary.limit(pool)
	}
	p.account(f)
	p.judgeMoves(f, s.Overrides.GetSeq())
	p.limitUnweighted(f)

	p.begin(f)
	p.setWeights(f)
	p.trustSourceWeights(f)
	p.measureResponse(f)
	gates := p.gates(f)
	p.end(f, gates)

	p.explain(f)
	p.run.note(f)
	status := p.status(f, stored, gates)
	if !p.decided && !p.members.known(f) {
		return Decision{Status: status}
	}

	p.decided = true
	return Decision{Hints: p.hints(f, len(gates) == 0), Status: status}
}

// moveThreshold returns the number of moves above which a run starts.
func (p *Planner) moveThreshold(f *fleet) int {
	total := 0
	for _, n := range f.nodes {
		total += n.count
	}
	return max(p.settings.MinMoves, int(p.settings.MinMoveShare*float64(total)))
}

// limitUnweighted reduces the moves if load balancers ignore the weights, or if nothing shows that
// they follow them. Moved clients then reconnect to any edge, so only large surpluses are
// worth moving.
func (p *Planner) limitUnweighted(f *fleet) {
	if !p.weightsIgnored(f) {
		return
	}

	for _, n := range f.serving() {
		bound := n.target
		if n.share > 0 {
			bound += int(math.Ceil(unweightedExcess * float64(n.target)))
		}
		n.moves = min(n.moves, max(0, n.count-bound))
	}
}

const (
	unweightedExcess = 0.1  // share above its target that an edge keeps if load balancers ignore the weights
	unweightedPace   = 0.25 // factor for the rate in this case
)

// weightsIgnored reports whether weights probably have no effect.
func (p *Planner) weightsIgnored(f *fleet) bool {
	if p.flow.effect == unknown {
		return !f.polled()
	}
	return p.flow.effect == ignored
}

// setWeights computes the weights for load balancers.
func (p *Planner) setWeights(f *fleet) {
	recentDrain := p.recentDrain(f)
	for _, pool := range f.pools {
		switch {
		case f.paused:
			pool.spread()
		case recentDrain:
			pool.setDrainWeights()
		case p.run != nil && movesOf(pool.nodes)+pool.away > 0:
			pool.weighByDeficit(0, trickle)
		default:
			pool.spread()
		}
	}
}

// measureResponse checks where new clients connect, after load balancers had time to read
// the weights.
func (p *Planner) measureResponse(f *fleet) {
	for _, pool := range f.pools {
		if pool.weightsPending(p.settings.WeightWait) == nil {
			p.flow.measure(pool)
		}
	}
}

// hints returns the hint of each edge. open means that no gate is closed, so edges with a surplus may move it during a
// run.
func (p *Planner) hints(f *fleet, open bool) map[string]*meshv1.Hint {
	hints := make(map[string]*meshv1.Hint, len(f.nodes))
	moves := movesOf(f.nodes)
	for _, n := range f.nodes {
		h := &meshv1.Hint{Weight: uint32(max(n.weight, floor)), MovedUntil: n.GetMoved(), Reason: n.reason} //nolint:gosec // at most ceiling
		h.Rebalancing = new(p.run != nil)
		if open && p.run != nil && n.moves > 0 {
			h.MovedUntil += uint64(n.moves)
			h.Rate = p.run.rate * float64(n.moves) / float64(moves)
		}
		hints[n.GetId()] = h
	}
	return hints
}

// aim is the share of the maximum rate that a plan may use. Edges move connections at random intervals, and must not
// exceed the maximum in any second.
const aim = 0.8

// rate returns the planned moves per second of the fleet. A rollout uses the rate that
// the operator set.
func (p *Planner) rate(f *fleet, moves int) float64 {
	if f.rollout != nil && f.emptying() {
		return f.rollout.GetRate()
	}
	highest := min(p.settings.MovesPerSecond, p.settings.Arrivals*takers(f))
	rate := min(aim*highest, max(float64(moves)/p.settings.MoveSpread.Seconds(), 1))
	if p.weightsIgnored(f) {
		rate *= unweightedPace
	}
	return rate
}

// takers returns the number of receiving edges for the rate. The edge with the largest
// deficit counts as 1, and each other edge as its deficit in proportion.
func takers(f *fleet) float64 {
	serving, highest := f.serving(), 1
	for _, n := range serving {
		if n.takes {
			highest = max(highest, n.deficit())
		}
	}
	return max(float64(totalDeficit(serving))/float64(highest), 1)
}

// explain sets the reason of the target and the weight of each edge.
func (p *Planner) explain(f *fleet) {
	for _, n := range f.nodes {
		switch {
		case n.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING:
			n.reason = "draining"
		case !n.serving:
			n.reason = "starting"
		case f.rollout != nil && n.GetGroup() == f.rollout.GetFrom():
			n.reason = fmt.Sprintf("rollout from group %q to %q", n.GetGroup(), f.rollout.GetTo())
		case n.share == 0:
			n.reason = fmt.Sprintf("group %q is waiting for a rollout", n.GetGroup())
		case n.moves > 0:
			n.reason = fmt.Sprintf("%d above its share of %d", n.count-n.target, n.target)
		case n.takes && n.weight > neutral && n.deficit() > 0:
			n.reason = fmt.Sprintf("%d below its share of %d", n.deficit(), n.target)
		case n.old && p.recentDrain(f):
			n.reason = n.release().String() + " is being replaced"
		default:
			n.reason = "balanced"
		}

		if n.waitsForHandler() {
			n.reason += "; waits for handler " + n.GetPace().GetHandler()
		}
		if n.GetPace().GetLimit() == fleetv1.PaceLimit_PACE_LIMIT_REQUESTS {
			n.reason += "; waits for clients with pending requests"
		}
		if why := p.pressure.because(n.GetId()); why != "" {
			n.reason += "; " + why
		}
	}
}

// status returns the state of the planner for operators.
func (p *Planner) status(f *fleet, overrides *fleetv1.Overrides, gates []*fleetv1.Gate) *fleetv1.Status {
	moves := movesOf(f.nodes)
	plan := &fleetv1.Plan{
		Shares: shares(f), Moves: uint64(max(moves, 0)), Rate: p.rate(f, moves),
		Needed:  moves > 0 && (p.run != nil || p.needed(f)),
		Trigger: p.trigger(f), Reason: p.because(f, moves),
	}
	if p.run != nil {
		plan.Rate = p.run.rate
	}
	if moves > 0 {
		plan.DurationMs = uint64(1000 * float64(moves) / plan.GetRate())
	}

	status := &fleetv1.Status{
		Planner: p.self, Phase: p.phase(f, gates), Plan: plan,
		Gates: gates, Overrides: overrides, Warnings: p.warnings(f), Canary: p.canary.status(),
	}
	status.StayedAway, status.RecentMoves = p.stayedAway(f.at)
	if p.run != nil {
		status.Current = p.run.record()
	}
	if n := len(p.history); n > 0 {
		status.Last = p.history[n-1]
	}
	return status
}

// phase returns the current phase.
func (p *Planner) phase(f *fleet, gates []*fleetv1.Gate) fleetv1.Phase {
	closed := func(names ...string) bool {
		return slices.ContainsFunc(gates, func(g *fleetv1.Gate) bool { return slices.Contains(names, g.GetName()) })
	}

	switch {
	case f.paused:
		return fleetv1.Phase_PHASE_PAUSED
	case f.draining(), p.run == nil && slices.ContainsFunc(f.nodes, (*node).drains):
		return fleetv1.Phase_PHASE_DRAINING
	case p.run == nil && !p.needed(f):
		return fleetv1.Phase_PHASE_BALANCED
	case closed(GateMembership, GateDrain, GateReturn, GatePlanner) || p.run == nil:
		return fleetv1.Phase_PHASE_WAITING
	case closed(GateWeights):
		return fleetv1.Phase_PHASE_WEIGHTING
	default:
		return fleetv1.Phase_PHASE_MOVING
	}
}

// warnings returns problems that an operator should check. If load balancers do not read
// weights, there is only a warning if the connections are not balanced.
func (p *Planner) warnings(f *fleet) []string {
	var warnings []string
	serving := f.serving()
	switch {
	case p.stalled(f):
		warnings = append(warnings, p.progress.stalled)
	case p.flow.effect == ignored:
		warnings = append(warnings, fmt.Sprintf("load balancers ignore the weights: %.0f%% of the new clients connected to edges with a high weight, expected were %.0f%%; "+
			"connections move slowly, until edges are %.0f%% above their targets", 100*p.flow.measured, 100*p.flow.wanted, 100*unweightedExcess))
	case p.flow.effect == unknown && totalDeficit(serving) > p.moveThreshold(f) && !f.polled():
		warnings = append(warnings, "no load balancer reads the weights of the edges, so moved clients may reconnect to any edge; enable agent-check in HAProxy, or endpoint discovery in Envoy")
	}

	if p.run != nil && p.run.late() {
		warnings = append(warnings, fmt.Sprintf("rebalance %d takes much longer than predicted: many clients have pending requests, or clients connect and disconnect often", p.run.number))
	}
	if p.pressure.all {
		warnings = append(warnings, "all edges have a high CPU or memory usage, so moving connections does not help; add edges")
	}
	return warnings
}
