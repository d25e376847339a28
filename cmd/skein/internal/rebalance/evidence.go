package rebalance

import (
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// evidence collects what the edges have counted since the start of a rollout. It keeps each process apart, because a
// restart resets the counters.
type evidence struct {
	from, to    string
	established bool // the target has served before this rollout
	began, now  time.Time
	processes   map[processID]*process
	moving      bool            // the planner has begun to move clients
	early       map[cause]int64 // the failures of both groups until then
	earlyPeriod time.Duration

	differing    []string // the options in which the groups differ, as far as they are known
	mostChannels int64    // that the target has had at once
	audience     audience

	moved, returned int64     // returned is the part of moved that accepted connections can explain
	active          time.Time // when one of the two has last grown

	recent  []movedAt // the snapshots of the last afterMoves
	overdue int64     // the part of moved that is older, and so has had time to arrive
}

// movedAt is the number of clients that had moved until a time.
type movedAt struct {
	at    time.Time
	moved int64
}

type processID struct {
	edge        string
	incarnation uint64
}

// process is one run of an edge.
type process struct {
	first, last *fleetv1.Edge // first is nil if the process has started later than the rollout
	appeared    time.Time
	missed      time.Time // since when the snapshots lack it; zero while they have it
}

func newEvidence(stored *fleetv1.Overrides, before snapshot) *evidence {
	r := stored.GetRollout()
	v := &evidence{
		from: r.GetFrom(), to: r.GetTo(), established: !choice.Of(stored).GetAbortable(),
		began: before.at, now: before.at, active: before.at, processes: map[processID]*process{},
	}
	v.note(before)
	return v
}

func uptime(e *fleetv1.Edge) time.Duration {
	return time.Duration(e.GetUptimeMs()) * time.Millisecond //nolint:gosec // bounded by presence
}

// note processes a snapshot.
func (v *evidence) note(s snapshot) {
	elapsed := s.at.Sub(v.now)
	v.now, v.differing = s.at, s.differing

	listed := map[processID]bool{}
	for _, e := range s.edges {
		id := processID{e.GetId(), e.GetIncarnation()}
		listed[id] = true
		if v.processes[id] == nil {
			v.processes[id] = &process{appeared: s.at}
			if uptime(e) >= s.at.Sub(v.began) {
				v.processes[id].first = e
			}
		}
		v.processes[id].last, v.processes[id].missed = e, time.Time{}
	}

	// A presence instance that has just started lacks the reports of healthy edges too.
	for id, p := range v.processes {
		if listed[id] || !p.missed.IsZero() {
			continue
		}

		replaced := slices.ContainsFunc(s.edges, func(e *fleetv1.Edge) bool { return e.GetId() == id.edge })
		attached := slices.ContainsFunc(s.unheard, func(e *fleetv1.UnheardEdge) bool { return e.GetId() == id.edge })
		if replaced || len(s.edges) > 0 && !attached {
			p.missed = s.at
		}
	}

	source, target := v.count(v.from), v.count(v.to)
	v.mostChannels = max(v.mostChannels, target.channels)
	v.audience.note(source, target, elapsed)
	if returned := min(target.accepted, source.moved); source.moved > v.moved || returned > v.returned {
		v.moved, v.returned, v.active = source.moved, returned, s.at
	}

	v.recent = append(v.recent, movedAt{s.at, source.moved})
	for s.at.Sub(v.recent[0].at) >= afterMoves {
		v.overdue, v.recent = v.recent[0].moved, v.recent[1:]
	}

	v.moving = v.moving || source.moved > 0 || s.status.GetPhase() == fleetv1.Phase_PHASE_MOVING
	if !v.moving {
		v.early, v.earlyPeriod = source.failures, s.at.Sub(v.began)
		for c, n := range target.failures {
			v.early[c] += n
		}
	}
}

// groupOf returns the group of an edge, if a snapshot has had its report.
func (v *evidence) groupOf(edge string) (group string, known bool) {
	for id, p := range v.processes {
		if id.edge == edge {
			return p.last.GetGroup(), true
		}
	}
	return "", false
}

// knows reports whether a snapshot has had an edge of a group.
func (v *evidence) knows(group string) bool {
	for _, p := range v.processes {
		if p.last.GetGroup() == group {
			return true
		}
	}
	return false
}

// crashed returns the processes of the target that have ended without a drain, the earliest first.
func (v *evidence) crashed() []*process {
	all := slices.DeleteFunc(slices.Collect(maps.Values(v.processes)), func(p *process) bool {
		return p.missed.IsZero() || p.last.GetGroup() != v.to || p.last.GetState() != fleetv1.EdgeState_EDGE_STATE_READY
	})
	slices.SortFunc(all, func(a, b *process) int { return a.missed.Compare(b.missed) })
	return all
}

// crashes returns the id of the target's edge that has crashed last, or "". repeatedly reports that it had itself
// started after a crash.
func (v *evidence) crashes() (edge string, repeatedly bool) {
	all := v.crashed()
	if len(all) == 0 {
		return "", false
	}

	last := all[len(all)-1]
	return last.last.GetId(), !last.appeared.Before(all[0].missed)
}

// lastCrash returns when a snapshot first showed the latest crash, or zero.
func (v *evidence) lastCrash() time.Time {
	all := v.crashed()
	if len(all) == 0 {
		return time.Time{}
	}
	return all[len(all)-1].missed
}

// tally has the counts of one group.
type tally struct {
	// At the start.
	held, heldChannels int64

	// Since the start.
	moved, accepted int64
	failures        map[cause]int64
	victims         map[cause]int64 // the connections that have had these failures

	open, channels int64 // now

	// Since the edges started.
	allFailures map[cause]int64
	averageRate map[cause]float64 // per second
}

func (v *evidence) count(group string) tally {
	t := tally{
		failures: map[cause]int64{}, victims: map[cause]int64{},
		allFailures: map[cause]int64{}, averageRate: map[cause]float64{},
	}
	for _, p := range v.processes {
		if p.last.GetGroup() == group {
			t.add(p)
		}
	}
	return t
}

// usual returns the counts of the old group, with those of the new one from the time in which it has served before.
func (v *evidence) usual() tally {
	t := v.count(v.from)
	for _, p := range v.processes {
		if v.established && p.last.GetGroup() == v.to {
			t.add(&process{first: p.first, last: p.first})
		}
	}
	return t
}

//nolint:gosec // presence bounds the counters
func (t *tally) add(p *process) {
	accepted := func(e *fleetv1.Edge) int64 { return int64(e.GetOpened()) - int64(e.GetOpenedForRejection()) }
	t.held += int64(p.first.GetConnections())
	t.heldChannels += int64(p.first.GetChannels())
	t.moved += int64(p.last.GetMoved()) - int64(p.first.GetMoved())
	t.accepted += max(accepted(p.last)-accepted(p.first), 0)
	if p.missed.IsZero() {
		t.open += int64(p.last.GetConnections())
		t.channels += int64(p.last.GetChannels())
	}

	earlierVictims := victimsOf(p.first)
	for c, n := range victimsOf(p.last) {
		t.victims[c] += n - earlierVictims[c]
	}

	before := failuresOf(p.first)
	for c, n := range failuresOf(p.last) {
		t.failures[c] += n - before[c]
		t.allFailures[c] += n
		t.averageRate[c] += float64(n) / max(uptime(p.last), balance.StepInterval).Seconds()
	}
}
