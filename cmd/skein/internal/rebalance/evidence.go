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
	from, to    string    // the names of the source and the target
	established bool      // the target has served before this rollout
	began, now  time.Time // the times of the first and the latest snapshot
	processes   map[processID]*process

	// moving is true once the planner has begun to move clients. early has the counters of both groups for the
	// earlyPeriod before that, from which [judgement.usualRate] estimates the normal rate of failures.
	moving      bool
	early       counters
	earlyPeriod time.Duration

	// movesOver is when the planner finished the moves of a canary. [trial.next] sets it, so it stays zero in a plain
	// rollout. From then on, load balancers send new clients to the source again.
	movesOver time.Time
	// entry has the target's counters from began to entryEnd. Both stop changing lateReports after movesOver, because
	// the connections that the target rejects after that do not come from the canary's clients.
	entry    counters
	entryEnd time.Time

	differing              []string // the options in which the groups differ, as far as they are known
	mostOpen, mostChannels float64  // the target's peak numbers of connections and channels, including the testers'
	testers, testChannels  float64  // the numbers of the testers' connections and channels
	dips                   dips

	moved    float64   // the number of clients that the source has moved
	returned float64   // how many of them can have reconnected, given the connections that the target has accepted
	active   time.Time // when moved or returned last grew
}

// lateReports is the time after which load balancers have followed new weights, and edges have reported the result.
const lateReports = 2 * balance.StepInterval

type processID struct {
	edge        string
	incarnation uint64
}

// process is one run of an edge.
type process struct {
	first, last *fleetv1.Edge // its first and latest report; first is nil if it started later than the rollout
	appeared    time.Time     // when a snapshot first had its report
	missed      time.Time     // since when it counts as ended; zero while it runs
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
	v.now, v.differing = s.at, s.differing
	v.noteProcesses(s)

	source, target := v.count(v.from), v.count(v.to)

	// Until the target accepts a connection, all its clients are testers. The first reports can still have the clients
	// of a skein verify that has just ended, so the testers are also counted again if some leave before the first move.
	testersLeft := v.moved == 0 && target.open < v.testers
	if target.fresh.accepted == 0 || testersLeft {
		v.testers, v.testChannels = target.open, target.channels
		v.mostOpen, v.mostChannels = 0, 0
	}
	v.mostOpen, v.mostChannels = max(v.mostOpen, target.open), max(v.mostChannels, target.channels)

	moved := source.fresh.moved
	if returned := min(target.fresh.accepted, moved); moved > v.moved || returned > v.returned {
		v.moved, v.returned, v.active = moved, returned, s.at
	}

	v.moving = v.moving || moved > 0 || s.status.GetPhase() == fleetv1.Phase_PHASE_MOVING
	if !v.moving {
		v.early, v.earlyPeriod = source.fresh, s.at.Sub(v.began)
		v.early.add(1, target.fresh)
	}

	if v.movesOver.IsZero() || s.at.Sub(v.movesOver) <= lateReports {
		v.entry, v.entryEnd = target.fresh, s.at
	}
	if !v.movesOver.IsZero() {
		v.dips.note(target)
		v.dips.noteUsual(source)
	}
}

func (v *evidence) noteProcesses(s snapshot) {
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

	// A process without a report has ended if another incarnation has replaced it. Otherwise it may still run in two
	// cases: a router is still attached to it, or the snapshot has no edges at all, as after a start of presence.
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

// crashes returns the id of the target's edge that has crashed last, or "". repeatedly reports that this process had
// started after an earlier crash, which suggests a crash loop.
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

func (v *evidence) count(group string) (t tally) {
	for _, p := range v.processes {
		if p.last.GetGroup() == group {
			t.add(p)
		}
	}
	return t
}

// usual returns the baseline with which a verdict compares the target: the counts of the source. If the target has
// served before, its counts up to the start of the rollout are part of the baseline too.
func (v *evidence) usual() tally {
	t := v.count(v.from)
	for _, p := range v.processes {
		servedBefore := v.established && p.first != nil
		if servedBefore && p.last.GetGroup() == v.to {
			t.add(&process{first: p.first, last: p.first}) // as if it had not reported since the start
		}
	}
	return t
}
