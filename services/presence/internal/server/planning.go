package server

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
	"github.com/skein-mesh/skein/services/presence/internal/overrides"
)

// Planner computes the hints for edges; see [balance.Planner]. Only one goroutine uses it
// at a time.
type Planner interface {
	Step(s balance.Sample) balance.Decision
	Apply()
	AfterDrain(s balance.Sample, edge string) *fleetv1.Plan
	History() []*fleetv1.Record
}

// errJustElected is returned before the first step of a new planner.
var errJustElected = status.Error(codes.Unavailable, "presence: this instance has just been elected as the planner; try again in a second")

// planning runs a planner while this instance is elected. Each term has a new planner.
type planning struct {
	// Static after construction.
	fleetState *fleetState
	newPlanner func() Planner
	log        *slog.Logger
	metrics    *instruments

	// shown is status for the overview, which must not wait for a long step.
	shown atomic.Pointer[fleetv1.Status]

	// mu guards the fields below. It is locked before the mutex of fleetState.
	mu      sync.Mutex
	planner Planner         // nil while this instance is not elected, and before its first step
	term    uint64          // of the planner
	status  *fleetv1.Status // of the last step; immutable
	stepped chan struct{}   // closed and replaced after each step, and at the end of a term
}

func newPlanning(b *fleetState, newPlanner func() Planner, log *slog.Logger, m *instruments) *planning {
	return &planning{fleetState: b, newPlanner: newPlanner, log: log, metrics: m, stepped: make(chan struct{})}
}

// run runs a step every [balance.StepInterval] until ctx ends.
func (p *planning) run(ctx context.Context) error {
	for now := range wait.Ticks(ctx, balance.StepInterval) {
		p.step(ctx, now)
	}
	return nil
}

// step runs one step of the planner, and publishes the result.
func (p *planning) step(ctx context.Context, now time.Time) {
	if e := p.fleetState.endRollout(now); e != nil {
		p.log.InfoContext(ctx, "rollout ended because a group has gone",
			"from", e.GetRollout().GetFrom(), "to", e.GetRollout().GetTo(), "gone", e.GetGone())
	}
	if c := p.fleetState.choose(now); c != nil {
		p.log.InfoContext(ctx, "chosen group changed without a rollout", "chosen", c.GetChosen(), "waiting", c.GetWaiting())
	}

	sample, term, leads := p.fleetState.sample(now)
	if !leads {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.planner, p.status = nil, nil
		p.shown.Store(nil)
		p.wake()
		return
	}

	p.mu.Lock()
	if p.planner == nil || p.term != term {
		p.planner = p.newPlanner()
		p.term = term
		p.status = nil
	}

	before := p.status
	decision := p.planner.Step(sample)
	p.status = decision.Status
	p.shown.Store(p.status)
	history := p.planner.History()
	p.wake()
	p.mu.Unlock()

	p.fleetState.storeHints(term, sample, decision.Hints)
	p.metrics.moves(ctx, before, decision.Status, history)
	p.logChanges(ctx, before, decision.Status, history)
}

// wake notifies callers that wait for a step. The caller holds mu.
func (p *planning) wake() {
	close(p.stepped)
	p.stepped = make(chan struct{})
}

// last returns the planner and the status of its last step, if its term has not ended.
// The caller holds mu.
func (p *planning) last() (Planner, *fleetv1.Status, error) {
	id, term := p.fleetState.currentPlanner()
	stepped := p.planner != nil && p.term == term
	if id != p.fleetState.self || !stepped {
		return nil, nil, errJustElected
	}
	return p.planner, p.status, nil
}

// now returns the status of the last step. It must not be changed.
func (p *planning) now() (*fleetv1.Status, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, status, err := p.last()
	return status, err
}

// history returns the past runs. They must not be changed.
func (p *planning) history() ([]*fleetv1.Record, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	planner, _, err := p.last()
	if err != nil {
		return nil, err
	}
	return planner.History(), nil
}

// afterDrain returns the plan that would follow a drain of an edge.
func (p *planning) afterDrain(edge string) (*fleetv1.Plan, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	planner, _, err := p.last()
	if err != nil {
		return nil, err
	}

	sample, _, _ := p.fleetState.sample(time.Now())
	request := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Drain{Drain: edge}}
	known := choice.Fleet{Edges: sample.Edges}
	if _, err := overrides.Next(request, sample.Overrides, known, overrides.Change{}); err != nil {
		return nil, refusal(err)
	}
	return planner.AfterDrain(sample, edge), nil
}

// apply starts a rebalance, and waits for the next step.
func (p *planning) apply(ctx context.Context) (*fleetv1.Status, error) {
	p.mu.Lock()
	planner, _, err := p.last()
	if err == nil {
		planner.Apply()
	}
	stepped := p.stepped
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}

	select {
	case <-ctx.Done():
		return nil, ending(context.Cause(ctx))
	case <-stepped:
		return p.now()
	}
}

// logChanges logs the start and the end of runs, and changes of the gates.
func (p *planning) logChanges(ctx context.Context, before, now *fleetv1.Status, history []*fleetv1.Record) {
	if r := ended(before, now, history); r != nil {
		p.log.InfoContext(ctx, "rebalance ended", "plan", r.GetNumber(), "outcome", r.GetOutcome(),
			"predicted", r.GetPredicted(), "moved", r.GetMoved(), "took", r.GetEnded().AsTime().Sub(r.GetBegan().AsTime()).String())
	}

	if r := now.GetCurrent(); r != nil && r.GetNumber() != before.GetCurrent().GetNumber() {
		p.log.InfoContext(ctx, "rebalance started", "plan", r.GetNumber(), "reason", r.GetReason(), "moves", r.GetPredicted())
	}

	if names(before) != names(now) {
		var reasons []string
		for _, g := range now.GetGates() {
			reasons = append(reasons, g.GetName()+": "+g.GetReason())
		}
		p.log.InfoContext(ctx, "rebalance gates changed", "closed", names(now), "reasons", strings.Join(reasons, "; "))
	}
}

// ended returns the record of the run that ended in this step, or nil.
func ended(before, now *fleetv1.Status, history []*fleetv1.Record) *fleetv1.Record {
	number := before.GetCurrent().GetNumber()
	if number == 0 || number == now.GetCurrent().GetNumber() {
		return nil
	}

	i := slices.IndexFunc(history, func(r *fleetv1.Record) bool { return r.GetNumber() == number })
	if i < 0 {
		return nil
	}
	return history[i]
}

// names returns the sorted names of the closed gates.
func names(s *fleetv1.Status) string {
	var list []string
	for _, g := range s.GetGates() {
		list = append(list, g.GetName())
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), ", ")
}
