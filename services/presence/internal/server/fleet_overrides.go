package server

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/internal/overrides"
)

// noOperator stands for the instance in overrides that the fleet has changed by itself. It is the lowest
// valid id, so a command that another instance accepts at the same time wins.
const noOperator = "-"

// isVerdict reports whether a request only stores the verdict on a rollout. Such a change is stored under noOperator,
// so that it cannot replace an abort that another instance accepts at the same time.
func isVerdict(req *fleetv1.OverrideRequest) bool { return req.GetChange() == nil }

// override applies a request of an operator, and returns the new overrides.
func (b *fleetState) override(req *fleetv1.OverrideRequest, author string) (*fleetv1.Overrides, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	now := time.Now()
	edges := b.reports.Edges(now)
	if len(edges) == 0 {
		return nil, errNoEdge
	}

	by := overrides.Change{Instance: b.self, Author: author, At: now}
	if isVerdict(req) {
		by.Instance = noOperator
	}

	// setOverrides takes a new version as proof that both groups of its rollout exist. So the change starts from the
	// overrides in effect, which lack a rollout whose group seems to have gone.
	known := b.attendance.fleet(edges, now)
	latest, _ := b.inEffect(known, now)
	next, err := overrides.Next(req, latest, known, by)
	if err == nil && next != b.overrides {
		b.setOverrides(next, now)
	}

	return next, err
}

// endRollout ends the rollout if one of its groups has gone, and then returns it. Every instance
// does so, whether or not it is the planner.
func (b *fleetState) endRollout(now time.Time) *fleetv1.EndedRollout {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.overrides.GetRollout() == nil {
		return nil
	}

	next, ended := b.inEffect(b.attendance.fleet(b.reports.Edges(now), now), now)
	if !ended {
		return nil
	}
	b.setOverrides(next, now)

	return next.GetEndedRollout()
}

// choose stores the choice that follows from the edges that run, and returns it if it has changed. Every instance does
// so, like [fleetState.endRollout].
func (b *fleetState) choose(now time.Time) *fleetv1.Choice {
	b.mu.Lock()
	defer b.mu.Unlock()

	chosen := b.watch.Step(b.overrides, b.attendance.fleet(b.reports.Edges(now), now), now)
	if chosen == nil {
		return nil
	}

	next := revised(b.overrides, chosen, now)
	if overrides.Check(next) != nil { // seq has a maximum
		return nil
	}
	b.setOverrides(next, now)

	return chosen
}

// inEffect returns the latest overrides, but without a rollout whose group seems to have gone.
// ended reports that this is certain. The caller holds mu.
func (b *fleetState) inEffect(f choice.Fleet, now time.Time) (o *fleetv1.Overrides, ended bool) {
	group, certain := b.rollout.judge(f, now)
	if group == "" {
		return b.overrides, false
	}

	end := &fleetv1.EndedRollout{Rollout: proto.CloneOf(b.overrides.GetRollout()), Gone: group}
	end.Rollout.Canary = nil // every report would repeat its limits

	o = revised(b.overrides, choice.End(choice.Of(b.overrides), end, b.rollout.sourceMayBeReady(f, now), now), now)
	o.EndedRollout = end
	o.Rollout = nil
	o.Verdict = nil

	return o, certain && overrides.Check(o) == nil // seq has a maximum
}

// revised returns the next version of overrides, which may be nil, for a change that no operator has made.
func revised(o *fleetv1.Overrides, chosen *fleetv1.Choice, now time.Time) *fleetv1.Overrides {
	next := &fleetv1.Overrides{}
	proto.Merge(next, o)
	next.Seq++
	next.Instance = noOperator
	next.Author = ""
	next.Changed = timestamppb.New(now)
	choice.Store(next, chosen)

	return next
}

// latest returns the latest overrides.
func (b *fleetState) latest() *fleetv1.Overrides {
	b.mu.Lock()
	defer b.mu.Unlock()

	return b.overrides
}

// shownOverrides returns the latest overrides with the choice that applies, and without the drains that a restart of
// their edge has ended.
func (b *fleetState) shownOverrides() *fleetv1.Overrides {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.overrides == nil {
		return nil
	}

	running := map[string]uint64{}
	for _, e := range b.reports.Edges(time.Now()) {
		running[e.GetId()] = e.GetIncarnation()
	}

	shown := proto.CloneOf(b.overrides)
	choice.Store(shown, choice.Of(b.overrides))
	shown.Drains = slices.DeleteFunc(shown.GetDrains(), func(d *fleetv1.Drain) bool {
		incarnation, runs := running[d.GetEdge()]
		return runs && incarnation != d.GetIncarnation()
	})

	return shown
}

// setOverrides stores overrides that were changed at the given time, and sends them to all edges
// immediately. The caller holds mu.
func (b *fleetState) setOverrides(o *fleetv1.Overrides, changed time.Time) {
	// New overrides restart the watch of the rollout, which then assumes that both groups existed when they changed. A
	// version that only adds a verdict does not prove that, so the watch then keeps what it has seen.
	follows := o.GetSeq() == b.overrides.GetSeq()+1 && proto.Equal(o.GetRollout(), b.overrides.GetRollout())
	onlyJudged := follows && o.GetInstance() == noOperator && o.GetVerdict() != nil
	if !onlyJudged {
		b.rollout.begin(o.GetRollout(), changed)
	}
	b.overrides = o

	for _, a := range b.responders {
		_ = a.queue.Push(struct{}{}) // full: a response is already pending
	}
	b.notify()
}
