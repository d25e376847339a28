// Package overview describes a whole fleet for people: its problems, its processes and
// its last 60 minutes. It does no I/O, and the caller passes the time.
//
// A [Recorder] processes a [Sample] every second. Its memory depends on the number of
// processes, and not on the number of clients.
package overview

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Limits for the lists of an overview.
const (
	maxListed = 10               // topics and clients
	goneTime  = 10 * time.Minute // for which a vanished process is listed

	latestTime = 10 * time.Second // for which an overview repeats an event, in case that a page missed one
)

// Sample is what an instance knows about the fleet at one time.
type Sample struct {
	At      time.Time
	Members []cluster.Member
	Planner string       // id of the elected instance
	Fleet   doctor.Fleet // Status is the latest of the planner
	// Vanished has the processes that Members lacks because they stopped responding. The findings of
	// Fleet are read later, so they omit a process that has returned meanwhile.
	Vanished []cluster.Vanished
}

// Recorder stores the last 60 minutes of a fleet. A sample shows only one moment, so the recorder keeps what takes
// several: since when a problem exists, which events have happened, how fast counters grow, and which processes have
// vanished. It expects the samples in the order of their times, and is not safe for concurrent use.
type Recorder struct {
	self, version string
	problems      problems
	events        events
	history       history
	rates         rates
	edges         map[string]*fleetv1.EdgeOverview   // of the last sample, and the vanished ones
	routers       map[string]*fleetv1.RouterOverview // likewise
}

// New returns a recorder for the instance with the given id and version.
func New(self, version string) *Recorder {
	return &Recorder{self: self, version: version, problems: problems{}}
}

// Step processes a sample, and returns the overview at this time.
func (r *Recorder) Step(s Sample) *fleetv1.Overview {
	// The problems come first, because the entries of the edges, the events and the headline depend on them.
	reported := doctor.Reported(s.Fleet)
	r.updateProblems(s, reported)

	o := &fleetv1.Overview{
		Time:          timestamppb.New(s.At),
		Instance:      r.self,
		Planner:       s.Planner,
		Version:       r.version,
		Problems:      r.problems.list(),
		Rebalancing:   rebalancing(s.Fleet.Status),
		BusiestTopics: busiest(s.Fleet.Routers),
		SlowClients:   slowest(s.Fleet.Edges),
		HandlerStates: handlerStates(s.Fleet.Routers),
	}
	o.Rebalancing.Rollout = rolloutState(s)
	for _, m := range s.Members {
		if m.Role == cluster.RolePresence {
			o.Presence = append(o.Presence, m.ID)
		}
	}

	// A process that has stopped responding stays listed for goneTime, unlike one that has left as planned.
	vanished := vanishedIDs(reported)
	for _, v := range s.Vanished {
		vanished[v.ID] = true
	}
	r.updateProcesses(s, o, vanished)
	o.Edges = sorted(r.edges)
	o.Routers = sorted(r.routers)

	// This must judge the same rejections as the problems, so it precedes rates.step, which adds those of this sample.
	failure := failureBehindTrouble(s, o, r.rates.rejections)

	// The timeline must have this sample before the overview quotes its latest values and events.
	r.events.step(s, o.GetProblems(), vanished)
	r.history.advance(s.At)
	r.history.edges(s.Fleet.Edges)
	r.history.routers(s.Fleet.Routers)
	o.Handlers = r.rates.step(s.At, s.Fleet.Edges, &r.history)

	o.Latest = r.history.latest()
	o.LatestEvents = r.events.since(s.At.Add(-latestTime))
	o.Headline = cmp.Or(failure, headline(o, r.events.list))
	return o
}

// updateProblems combines the findings that the processes have reported with those that only the whole fleet shows.
func (r *Recorder) updateProblems(s Sample, reported []doctor.Finding) {
	examined := doctor.Examine(s.Fleet)
	if choice.Canary(s.Fleet.Status.GetOverrides().GetRollout()) != nil {
		// A canary is stored as a paused rollout, but the overview has its own state.
		examined = slices.DeleteFunc(examined, func(f doctor.Finding) bool {
			return string(f.Check) == checks.PausedRebalancing.Name() && f.Subject == "rollout"
		})
	}
	rejections := r.rates.rejections.findings(s.At, s.Fleet.Edges)
	r.problems.step(s.At, slices.Concat(reported, examined, rejections), r.events.settled(s.At))

	// Rebalancing may have been paused before any running instance started, so the override knows best since when.
	if since := s.Fleet.Status.GetOverrides().GetPausedSince(); since != nil {
		r.problems.restore([]*fleetv1.Problem{{Check: checks.PausedRebalancing.Name(), Subject: "fleet", Since: since}})
	}
}

// updateProcesses replaces the entries of the edges and routers, using the time and the problems of o. A vanished
// process keeps its identity and its last state, but not its figures, which would look current.
func (r *Recorder) updateProcesses(s Sample, o *fleetv1.Overview, vanished map[string]bool) {
	goneEdge := func(e *fleetv1.EdgeOverview) *fleetv1.EdgeOverview {
		return &fleetv1.EdgeOverview{
			Id: e.GetId(), Host: e.GetHost(), Group: e.GetGroup(), Version: e.GetVersion(), State: e.GetState(),
			Gone: o.GetTime(),
		}
	}
	r.edges = withVanished(r.edges, edges(s, o.GetProblems()), vanished, s.At, goneEdge)

	goneRouter := func(e *fleetv1.RouterOverview) *fleetv1.RouterOverview {
		return &fleetv1.RouterOverview{
			Id: e.GetId(), Host: e.GetHost(), Version: e.GetVersion(), State: e.GetState(),
			Gone: o.GetTime(),
		}
	}
	r.routers = withVanished(r.routers, routers(s), vanished, s.At, goneRouter)
}

// Timeline returns the last 60 minutes.
func (r *Recorder) Timeline() *fleetv1.Timeline {
	hour, recent := r.history.series()
	return &fleetv1.Timeline{Hour: hour, Recent: recent, Events: slices.Clone(r.events.list)}
}

// Restore adds what another instance has recorded before this one started.
func (r *Recorder) Restore(o *fleetv1.Overview, t *fleetv1.Timeline) {
	r.problems.restore(o.GetProblems())
	r.events.restore(t.GetEvents())
	r.history.restore(t)
}

// process is an entry for one process of an overview.
type process interface {
	GetId() string
	GetGone() *timestamppb.Timestamp
}

// withVanished adds the vanished processes of the earlier entries to the current ones. asGone
// returns the entry of a process that has just vanished.
func withVanished[P process](
	before, current map[string]P, vanished map[string]bool, at time.Time, asGone func(P) P,
) map[string]P {
	for id, p := range before {
		if _, runs := current[id]; runs {
			continue
		}
		switch gone := p.GetGone(); {
		case gone == nil && vanished[id]:
			current[id] = asGone(p)
		case gone != nil && at.Sub(gone.AsTime()) < goneTime:
			current[id] = p
		}
	}
	return current
}

func sorted[P process](all map[string]P) []P {
	return slices.SortedFunc(maps.Values(all), func(a, b P) int { return cmp.Compare(a.GetId(), b.GetId()) })
}
