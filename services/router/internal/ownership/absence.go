package ownership

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// FirstDoubt is the age of an absence at its first round, and the time in which a crash must prove to be one.
	FirstDoubt = 30 * time.Second
	// AwaitTime is the age up to which a router without a replacement is a fault for doctor, and fails erasures.
	// The rounds continue after it.
	AwaitTime = 8 * time.Minute

	// heardTime is how long an edge's report of a rival holds. The edge repeats it every second.
	heardTime = 2500 * time.Millisecond
)

// Absence decides when the epochs of all histories in memory end, which makes their clients refetch. That is a round.
//
// A router is absent if this one has lost its link to it, or if an edge hears it serve in a view without this one. It
// may then acknowledge messages that the histories here lack, and exit before it can report them. Nobody knows when
// its last message was, so the rounds go on at growing intervals until one of these facts ends the absence:
//
//   - It was a crash: the router has closed the link, and for [FirstDoubt] nothing shows that it has clients.
//   - The process returns.
//   - The process has ended: it leaves as planned, a later one has its address, or an operator says so.
//
// A replacement proves nothing, because orchestrators replace routers that still run. Routers and edges pass the
// absences on, so that they outlive the routers that noticed them.
//
// absence_rounds.go schedules the rounds, absence_endings.go records the processes that have ended, and
// absence_reports.go adopts the reports of others. All three also change the records of absent routers.
// docs/decisions/recovery-guarantee.md has the whole argument.
type Absence struct {
	members *Members
	owners  *Owners

	absent        []*absentee    // oldest first
	exits         []exit         // oldest first
	confirmations []confirmation // oldest first
	off           []string       // see [Notice.Off]; shared, so a change replaces the list

	linked     map[string]*meshv1.Member // the peers whose loss would be an absence
	closed     map[string]bool           // those of them that have closed their link
	view       ring.Ring                 // as of the last update
	edgeLostAt time.Time
	own        ownReturn

	last Round

	newEnding bool                  // the peers have yet to learn of an exit or a confirmation
	shared    atomic.Pointer[facts] // what the peers were last sent
}

// absentee is the record of one absent router process, or the one that stands for all earlier absences.
type absentee struct {
	ring.Member

	earlier bool // it stands for the earlier absences, and has only their times; see [Absence.mergeOldest]
	address string
	fleet   int       // the size of the view at which it counts as replaced; 0 once it is, or if it owned nothing
	since   time.Time // from when its rounds count
	covered time.Time // a round has followed its messages up to this time

	closed  bool // it has closed its link, as a process does when it crashes
	serving bool // there is a sign that it has clients

	lostAt  time.Time // when it last became unreachable
	heardAt time.Time // when an edge last reported it as a rival
	backAt  time.Time // when it returned; zero while it is away
}

// seemsCrashed reports whether everything so far looks like a crash.
func (r *absentee) seemsCrashed() bool { return r.closed && !r.serving }

// causesRounds reports whether the router may be acknowledging messages now.
func (r *absentee) causesRounds() bool { return !r.seemsCrashed() && r.backAt.IsZero() }

// young reports whether the absence is too recent for its first scheduled round.
func (r *absentee) young(now time.Time) bool { return now.Sub(r.since) < FirstDoubt }

func processOf(m *meshv1.Member) ring.Member {
	return ring.Member{ID: m.GetId(), Incarnation: m.GetIncarnation()}
}

// NewAbsence returns the state of a router that misses no other.
func NewAbsence(m *Members, o *Owners) *Absence {
	a := &Absence{members: m, owners: o, linked: map[string]*meshv1.Member{}, closed: map[string]bool{}}
	a.shared.Store(&facts{})
	return a
}

// EdgeLost reports that an edge may now be served by other routers alone.
func (a *Absence) EdgeLost(now time.Time) { a.edgeLostAt = now }

// LinkClosed reports that the other side has ended the link to a peer, before the link is removed.
func (a *Absence) LinkClosed(id string) {
	if a.linked[id] != nil {
		a.closed[id] = true
	}
}

// Heard reports that an edge hears a router that owns topics in a view without this one. That refutes a crash, which
// a firewall or a proxy can imitate.
func (a *Absence) Heard(rival *meshv1.Member, now time.Time) {
	// Outside of a partition, a router that gossip does not list belongs to another group; see [Groups].
	m := processOf(rival)
	known := processOf(a.members.Router(m.ID)) == m || len(a.absent) > 0
	if known {
		a.Divided(rival, now)
	}
}

// Divided reports that some edges of this fleet serve a router that this one does not reach. This router may never
// have met it, because it has started during the partition.
func (a *Absence) Divided(rival *meshv1.Member, now time.Time) {
	m := processOf(rival)
	r := a.find(m)
	if r == nil {
		if m.ID == "" || m.ID == a.owners.Self || a.hasExited(m) {
			return
		}
		r = a.record(rival, now)
	}

	r.serving = true
	r.heardAt = now
}

// Update follows the links, the view and the time. It reports which epochs must end now.
func (a *Absence) Update(now time.Time) Doubt {
	if a.cutOff() {
		a.EdgeLost(now)
	}
	a.followLinks(now)
	a.view = a.owners.Ring
	a.refuteCrashes(now)

	var causes []*absentee
	a.absent = slices.DeleteFunc(a.absent, func(r *absentee) bool {
		over, due := a.follow(r, now)
		if due {
			causes = append(causes, r)
		}
		if over {
			a.conclude(r)
		}
		return over
	})
	a.forgetRestarted()
	a.mergeOldest()

	if next := a.nextRound(); !next.IsZero() && !now.Before(next) {
		causes = append(causes, a.causingRounds()...)
	}
	if len(causes) > 0 {
		a.runRound(causes, now)
	}

	a.share(now)

	outdated := a.followOwnReturn(now)
	switch {
	case len(causes) > 0:
		return DoubtAll
	case outdated:
		return DoubtHistories
	}
	return DoubtNothing
}

// followLinks records the peers that this router has lost. It cannot tell what became of one that it has never
// reached, such as a router that crashed before this one started, so it leaves these to the reports of others.
func (a *Absence) followLinks(now time.Time) {
	for id, state := range a.members.Others() {
		if state == meshv1.State_STATE_LEAVING { // it orders nothing from now on
			a.noteExit(processOf(a.members.Router(id)), now)
		}
	}

	for id, m := range a.linked {
		listed := processOf(a.members.Router(id)) == processOf(m)
		if !listed || a.owners.peers[id].Link == nil {
			a.lose(m, now)
			delete(a.linked, id)
			delete(a.closed, id)
		}
	}

	for id := range a.members.Others() {
		if m := a.members.Router(id); a.connected(processOf(m)) {
			a.linked[id] = m
		}
	}
}

// connected reports whether gossip lists a process, and this router has both streams with it.
func (a *Absence) connected(m ring.Member) bool {
	listed, peer := a.members.Router(m.ID), a.owners.peers[m.ID]
	same := listed != nil && m.Incarnation == listed.GetIncarnation()
	return same && hasBothStreams(peer) && peer.Hello.GetIncarnation() == listed.GetIncarnation()
}

// lose records the absence of a peer whose link or gossip entry is gone, unless that was expected.
func (a *Absence) lose(m *meshv1.Member, now time.Time) {
	known := a.find(processOf(m)) != nil
	closesItsLinks := a.members.Self() == StateLeaving
	if known || closesItsLinks || a.hasExited(processOf(m)) {
		return
	}

	r := a.record(m, now)
	r.closed = a.closed[r.ID]
	for _, peer := range a.owners.peers {
		// If it has closed this link only now, it has served without that peer. If it has fallen silent, that peer may
		// merely have noticed the same loss a moment earlier.
		outlivedPeer := r.closed && slices.Contains(peer.Reports.Absent, r.Member)
		if outlivedPeer || slices.Contains(peer.Reports.Serving, r.Member) {
			r.serving = true
		}
	}
}

// record adds an absence that this router has noticed itself.
func (a *Absence) record(m *meshv1.Member, now time.Time) *absentee {
	r := &absentee{Member: processOf(m), address: m.GetAddress(), since: now, covered: now, lostAt: now}
	if a.view.Has(r.ID) {
		r.fleet = len(a.view.Members())
	}

	for _, other := range a.absent {
		if now.Sub(other.since) < Lately && other.since.Before(r.since) { // one partition has one schedule
			r.since = other.since
		}
		if r.fleet > 0 && now.Sub(other.since) < AwaitTime { // the return of one router replaces no other
			r.fleet = max(r.fleet, other.fleet)
		}
	}

	a.add(r)
	return r
}

func (a *Absence) add(r *absentee) {
	a.absent = append(a.absent, r)
	slices.SortStableFunc(a.absent, func(x, y *absentee) int { return x.since.Compare(y.since) })
}

func (a *Absence) find(m ring.Member) *absentee {
	for _, r := range a.absent {
		if !r.earlier && r.Member == m {
			return r
		}
	}
	return nil
}

// refuteCrashes marks the recently lost routers as serving if the network may be partitioned instead. Without an edge
// and a majority, they would refuse publishes; see [Isolation].
func (a *Absence) refuteCrashes(now time.Time) {
	partitioned := now.Sub(a.edgeLostAt) < Lately
	gone := 0
	for _, r := range a.absent {
		if !r.young(now) {
			continue
		}

		partitioned = partitioned || r.serving && r.backAt.IsZero()
		if r.fleet > 0 && a.linked[r.ID] == nil {
			gone++
		}
	}

	staying := 1 + len(a.linked)
	for _, r := range a.absent {
		if r.young(now) && (partitioned || gone > staying) { // or the lost routers are the majority
			r.serving = true
		}
	}
}

func (a *Absence) isSelf(r *absentee) bool {
	return r.ID == a.owners.Self && r.Member == processOf(a.members.Router(r.ID))
}

// follow reports whether an absence is over, and whether it needs a round now, apart from its schedule.
func (a *Absence) follow(r *absentee, now time.Time) (over, round bool) {
	if a.hasSuccessor(r) {
		a.noteExit(r.Member, now)
	}

	connected := a.connected(r.Member)
	switch {
	case a.isSelf(r), r.seemsCrashed() && (connected || !r.young(now) || a.hasEnded(r)):
		return true, false
	case a.hasEnded(r): // one that leaves over a working link reports its topics itself
		reportsItself := connected && (r.young(now) || !r.backAt.IsZero())
		return true, !reportsItself
	case connected && now.Sub(r.heardAt) >= heardTime:
		return r.followReturn(now)
	}

	if !r.backAt.IsZero() {
		r.backAt = time.Time{}
		r.lostAt = now
	}

	// The old process is usually off once it is replaced, so its clients need not wait for the schedule.
	if r.fleet > 0 && a.present() >= r.fleet {
		r.fleet = 0
		return false, r.causesRounds()
	}
	return false, false
}

// followReturn is follow for a router that is back. It reports the topics that it has used meanwhile, so a short
// absence needs no round. The record stays for [Lately], because a crash before that report would be no ordinary one.
func (r *absentee) followReturn(now time.Time) (over, round bool) {
	if !r.backAt.IsZero() {
		return now.Sub(r.backAt) >= Lately, false
	}

	r.backAt = now
	away := now.Sub(r.lostAt)
	tookNothingOver := away < YieldTime && r.heardAt.IsZero()
	othersMayHaveExited := away >= FirstDoubt // routers that came and went on its side
	return tookNothingOver, othersMayHaveExited
}

// present returns the number of routers in the view that are not absent. Gossip can list one before it is reachable.
func (a *Absence) present() (n int) {
	for _, m := range a.view.Members() {
		if a.find(m) == nil {
			n++
		}
	}
	return n
}
