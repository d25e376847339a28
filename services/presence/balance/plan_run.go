package balance

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// planRun is the current rebalance run. Each step computes a new plan, which is the targets and moves of the edges, and
// a run carries out these plans over many steps. [Planner.begin] creates it, and [Planner.end] turns it into a record
// of the history. A closed gate suspends its moves, but the run lasts until it has an outcome.
type planRun struct {
	number    uint64
	trigger   fleetv1.Trigger
	reason    string
	began     time.Time
	predicted int              // the moves of the plan at the start
	rate      float64          // moves of the fleet per second
	before    []*fleetv1.Share // nil until the first step is complete
	moved     uint64           // connections so far
	moving    int              // steps in which edges were allowed to move connections
	filled    map[string]bool  // edges with a deficit at the start, by id/incarnation

	// Reasons for other moves than predicted.
	edges   string // the value of membership.edges at the start
	changed bool   // the edges have changed, not counting silent ones
	gone    int    // moved connections that the planner has stopped waiting for
}

// keepRecords is the length of the history.
const keepRecords = 100

// needed reports whether the plan has enough moves to start.
func (p *Planner) needed(f *fleet) bool {
	moves := movesOf(f.nodes)
	if moves <= 0 {
		return false
	}

	// Reports are taken at different times, so clients that come and go can look like this many moves.
	uncertain := p.flow.arriving() + p.flow.leaving()
	worthwhile := moves > p.moveThreshold(f)+uncertain
	return worthwhile || p.requested || f.emptying() || p.inherits(f)
}

// inherits reports whether a previous planner has left a run unfinished. Edges know that from their
// last hints.
func (p *Planner) inherits(f *fleet) bool {
	return !p.decided && slices.ContainsFunc(f.serving(), func(n *node) bool {
		return n.moves > 0 && n.share > 0 && n.GetRebalancing()
	})
}

// begin starts a run if the plan has enough moves, and updates the rate of the current
// run.
func (p *Planner) begin(f *fleet) {
	moves := movesOf(f.nodes)
	waiting := f.paused || p.recentDrain(f) || !p.members.known(f) || p.stalled(f)
	waiting = waiting || p.silence.awaited(f) != nil

	switch {
	case p.run != nil:
		// The rate does not fall with the remaining moves, unless weights are ignored or a rollout has its own rate.
		p.run.rate = max(p.run.rate, p.rate(f, moves))
		if p.weightsIgnored(f) || f.emptying() {
			p.run.rate = p.rate(f, moves)
		}
	case !waiting && p.needed(f):
		p.run = &planRun{
			number: p.number() + 1, trigger: p.trigger(f), reason: p.because(f, moves), began: f.at,
			predicted: moves, rate: p.rate(f, moves), edges: p.members.edges, filled: map[string]bool{},
		}
		for _, n := range f.nodes {
			p.run.filled[incarnationOf(n)] = n.takes && n.deficit() > 0
		}
		p.requested = false
	case moves == 0:
		p.requested = false
	}
}

// number returns the number of the last run.
func (p *Planner) number() uint64 {
	if len(p.history) == 0 {
		return 0
	}
	return p.history[len(p.history)-1].GetNumber()
}

// incarnationOf returns the id and the incarnation of an edge.
func incarnationOf(n *node) string { return fmt.Sprintf("%s/%d", n.GetId(), n.GetIncarnation()) }

// end ends the run when it is complete or must stop. Otherwise it counts the step for [planRun.late].
func (p *Planner) end(f *fleet, gates []*fleetv1.Gate) {
	if p.run == nil {
		return
	}

	outcome := p.outcome(f, gates)
	if outcome == "" {
		mayMove := len(gates) == 0 && movesOf(f.nodes) > 0
		if mayMove && !slices.ContainsFunc(f.nodes, (*node).waitsForHandler) {
			p.run.moving++
		}
		return
	}

	for _, n := range f.nodes {
		if p.progress.stalled == "" {
			n.moves = 0 // the remaining few connections stay
		}
	}

	outcome += p.run.deviation()
	record := p.run.record()
	record.Ended, record.Outcome, record.After = timestamppb.New(f.at), outcome, shares(f)
	p.history = append(p.history, record)
	p.history = p.history[max(0, len(p.history)-keepRecords):]

	p.recordAbsence(f.at)
	p.run = nil
	p.setWeights(f)
}

// Balanced begins the outcome of each run that has reached its goal.
const Balanced = "balanced"

// outcome returns the result of the run, or "" if it continues.
func (p *Planner) outcome(f *fleet, gates []*fleetv1.Gate) string {
	moves := movesOf(f.nodes)
	waits := slices.ContainsFunc(gates, func(g *fleetv1.Gate) bool { return g.GetName() == GateWeights })
	switch {
	case f.paused:
		return "stopped: paused by an operator"
	case p.recentDrain(f):
		return "stopped: an edge drains"
	case p.progress.stalled != "":
		return "stopped: " + p.progress.stalled
	case len(p.silence.edges) > 0:
		return "" // the other edges do not show whether the fleet is balanced
	case moves == 0 && f.away() > 0:
		return "" // if these clients do not reconnect, there will be more moves
	case moves == 0 && p.flow.effect == ignored:
		return "stopped: load balancers ignore the weights; " + extremes(f)
	case moves == 0 && p.leavesSurplus(f):
		return "stopped: no load balancer reads the weights; " + extremes(f)
	case moves == 0:
		return Balanced
	case f.emptying():
		return ""
	case waits && near(f) && p.run.moved > 0:
		return Balanced + " except for " + counted(moves, "connection")
	case moves <= p.moveThreshold(f) && p.run.late():
		return Balanced + " except for " + counted(moves, "connection") + ", because clients connect and disconnect"
	}
	return ""
}

// late reports whether the run takes much longer than predicted, not counting the time
// when gates were closed, it waited for the last clients, or handlers slowed it down.
func (j *planRun) late() bool {
	const allowance = 10 // steps
	return float64(j.moving) > 2*float64(j.predicted)/j.rate/StepInterval.Seconds()+allowance
}

// waitsForHandler reports whether an edge moves its clients only as fast as a handler admits them.
func (n *node) waitsForHandler() bool {
	return n.GetPace().GetLimit() == fleetv1.PaceLimit_PACE_LIMIT_HANDLER
}

// near reports whether every edge is so close to its target that new weights are not
// worth the wait.
func near(f *fleet) bool {
	return !slices.ContainsFunc(f.serving(), func(n *node) bool { return n.moves > 0 && !n.nearTarget() })
}

// note stores the state of the fleet before the run. j may be nil.
func (j *planRun) note(f *fleet) {
	if j != nil && j.before == nil {
		j.before = shares(f)
	}
}

// mark marks the edges that receive connections in this run. j may be nil.
func (j *planRun) mark(f *fleet) {
	for _, n := range f.nodes {
		n.filling = j != nil && j.filled[incarnationOf(n)]
	}
}

// account adds the moves that edges have just reported to the run, and notes why it may need
// more than predicted. Edges follow their last hints until the next ones arrive, so the reports
// just after the end of a run still belong to it.
func (p *Planner) account(f *fleet) {
	var moved uint64
	for _, n := range p.flow.ticks[len(p.flow.ticks)-1].moved {
		moved += uint64(n) //nolint:gosec // positive
	}

	j := p.run
	if j == nil {
		last := len(p.history) - 1
		if moved > 0 && last >= 0 && f.at.Sub(p.history[last].GetEnded().AsTime()) <= lastReports {
			p.history[last] = proto.CloneOf(p.history[last])
			p.history[last].Moved += moved
		}
		return
	}

	j.moved += moved
	if len(p.silence.edges) > 0 {
		return
	}
	j.gone += p.flow.series.gone
	j.changed = j.changed || p.members.edges != j.edges
}

// lastReports is the time after the end of a run in which edges report its last moves.
const lastReports = 3 * StepInterval

// deviation explains why the moves of the run differ from the prediction, or returns "".
func (j *planRun) deviation() string {
	const usual = 1.05 // edges with the minimum weight receive a few moved clients
	switch {
	case j.changed:
		return "; edges were added or removed meanwhile"
	case j.gone > 0 && float64(j.moved) > usual*float64(j.predicted):
		return "; more moves than planned, after at least " + counted(j.gone, "client") + " stayed away for too long"
	}
	return ""
}

// counted returns a number with its noun.
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// record converts the run for the API.
func (j *planRun) record() *fleetv1.Record {
	return &fleetv1.Record{
		Number: j.number, Trigger: j.trigger, Reason: j.reason, Began: timestamppb.New(j.began),
		Predicted: uint64(max(j.predicted, 0)), Moved: j.moved, Before: j.before,
	}
}

// History returns the past runs, latest first. They are immutable.
func (p *Planner) History() []*fleetv1.Record {
	records := slices.Clone(p.history)
	slices.Reverse(records)
	return records
}

// trigger returns the kind of reason for the moves.
func (p *Planner) trigger(f *fleet) fleetv1.Trigger {
	overloaded := func(n *node) bool { return n.moves > 0 && p.pressure.because(n.GetId()) != "" }
	switch {
	case f.emptying():
		return fleetv1.Trigger_TRIGGER_ROLLOUT
	case slices.ContainsFunc(f.serving(), overloaded):
		return fleetv1.Trigger_TRIGGER_OVERLOAD
	case p.requested && movesOf(f.nodes) <= p.moveThreshold(f):
		return fleetv1.Trigger_TRIGGER_APPLIED
	default:
		return fleetv1.Trigger_TRIGGER_DEFICIT
	}
}

// because returns the reason of the plan as text.
func (p *Planner) because(f *fleet, moves int) string {
	if moves == 0 && p.leavesSurplus(f) {
		return fmt.Sprintf("%s; without weights, only a surplus above %.0f%% moves", extremes(f), 100*unweightedExcess)
	}
	if moves == 0 {
		return "all edges have their share of the connections"
	}

	switch p.trigger(f) { //nolint:exhaustive // all other triggers come from a deficit
	case fleetv1.Trigger_TRIGGER_ROLLOUT:
		return fmt.Sprintf("rollout from group %q to %q", f.rollout.GetFrom(), f.rollout.GetTo())
	case fleetv1.Trigger_TRIGGER_OVERLOAD:
		return "high CPU or memory usage of an edge"
	case fleetv1.Trigger_TRIGGER_APPLIED:
		return "requested by an operator"
	}

	var emptiest *node
	for _, n := range f.serving() {
		if !n.takes {
			continue
		}
		if emptiest == nil || n.deficit() > emptiest.deficit() {
			emptiest = n
		}
	}

	text := fmt.Sprintf("%s is %d below its target", emptiest.GetId(), emptiest.deficit())
	if !p.decided && slices.ContainsFunc(f.nodes, (*node).GetRebalancing) {
		return text + "; this continues an interrupted rebalance"
	}
	if p.run == nil && moves <= p.moveThreshold(f) && !p.requested {
		text += "; a rebalance starts above " + counted(p.moveThreshold(f), "move")
	}
	return text
}

// shares converts all edges for the API.
func shares(f *fleet) []*fleetv1.Share {
	list := make([]*fleetv1.Share, 0, len(f.nodes))
	for _, n := range f.nodes {
		list = append(list, &fleetv1.Share{
			Edge: n.GetId(), Group: n.GetGroup(), Version: n.GetVersion(), State: n.GetState(),
			Connections: n.GetConnections(), Target: uint64(max(n.target, 0)), Moves: uint64(max(n.moves, 0)),
			Weight: uint32(max(n.weight, 0)), Published: n.GetWeight(), Reason: n.reason, //nolint:gosec // at most ceiling
		})
	}
	return list
}
