package ownership

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// roundFactor is the growth of an absence's age from one round to the next. So a message waits for its round for
	// less than three times the age that the absence had at that message.
	roundFactor = 4

	// Beyond maxReplaced records, the oldest replaced ones are merged into one. The others are kept up to maxAbsent,
	// because a router that is cut off misses its whole fleet, and the return of a merged router ends nothing.
	maxReplaced = 8
	maxAbsent   = 256
)

// EarlierRouters is the name of the merged record for operators.
const EarlierRouters = "(earlier routers)"

func (r *absentee) name() string { return r.subject().String() }

// Round describes the latest round.
type Round struct {
	Count uint64 // of all rounds since the start
	At    time.Time
	Cause []string  // the absent routers
	Since time.Time // when the latest of them became unreachable

	asOwner uint64 // how many rounds this router has run while it was in the view
}

func (a *Absence) causingRounds() (records []*absentee) {
	for _, r := range a.absent {
		if r.causesRounds() {
			records = append(records, r)
		}
	}
	return records
}

// nextRound returns the time of the next scheduled round, or the zero time.
//
// The newest absence has the densest schedule, which also serves the older ones. But an older one keeps its own next
// round until any round has run, so that a series of losses cannot postpone it.
func (a *Absence) nextRound() (next time.Time) {
	records := a.causingRounds()
	for i, r := range records {
		superseded := slices.ContainsFunc(records[i+1:], func(newer *absentee) bool {
			return newer.since.Before(r.covered)
		})
		if superseded {
			continue
		}

		// Rounds are due at the ages 30 s, 2 min, 8 min and so on. This finds the first one that r has not had.
		age := FirstDoubt
		for age <= r.covered.Sub(r.since) {
			age *= roundFactor
		}
		if own := r.since.Add(age); next.IsZero() || own.Before(next) {
			next = own
		}
	}
	return next
}

func (a *Absence) runRound(causes []*absentee, now time.Time) {
	for _, r := range a.absent {
		r.covered = now
	}

	a.last = Round{Count: a.last.Count + 1, At: now, asOwner: a.last.asOwner}
	if a.view.Has(a.owners.Self) { // a router that joins only catches up with its peers
		a.last.asOwner++
	}
	for _, r := range causes {
		if !slices.Contains(a.last.Cause, r.name()) {
			a.last.Cause = append(a.last.Cause, r.name())
		}
		if r.since.After(a.last.Since) {
			a.last.Since = r.since
		}
	}
}

// merged returns the record that stands for all earlier absences, or nil. Only an operator can end it.
func (a *Absence) merged() *absentee {
	for _, r := range a.absent {
		if r.earlier {
			return r
		}
	}
	return nil
}

// mergeOldest bounds the number of records.
func (a *Absence) mergeOldest() {
	for len(a.absent) > maxReplaced {
		i := slices.IndexFunc(a.absent, func(r *absentee) bool {
			return !r.earlier && r.causesRounds() && (r.fleet == 0 || len(a.absent) > maxAbsent)
		})
		if i < 0 {
			return
		}

		oldest := a.absent[i]
		a.absent = slices.Delete(a.absent, i, i+1)
		a.merge(oldest)
	}
}

// merge folds an absence into the record of the earlier ones, which keeps only the latest beginning. Times drift while
// they are passed on, so one that is less than [Lately] later counts as the same.
func (a *Absence) merge(r *absentee) {
	next := &absentee{earlier: true, since: r.since, lostAt: r.since, covered: r.covered}
	if earlier := a.merged(); earlier != nil {
		if earlier.covered.Before(next.covered) {
			next.covered = earlier.covered
		}
		if r.since.Sub(earlier.since) < Lately {
			return
		}
		a.absent = slices.DeleteFunc(a.absent, func(other *absentee) bool { return other == earlier })
	}
	a.add(next)
}

// Notice describes the absences to operators. Its lists must not be changed.
type Notice struct {
	Routers []string  // that cause rounds
	Awaited []string  // those of them that have no replacement, until [AwaitTime]
	Since   time.Time // when the latest of them became unreachable
	Next    time.Time // of the next round
	Last    Round

	// Addresses has those of the absent processes by id, because a replacement can have the same id.
	Addresses map[string][]string
	// Off has the routers that an operator has confirmed as off, until gossip lists their id again.
	Off []string
}

// Notice returns the current absences. It omits those that may still end within [Lately] without any effect.
func (a *Absence) Notice(now time.Time) Notice {
	n := Notice{Last: a.last, Next: a.nextRound(), Off: a.off}
	if len(a.absent) > 0 { // each change of the exchange calls Notice, which must not allocate in a healthy fleet
		n.Addresses = map[string][]string{}
	}

	for _, r := range a.causingRounds() {
		if now.Sub(r.since) < Lately {
			continue
		}

		n.Since = r.since
		if !slices.Contains(n.Routers, r.name()) {
			n.Routers = append(n.Routers, r.name())
		}
		if r.awaited(now) {
			n.Awaited = append(n.Awaited, r.ID)
		}
		if r.address != "" && !slices.Contains(n.Addresses[r.ID], r.address) {
			n.Addresses[r.ID] = append(n.Addresses[r.ID], r.address)
		}
	}
	return n
}

// Describe names absent routers with their addresses, as far as these are known.
func (n Notice) Describe(ids []string) string {
	names := slices.Clone(ids)
	for i, id := range ids {
		if addresses := n.Addresses[id]; len(addresses) > 0 {
			names[i] += " at " + strings.Join(addresses, " and ")
		}
	}
	return strings.Join(names, ", ")
}

func (r *absentee) awaited(now time.Time) bool { return r.fleet > 0 && now.Sub(r.since) < AwaitTime }

// ConfirmCommand returns the command with which an operator ends the rounds for routers.
func ConfirmCommand(routers []string) string {
	if slices.Contains(routers, EarlierRouters) {
		return "skein confirm-off --all"
	}
	return "skein confirm-off " + strings.Join(routers, " ")
}

// Explain returns the cause of the latest round for a backend whose subscription it ends.
func (n Notice) Explain() string {
	cause := fmt.Sprintf("router %s became unreachable %s ago, and may have accepted messages since",
		strings.Join(n.Last.Cause, ", "), n.Last.At.Sub(n.Last.Since).Round(time.Second))
	if len(n.Routers) == 0 {
		return cause
	}
	return cause + " (if its machine is off, " + ConfirmCommand(n.Routers) + " ends these interruptions)"
}
