package ownership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
)

// An ending says that a process acknowledges no more messages. Unlike a return, that is true for the whole fleet.
// There are two kinds: an [exit], which routers observe, and a [confirmation], which an operator states.

// maxEndings is the number of endings of each kind that a router remembers. If it has forgotten one, an outdated report
// can start the rounds for that router again, which loses nothing.
const maxEndings = 64

// exit says that exactly this process has ended.
type exit struct {
	process ring.Member
	at      time.Time

	// hearsay is set while this router has only a peer's word for it, and has had histories at that time. If the
	// process is then reported as absent, these histories still need its last round.
	hearsay bool
}

// confirmation is an operator's statement that the routers of a subject that were absent at a time are off.
type confirmation struct {
	subject subject
	at      time.Time
}

// subject is what an operator can name: the processes with an id, or the earlier routers.
type subject struct {
	id      string
	earlier bool
}

func (s subject) String() string {
	if s.earlier {
		return EarlierRouters
	}
	return s.id
}

func (r *absentee) subject() subject { return subject{r.ID, r.earlier} }

// exitOf returns the exit of a process, or nil.
func (a *Absence) exitOf(m ring.Member) *exit {
	i := slices.IndexFunc(a.exits, func(e exit) bool { return e.process == m })
	if i < 0 {
		return nil
	}
	return &a.exits[i]
}

func (a *Absence) hasExited(m ring.Member) bool { return a.exitOf(m) != nil }

// isConfirmed reports whether an operator has stated that the machine of an absent router is off.
func (a *Absence) isConfirmed(r *absentee) bool {
	return slices.ContainsFunc(a.confirmations, func(c confirmation) bool {
		return c.subject == r.subject() && !r.lostAt.After(c.at)
	})
}

func (a *Absence) hasEnded(r *absentee) bool { return a.hasExited(r.Member) || a.isConfirmed(r) }

// isSettled reports whether a reported router has ended, and needs no further round here.
func (a *Absence) isSettled(r *absentee) bool {
	e := a.exitOf(r.Member)
	return e != nil && !e.hearsay || a.isConfirmed(r)
}

// conclude follows the end of an absence. If an operator has ended it, doctor stops reporting the loss.
func (a *Absence) conclude(r *absentee) {
	if e := a.exitOf(r.Member); e != nil {
		e.hearsay = false
	}
	if a.isConfirmed(r) && !r.earlier && !slices.Contains(a.off, r.ID) {
		a.off = latest(append(slices.Clone(a.off), r.ID))
	}
}

func latest[T any](list []T) []T { return list[max(len(list)-maxEndings, 0):] }

// forgetRestarted drops the ids that are in use again, because the loss of that process would be a new one.
func (a *Absence) forgetRestarted() {
	runs := func(id string) bool { return a.members.Router(id) != nil }
	if slices.ContainsFunc(a.off, runs) {
		a.off = slices.DeleteFunc(slices.Clone(a.off), runs)
	}
}

// noteExit adds an exit of which this router has its own evidence. Only these are announced, so that two routers
// with full lists cannot keep answering each other.
func (a *Absence) noteExit(m ring.Member, now time.Time) {
	if known := a.exitOf(m); known != nil {
		known.hearsay = false
		return
	}

	a.newEnding = true
	a.addExit(exit{process: m, at: now})
}

func (a *Absence) addExit(e exit) {
	if a.hasExited(e.process) {
		return
	}

	a.exits = append(a.exits, e)
	slices.SortStableFunc(a.exits, func(x, y exit) int { return x.at.Compare(y.at) })
	a.exits = latest(a.exits)
}

// addConfirmation replaces an earlier one with the same subject.
func (a *Absence) addConfirmation(c confirmation) {
	a.confirmations = slices.DeleteFunc(a.confirmations, func(k confirmation) bool { return k.subject == c.subject })
	a.confirmations = append(a.confirmations, c)
	slices.SortStableFunc(a.confirmations, func(x, y confirmation) int { return x.at.Compare(y.at) })
	a.confirmations = latest(a.confirmations)
}

// learnConfirmation adds one that a peer reports. Times drift while they are passed on, so a small difference is none.
func (a *Absence) learnConfirmation(c confirmation) {
	same := func(k confirmation) bool { return k.subject == c.subject && c.at.Sub(k.at) < Lately }
	if !slices.ContainsFunc(a.confirmations, same) {
		a.addConfirmation(c)
	}
}

// hasSuccessor reports whether another process, which may be this one, responds at the address of an absent one.
func (a *Absence) hasSuccessor(r *absentee) bool {
	found := a.succeeds(a.owners.Self, r)
	for id := range a.linked {
		found = found || a.succeeds(id, r)
	}
	return found
}

// succeeds reports whether the router with an id has the address of an absent one. A DNS name proves nothing, because
// it can move to a replacement while the old process runs.
func (a *Absence) succeeds(id string, r *absentee) bool {
	m := a.members.Router(id)
	return m != nil && m.GetAddress() == r.address && processOf(m) != r.Member && hasIP(r.address)
}

// hasIP reports whether an address has an IP address as its host. Those of IPv6 stand in brackets.
func hasIP(address string) bool {
	onlyDigits := address != "" && strings.Trim(address, "0123456789.:") == ""
	return onlyDigits || strings.HasPrefix(address, "[")
}

// ConfirmOff records an operator's statement that the machines of absent routers are off: those with these ids, or
// all. The next [Absence.Update] runs their last round. It returns the ids to which the statement applies, and those
// of the routers that remain absent.
func (a *Absence) ConfirmOff(ids []string, all bool, now time.Time) (confirmed, remaining []string, err error) {
	var off []*absentee
	for _, r := range a.absent {
		switch named := !r.earlier && slices.Contains(ids, r.ID); {
		case !r.backAt.IsZero():
		case named || all && r.causesRounds():
			off = append(off, r)
		case r.causesRounds():
			remaining = append(remaining, r.name())
		}
	}

	for _, r := range off {
		listed := !r.earlier && processOf(a.members.Router(r.ID)) == r.Member
		if listed || now.Sub(r.heardAt) < heardTime {
			return nil, nil, fmt.Errorf("router %s at %s still runs, or did so some seconds ago: gossip lists it, or "+
				"an edge hears it; stop it or repair the network, and try again", r.ID, r.address)
		}
	}

	for _, r := range off {
		r.closed = false // the operator may know of a partition that looked like a crash
		a.addConfirmation(confirmation{r.subject(), now})
		a.newEnding = true
		confirmed = append(confirmed, r.name())
	}
	for _, c := range a.confirmations { // the statement may be repeated, or a peer has been faster
		if !c.subject.earlier && slices.Contains(ids, c.subject.id) {
			confirmed = append(confirmed, c.subject.id)
		}
	}

	slices.Sort(confirmed)
	return slices.Compact(confirmed), remaining, nil
}
