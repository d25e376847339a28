package ownership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An absence ends the histories three times: after 30 s, 2 minutes and 8 minutes. Each time covers what an absent
// router has acknowledged until then. The times end, so that a host that never returns causes no endless reloads.
const (
	FirstDoubt = 30 * time.Second
	LastDoubt  = 16 * FirstDoubt
)

// Absence decides when the histories in memory must end because of routers that have left the view without a
// handover. Such a router may only be cut off. With an edge of its own, it then acknowledges messages of every
// topic, and nobody can list these messages once it has ended.
//
// So the histories do not outlive a view that lacks such a router. They end when the view gains a router, when this
// router leaves it or serves again, and as time passes. Three cases need no end:
//   - No edge was lost with the routers. They have crashed, or refuse publishes (see [Isolation]).
//   - The same processes have all returned. They report their topics themselves.
//   - They return one by one within [Lately]. Should one stay away, the next end covers that time too.
type Absence struct {
	members *Members
	owners  *Owners

	routers []ring.Member // empty without an absence
	fleet   int           // the number of routers with which the absent ones count as replaced
	began   time.Time     // when the first one left the view; zero if a peer has reported them
	since   time.Time     // when the latest one did
	next    time.Duration // the age at which the histories end next
	serving bool          // an edge was lost too, so the routers may still serve

	view     ring.Ring
	isolated bool
	edgeLost time.Time
}

// NewAbsence returns the state of a router that misses no other.
func NewAbsence(m *Members, o *Owners) *Absence { return &Absence{members: m, owners: o} }

// EdgeLost reports that an edge may now be served by other routers alone.
func (a *Absence) EdgeLost(now time.Time) { a.edgeLost = now }

// Update follows the view and the time. It reports whether the histories that exist now must end.
func (a *Absence) Update(now time.Time) (end bool) {
	resumes := a.isolated && !a.owners.Isolated
	a.isolated = a.owners.Isolated
	if a.isolated {
		a.EdgeLost(now)
	}
	before, view := a.view, a.owners.Ring
	a.view = view
	var gained []ring.Member
	if view.Hash() != before.Hash() {
		gained = a.others(view, before)
		a.add(before, now)
	}
	if len(a.routers) == 0 {
		return false
	}
	a.serving = a.serving || now.Sub(a.edgeLost) < Lately

	same := !slices.ContainsFunc(gained, func(r ring.Member) bool { return !slices.Contains(a.routers, r) })
	brief := now.Sub(a.began) < Lately && a.members.Self() != meshv1.State_STATE_LEAVING
	returning := same && (len(gained) == len(a.routers) || brief)
	a.routers = slices.DeleteFunc(a.routers, func(r ring.Member) bool { return view.Has(r.ID) })
	leaves := before.Has(a.owners.Self) && !view.Has(a.owners.Self)
	changed := !returning && (len(gained) > 0 || leaves || resumes)
	givenUp := a.givenUp()
	timeUp := !a.isolated && a.advance(now) // nobody reads the histories of an isolated router
	end = a.serving && (changed || timeUp)

	replaced := len(view.Members()) >= a.fleet
	crashed := timeUp && !a.serving
	if len(a.routers) == 0 || replaced || crashed || givenUp && changed {
		a.routers, a.fleet, a.serving = nil, 0, false
	}
	return end
}

// givenUp reports whether only the next change of the view is left to end the histories.
func (a *Absence) givenUp() bool { return a.next > LastDoubt }

// advance reports whether a time to end the histories has come, and chooses the next one.
func (a *Absence) advance(now time.Time) (due bool) {
	for a.next <= min(now.Sub(a.since), LastDoubt) {
		a.next, due = 4*a.next, true
	}
	return due
}

// add adds the routers that the view has lost, unless they are leaving as planned.
func (a *Absence) add(before ring.Ring, now time.Time) {
	for _, r := range a.others(before, a.view) {
		if a.members.Router(r.ID).GetState() != meshv1.State_STATE_LEAVING {
			if len(a.routers) == 0 {
				a.began = now
			}
			a.routers, a.since, a.next = append(a.routers, r), now, FirstDoubt
			a.fleet = max(a.fleet, len(before.Members()))
		}
	}
}

// others returns the other routers that are in one view and not in another.
func (a *Absence) others(in, notIn ring.Ring) (routers []ring.Member) {
	for _, r := range in.Members() {
		if r.ID != a.owners.Self && !slices.Contains(notIn.Members(), r) {
			routers = append(routers, r)
		}
	}
	return routers
}

// LinkUp reports the absence to a peer. A new router would otherwise keep the histories that it takes over.
// After the last time, its arrival ends the absence, which restarts would otherwise pass on for ever.
func (a *Absence) LinkUp(id string, now time.Time) {
	if !a.serving || a.givenUp() {
		return
	}
	report := &meshv1.Absence{Fleet: int64(a.fleet), Age: durationpb.New(now.Sub(a.since))}
	for _, r := range a.routers {
		report.Routers = append(report.Routers, r.ID)
	}
	a.owners.peers.Send(id, &meshv1.PeerRequest{Absence: report})
}

// Reported adopts the absence that a peer has reported, if this router has started too late to notice it.
func (a *Absence) Reported(report *meshv1.Absence, now time.Time) {
	if a.members.Self() == meshv1.State_STATE_READY || a.serving {
		return
	}
	a.routers, a.began = nil, time.Time{}
	for _, id := range report.GetRouters() {
		if id != a.owners.Self {
			a.routers = append(a.routers, ring.Member{ID: id})
		}
	}
	a.fleet, a.serving = int(report.GetFleet()), len(a.routers) > 0
	a.since, a.next = now.Add(-report.GetAge().AsDuration()), FirstDoubt
	a.advance(now)
}
