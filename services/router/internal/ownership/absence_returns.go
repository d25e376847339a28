package ownership

import (
	"slices"
	"time"
)

// Doubt is what a router must distrust after an update.
type Doubt int

const (
	// DoubtNothing leaves all epochs as they are.
	DoubtNothing Doubt = iota
	// DoubtHistories ends the epochs of this router's histories in memory, because it has returned from a partition.
	DoubtHistories
	// DoubtAll is a round. It ends these epochs, and also reaches the subscribers of topics without a history.
	DoubtAll
)

// ownReturn follows the times in which the fleet has served without this router.
//
// The other routers have continued its topics meanwhile. Those that are still there when it returns report these
// topics. One that is gone reports nothing, so any history here may be outdated, and must not wait for the next round.
type ownReturn struct {
	isolatedSince time.Time // zero unless this router is cut off for longer than its peers tolerate

	// A peer or an edge has reported this router as absent, which shows that a partition has healed.
	missedSince time.Time // when that absence began
	gatheredAt  time.Time // when all routers that run will have connected; zero if no report is pending
}

// noteMissed handles a report that this router has been absent since a time.
func (o *ownReturn) noteMissed(since, now time.Time) {
	pending := !o.gatheredAt.IsZero()
	if !pending {
		o.gatheredAt = now.Add(GatherTime)
	}
	if !pending || since.Before(o.missedSince) {
		o.missedSince = since
	}
}

// followOwnReturn reports whether this router has just returned, and misses a router that may have continued its
// histories.
func (a *Absence) followOwnReturn(now time.Time) (outdated bool) {
	o := &a.own
	if a.cutOff() {
		if o.isolatedSince.IsZero() {
			o.isolatedSince = now
		}
		return false
	}

	// An isolation outlasts its cause by GatherTime, so the first read after it needs no further wait.
	if !o.isolatedSince.IsZero() {
		*o = ownReturn{}
		return len(a.unreachable()) > 0
	}

	if o.gatheredAt.IsZero() || now.Before(o.gatheredAt) {
		return false
	}
	o.gatheredAt = time.Time{}
	return a.missesOneOfThatPartition()
}

// missesOneOfThatPartition reports whether a router is unreachable that the reported absence had hidden from this one.
func (a *Absence) missesOneOfThatPartition() bool {
	lostThen := func(r *absentee) bool { return a.own.missedSince.Sub(r.lostAt) < Lately }
	return slices.ContainsFunc(a.unreachable(), lostThen)
}

// unreachable returns the absent routers that cannot report the topics that they have continued. A record outlasts the
// return of its router for as long as an edge may still hear it in another view.
func (a *Absence) unreachable() []*absentee {
	return slices.DeleteFunc(a.causingRounds(), func(r *absentee) bool { return a.connected(r.Member) })
}

func (a *Absence) cutOff() bool { return a.owners.Isolated && !a.owners.Tolerated }

// Superseded reports whether this router is still cut off or still waits for the others after its return, and an absent
// router may have continued its histories. A history that moves now would escape the doubt at the end of that time.
func (a *Absence) Superseded(now time.Time) bool {
	isGathering := !a.own.gatheredAt.IsZero()
	if isGathering && a.missesOneOfThatPartition() {
		return true
	}

	since := a.own.isolatedSince
	othersMayHaveBegun := !since.IsZero() && now.Sub(since) >= YieldTime
	return othersMayHaveBegun && len(a.unreachable()) > 0
}
