package ownership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// While routers are absent (see [Absence]), the epochs end three times, from FirstDoubt to LastDoubt: after 30 s, 2
// minutes and 8 minutes. Each time covers what an absent router has acknowledged until then. There is no fourth time,
// so that a host that never returns causes no endless refetches.
const (
	FirstDoubt   = 30 * time.Second
	LastDoubt    = endAgeFactor * endAgeFactor * FirstDoubt
	endAgeFactor = 4
)

// reportTime is the time in which a report usually reaches the peers. A later one costs a refetch, but no message.
const reportTime = 500 * time.Millisecond

// Absence decides when the epochs of the histories in memory must end, which makes their clients refetch.
//
// A router is absent if it has left the view without a handover. It may have crashed, or it may only be cut off. If it
// is cut off together with an edge, it goes on acknowledging messages of every topic. The histories here lack these
// messages, and nobody can list them once that router has exited.
//
// An absence begins when the view loses such a router, or when a peer reports one. It is over once the routers are
// back or replaced. Until then, it is in one of three stages, and a further loss restarts the schedule:
//
//  1. Harmless: no edge has been lost (mayServe is false), so the routers have crashed or refuse publishes (see
//     [Isolation]). No epoch ends. If this lasts until [FirstDoubt], the routers count as crashed.
//  2. Awaited: an edge has been lost too. The epochs end whenever the time since latestLoss reaches nextEndAge.
//  3. Given up: [LastDoubt] has passed. Time ends no more epochs, and the next risky change ends them for a last time.
//
// A change is risky if this router may forget the absence because of it: the view gains a router, or this router
// leaves the view or serves again. In the stages 2 and 3, such a change ends the epochs, with two exceptions:
//
//   - The absent processes themselves return, and report their topics; see [Absence.returning].
//   - A surviving router restarts, and those that receive its histories await the same routers; see
//     [Absence.restarting].
//
// docs/decisions/recovery-guarantee.md has the whole argument.
type Absence struct {
	members *Members
	owners  *Owners

	absent     []ring.Member // empty without an absence
	fleetSize  int           // the number of routers with which the absent ones count as replaced
	survivors  int           // the most routers that the view has had since the latest loss
	firstLoss  time.Time     // when the first absent router left the view; zero if a peer has reported them
	latestLoss time.Time     // when the latest one did
	nextEndAge time.Duration // the age at which the epochs end next
	mayServe   bool          // an edge was lost too, so the routers may still serve

	view       ring.Ring // as of the last update
	entered    bool      // this router has been in the view, so it can have histories
	isolated   bool      // at the last update, this router was cut off for longer than its peers tolerate
	edgeLostAt time.Time

	reported      []string  // the absent routers in the last report to the peers
	reportedSince time.Time // latestLoss in that report
	reportedAt    time.Time // when it was last sent to any of them

	ends  uint64   // how often the epochs have ended
	cause []string // the routers that were absent when they last did
}

// NewAbsence returns the state of a router that misses no other.
func NewAbsence(m *Members, o *Owners) *Absence { return &Absence{members: m, owners: o} }

// EdgeLost reports that an edge may now be served by other routers alone.
func (a *Absence) EdgeLost(now time.Time) { a.edgeLostAt = now }

// Update follows the view and the time. It reports whether the epochs that exist now must end.
func (a *Absence) Update(now time.Time) (end bool) {
	change := a.followView(now)
	if len(a.absent) == 0 {
		return false
	}
	defer a.reportChange(now)
	a.mayServe = a.mayServe || now.Sub(a.edgeLostAt) < Lately

	givenUp := a.givenUp() // the stage before this update advances the schedule
	timeUp := false
	if !a.isolated { // nobody reads the histories of an isolated router
		timeUp = a.advanceSchedule(now)
	}

	// After a risky change, no later end is certain to cover the messages of the absent routers.
	risky := change.any() && !a.returning(change, now) && !a.restarting(change, now)
	due := risky || timeUp
	end = a.mayServe && due
	if end {
		a.ends++
		a.cause = a.awaited()
	}

	a.absent = slices.DeleteFunc(a.absent, func(r ring.Member) bool { return a.view.Has(r.ID) })
	a.survivors = max(a.survivors, len(a.view.Members()))

	replaced := len(a.view.Members()) >= a.fleetSize
	crashed := timeUp && !a.mayServe
	finalEnd := givenUp && risky
	if len(a.absent) == 0 || replaced || crashed || finalEnd {
		a.absent = nil
		a.fleetSize = 0
		a.mayServe = false
	}
	return end
}

// viewChange is what has happened since the last update.
type viewChange struct {
	gained  []ring.Member // other routers that have entered the view
	leaves  bool          // this router has left it
	resumes bool          // this router is no longer isolated
}

func (c viewChange) any() bool { return len(c.gained) > 0 || c.leaves || c.resumes }

// followView adopts the current view, and adds the routers that it has lost.
func (a *Absence) followView(now time.Time) (c viewChange) {
	isolated := a.owners.Isolated && !a.owners.Tolerated
	c.resumes = a.isolated && !isolated
	a.isolated = isolated
	if a.isolated {
		a.EdgeLost(now)
	}

	before := a.view
	a.view = a.owners.Ring
	if a.view.Hash() != before.Hash() {
		c.gained = a.others(a.view, before)
		c.leaves = before.Has(a.owners.Self) && !a.view.Has(a.owners.Self)
		a.entered = a.entered || a.view.Has(a.owners.Self)
		a.addLost(before, now)
	}
	return c
}

// returning reports whether only the absent processes come back: all of them, or some within [Lately]. Should
// one of the others stay away, the next end covers that time too.
func (a *Absence) returning(c viewChange, now time.Time) bool {
	newcomer := func(r ring.Member) bool { return !slices.Contains(a.absent, r) }
	if slices.ContainsFunc(c.gained, newcomer) {
		return false
	}

	allBack := len(c.gained) == len(a.absent)
	brief := now.Sub(a.firstLoss) < Lately && a.members.Self() != StateLeaving
	return allBack || brief
}

// restarting reports whether a survivor leaves as planned, or a new router takes the place of such a survivor, and
// every router of the view awaits the same absent routers. The ends to come then cover the histories wherever they
// move.
//
// A router beyond the number of survivors, or with the id of an absent one, shows that an absent router may have
// exited. No later end is certain to follow its last messages.
func (a *Absence) restarting(c viewChange, now time.Time) bool {
	idReturned := slices.ContainsFunc(a.absent, func(r ring.Member) bool { return a.view.Has(r.ID) })
	mayHaveExited := idReturned || len(a.view.Members()) > a.survivors
	if c.resumes || mayHaveExited {
		return false
	}
	if !a.entered { // it only gets to know the survivors
		return true
	}

	wouldForget := func(r ring.Member) bool { return r.ID != a.owners.Self && !a.carriedBy(r.ID, now) }
	return a.members.Planned() && !slices.ContainsFunc(a.view.Members(), wouldForget)
}

// carriedBy reports whether a peer awaits the same routers, and has not yet passed an end that is still to come here.
func (a *Absence) carriedBy(peer string, now time.Time) bool {
	reports := a.owners.peers[peer].Reports
	unknown := func(r ring.Member) bool { return !slices.Contains(reports.Absent, r.ID) }
	return !slices.ContainsFunc(a.absent, unknown) && endAgeAfter(now.Sub(reports.AbsentSince)) <= a.nextEndAge
}

// givenUp reports whether only a change of the view is left to end the epochs.
func (a *Absence) givenUp() bool { return a.nextEndAge > LastDoubt }

// endAgeAfter returns the age at which an absence of this age ends the epochs next, or more than [LastDoubt].
func endAgeAfter(age time.Duration) time.Duration {
	next := FirstDoubt
	for next <= min(age, LastDoubt) {
		next *= endAgeFactor
	}
	return next
}

// advanceSchedule reports whether a time to end the epochs has come, and chooses the next one.
func (a *Absence) advanceSchedule(now time.Time) (due bool) {
	before := a.nextEndAge
	a.nextEndAge = max(before, endAgeAfter(now.Sub(a.latestLoss)))
	return a.nextEndAge > before
}

// addLost adds the routers that the view has lost, unless they are leaving as planned.
func (a *Absence) addLost(before ring.Ring, now time.Time) {
	for _, r := range a.others(before, a.view) {
		if a.members.Router(r.ID).GetState() == meshv1.State_STATE_LEAVING {
			continue
		}

		if len(a.absent) == 0 {
			a.firstLoss = now
		}
		if a.givenUp() { // the fleet has had this size for long, so it is complete when it has it again
			a.fleetSize = 0
		}

		a.absent = append(a.absent, r)
		a.latestLoss = now
		a.nextEndAge = FirstDoubt
		a.fleetSize = max(a.fleetSize, len(before.Members()))
		a.survivors = len(a.view.Members())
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

// awaited returns the ids of the absent routers, if they may still serve.
func (a *Absence) awaited() (ids []string) {
	if !a.mayServe {
		return nil
	}
	for _, r := range a.absent {
		ids = append(ids, r.ID)
	}
	return ids
}

func (a *Absence) report(now time.Time) *meshv1.PeerRequest {
	return &meshv1.PeerRequest{Absence: &meshv1.Absence{
		Routers: a.awaited(), Fleet: int64(a.fleetSize), Age: durationpb.New(now.Sub(a.latestLoss)), Updated: true,
	}}
}

// reportChange keeps the peers informed, because they rely on this router to end the epochs as it has reported.
func (a *Absence) reportChange(now time.Time) {
	awaited := a.awaited()
	rescheduled := a.mayServe && !a.latestLoss.Equal(a.reportedSince)
	if !slices.Equal(awaited, a.reported) || rescheduled {
		a.reported = awaited
		a.reportedSince = a.latestLoss
		a.reportedAt = now
		a.owners.peers.SendAll(a.report(now))
	}
}

// LinkUp reports the absence to a peer. A new router would otherwise never end the epochs that it takes over.
func (a *Absence) LinkUp(id string, now time.Time) {
	if a.mayServe {
		a.reportedAt = now
		a.owners.peers.Send(id, a.report(now))
	}
}

// Announced reports whether a joining router may become ready. If gossip overtook its report, the peers would not know
// that it awaits the absent routers too, and would end their epochs.
func (a *Absence) Announced(now time.Time) bool {
	return !a.mayServe || now.Sub(a.reportedAt) >= reportTime
}

// Reported records the absence that a peer has reported. This router adopts it if it has started too late to
// notice it.
func (a *Absence) Reported(peer string, report *meshv1.Absence, now time.Time) {
	since := now.Add(-report.GetAge().AsDuration())
	if report.GetUpdated() { // a peer that sends no updates could forget the absence silently
		reports := a.owners.peers[peer].Reports
		reports.Absent = report.GetRouters()
		reports.AbsentSince = since
		a.owners.peers.SetReports(peer, reports)
	}

	if a.members.Self() == StateReady || a.mayServe || len(report.GetRouters()) == 0 {
		return
	}

	a.absent = nil
	a.firstLoss = time.Time{}
	for _, id := range report.GetRouters() {
		if id != a.owners.Self {
			a.absent = append(a.absent, ring.Member{ID: id})
		}
	}
	a.mayServe = len(a.absent) > 0
	a.fleetSize = int(report.GetFleet())
	a.survivors = a.fleetSize - len(report.GetRouters())
	a.latestLoss = since
	a.nextEndAge = endAgeAfter(now.Sub(since))
}

// Notice describes an absence to operators.
type Notice struct {
	Routers []string  // that are absent and may still serve; empty if there are none
	Since   time.Time // when the latest one left the view
	Next    time.Time // when the epochs end next; zero if only a change of the view is left to end them

	Ends  uint64   // how often the epochs have ended since the start
	Cause []string // the routers that were absent at the last time
}

// Notice returns the current absence. It omits one that may still end within [Lately] without any effect.
func (a *Absence) Notice(now time.Time) Notice {
	n := Notice{Ends: a.ends, Cause: a.cause}
	if !a.mayServe || now.Sub(a.firstLoss) < Lately {
		return n
	}

	n.Routers = a.reported
	n.Since = a.latestLoss
	if !a.givenUp() {
		n.Next = a.latestLoss.Add(a.nextEndAge)
	}
	return n
}
