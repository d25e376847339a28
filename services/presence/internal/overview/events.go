package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

const (
	maxEvents = 500
	keepTime  = time.Hour
	// startTime is the time after the first sample in which an instance still learns which
	// processes run. They have not joined in this time.
	startTime = 5 * time.Second
)

// running is a process of the fleet.
type running struct {
	name        string // such as "router r1"
	version     string
	incarnation uint64
}

// events compares each sample with the previous one, and lists the changes. The fields after began describe the
// previous sample.
type events struct {
	list []*fleetv1.Event // the earliest first

	began     time.Time          // of the first sample
	fleet     map[string]running // by id
	missing   map[string]uint64  // incarnations of the processes that are gone, while they have an event
	overrides *fleetv1.Overrides
	run       *fleetv1.Record // the rebalance run in progress, or nil
	problems  map[key]bool    // those with the level trouble, except for vanished processes
	troubled  bool            // any problem had the level trouble
}

func (e *events) step(s Sample, problems []*fleetv1.Problem, vanished map[string]bool) {
	if e.began.IsZero() {
		e.began, e.overrides = s.At, s.Fleet.Status.GetOverrides()
		e.missing = map[string]uint64{}
	}

	e.processes(s, vanished)
	e.commands(s)
	e.runs(s)
	e.troubles(s.At, problems)
	e.recovery(s.At, problems)

	e.list = slices.DeleteFunc(e.list, func(old *fleetv1.Event) bool {
		return s.At.Sub(old.GetTime().AsTime()) > keepTime
	})
	e.list = slices.Clone(e.list[max(0, len(e.list)-maxEvents):])
	maps.DeleteFunc(e.missing, func(id string, _ uint64) bool {
		return !slices.ContainsFunc(e.list, func(event *fleetv1.Event) bool { return event.GetSubject() == id })
	})
}

// settled reports whether this instance has had the time to learn which processes run.
func (e *events) settled(now time.Time) bool {
	return !e.began.IsZero() && now.Sub(e.began) >= startTime
}

func (e *events) add(at time.Time, kind, subject, text, by string) {
	e.list = append(e.list, &fleetv1.Event{Time: timestamppb.New(at), Kind: kind, Subject: subject, Text: text, By: by})
}

// since returns the events after a time.
func (e *events) since(at time.Time) []*fleetv1.Event {
	first := slices.IndexFunc(e.list, func(event *fleetv1.Event) bool { return event.GetTime().AsTime().After(at) })
	if first < 0 {
		return nil
	}
	return slices.Clone(e.list[first:])
}

// restore adds the events before the first sample of this instance.
func (e *events) restore(before []*fleetv1.Event) {
	earlier := slices.DeleteFunc(slices.Clone(before), func(b *fleetv1.Event) bool {
		return !e.began.IsZero() && !b.GetTime().AsTime().Before(e.began)
	})
	e.list = append(earlier, e.list...)
}

// processes finds processes that joined, left or changed their version.
func (e *events) processes(s Sample, vanished map[string]bool) {
	now := map[string]running{}
	for _, m := range s.Members {
		name := string(m.Role)
		if m.Role == cluster.RolePresence {
			name = "presence instance"
		}
		now[m.ID] = running{name + " " + m.ID, m.Version, m.Incarnation}
	}
	for _, edge := range s.Fleet.Edges {
		if edge.Report != nil {
			now[edge.ID] = running{"edge " + edge.ID, edge.Report.GetVersion(), edge.Report.GetIncarnation()}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(now)) {
		before, known := e.fleet[id]
		incarnation, missed := e.missing[id]
		delete(e.missing, id)
		switch p := now[id]; {
		case missed && incarnation == p.incarnation:
			e.add(s.At, "joined", id, capital(p.name)+" is back without a restart", "")
		case !known && s.At.Sub(e.began) >= startTime:
			e.add(s.At, "joined", id, capital(p.name)+" joined", "")
		case known && before.version != p.version:
			e.add(s.At, "version", id, fmt.Sprintf("%s now runs version %s", capital(p.name), p.version), "")
		case known && before.incarnation != p.incarnation:
			e.add(s.At, "joined", id, capital(p.name)+" restarted", "")
		}
	}

	for _, id := range slices.Sorted(maps.Keys(e.fleet)) {
		if _, runs := now[id]; runs {
			continue
		}
		e.missing[id] = e.fleet[id].incarnation
		if vanished[id] {
			e.add(s.At, "vanished", id, capital(e.fleet[id].name)+" vanished", "")
		} else {
			e.add(s.At, "left", id, capital(e.fleet[id].name)+" left", "")
		}
	}

	e.fleet = now
}

// commands finds changes of the overrides of operators.
func (e *events) commands(s Sample) {
	before, now := e.overrides, s.Fleet.Status.GetOverrides()
	if s.Fleet.Status == nil || now.GetSeq() <= before.GetSeq() {
		return
	}

	e.overrides = now
	if before == nil && s.At.Sub(e.began) < startTime { // the overrides are older than this instance
		return
	}

	at, by := s.At, doctor.Operator(now.GetAuthor())
	if now.GetPaused() != before.GetPaused() {
		text := "Rebalancing was resumed"
		if now.GetPaused() {
			text = "Rebalancing was paused"
		}
		e.add(at, "pause", "fleet", text, by)
	}

	drained := func(o *fleetv1.Overrides) map[string]bool {
		ids := map[string]bool{}
		for _, d := range o.GetDrains() {
			ids[d.GetEdge()] = true
		}
		return ids
	}
	old, current := drained(before), drained(now)
	for _, id := range slices.Sorted(maps.Keys(current)) {
		if !old[id] {
			e.add(at, "drain", id, "Edge "+id+" drains", by)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(old)) {
		if _, runs := e.fleet[id]; runs && !current[id] {
			e.add(at, "drain", id, "Edge "+id+" accepts clients again", by)
		}
	}

	if text := verdictChange(before.GetVerdict(), now.GetVerdict()); text != "" {
		kind := "rollout"
		if now.GetVerdict().GetResult() == fleetv1.VerdictResult_VERDICT_RESULT_FAILED {
			kind = "problem"
		}
		e.add(at, kind, "fleet", text, by)
	}
	if text := rolloutChange(before.GetRollout(), now.GetRollout()); text != "" {
		e.add(at, "rollout", "fleet", text, by)
	}
	if ended := now.GetEndedRollout(); ended != nil && before.GetRollout() != nil {
		e.add(at, "rollout", "fleet", "The rollout ended, because group "+ended.GetGone()+" has gone", "")
	}
	chosen := now.GetChoice().GetChosen()
	earlier := before.GetChoice().GetChosen()
	replaced := earlier != "" && chosen != "" && chosen != earlier
	if now.GetRollout() == nil && replaced {
		e.add(at, "rollout", "fleet",
			"Group "+chosen+" gets the new clients, because group "+earlier+" has gone", "")
	}
}

// rolloutChange describes the difference between two rollouts; "" if there is none.
func rolloutChange(before, now *fleetv1.Rollout) string {
	name := fmt.Sprintf("rollout from group %s to group %s", now.GetFrom(), now.GetTo())
	canary := choice.Canary(now)
	switch {
	case now == nil:
		return ""
	case canary != nil && canary.GetId() != choice.Canary(before).GetId():
		return fmt.Sprintf("The %s started a canary of %s", name, choice.Share(canary))
	case now.GetAbort() && !before.GetAbort():
		// An abort is stored as the reverse rollout, so swapping its groups names the rollout that was aborted.
		return fmt.Sprintf("The rollout from group %s to group %s was aborted", now.GetTo(), now.GetFrom())
	case before.GetFrom() != now.GetFrom() || before.GetTo() != now.GetTo():
		return "The " + name + " started"
	case now.GetPaused() && !before.GetPaused():
		return "The " + name + " was paused"
	case !now.GetPaused() && before.GetPaused():
		return "The " + name + " was resumed"
	case before.GetRate() != now.GetRate():
		return fmt.Sprintf("The %s now moves %g clients per second", name, now.GetRate())
	}
	return ""
}

// runs finds the start and the end of rebalance runs.
func (e *events) runs(s Sample) {
	if s.Fleet.Status == nil { // no instance plans at the moment
		return
	}

	before, now := e.run, s.Fleet.Status.GetCurrent()
	e.run = now
	// The start time identifies a run. It is also equal if neither sample has one.
	if before.GetBegan().AsTime().Equal(now.GetBegan().AsTime()) {
		return
	}

	if before != nil {
		if last := s.Fleet.Status.GetLast(); last.GetBegan().AsTime().Equal(before.GetBegan().AsTime()) {
			before = last // contains the moves of the last second
		}
		e.add(s.At, "plan", "fleet",
			fmt.Sprintf("Rebalancing ended: %s moved", counted(before.GetMoved(), "client", "clients")), "")
	}
	if now != nil {
		e.add(now.GetBegan().AsTime(), "plan", "fleet", "Rebalancing started: "+now.GetReason(), "")
	}
}

// troubles finds new problems that affect clients. Vanished processes have their own events.
func (e *events) troubles(at time.Time, problems []*fleetv1.Problem) {
	now := map[key]bool{}
	for _, p := range problems {
		k := key{doctor.Check(p.GetCheck()), p.GetSubject()}
		if p.GetLevel() != fleetv1.Level_LEVEL_TROUBLE || strings.HasPrefix(p.GetCheck(), doctor.Vanished) {
			continue
		}

		now[k] = true
		if !e.problems[k] {
			e.add(at, "problem", cmp.Or(p.GetSubject(), "fleet"), capital(title(p)), "")
		}
	}
	e.problems = now
}

// recovery notes the end of the last problem that affects clients.
func (e *events) recovery(at time.Time, problems []*fleetv1.Problem) {
	troubled := slices.ContainsFunc(problems, func(p *fleetv1.Problem) bool {
		return p.GetLevel() == fleetv1.Level_LEVEL_TROUBLE
	})
	if e.troubled && !troubled {
		e.add(at, "recovered", "fleet", "The problems have ended", "")
	}
	e.troubled = troubled
}
