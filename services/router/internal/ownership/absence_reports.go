package ownership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// facts is what a router passes on to its peers and edges. It is immutable.
type facts struct {
	absent  []absentee // only with the fields of a report
	rounds  uint64
	roundAt time.Time
}

// share sends a report to the peers if there is news.
func (a *Absence) share(now time.Time) {
	var absent []absentee
	for _, r := range a.causingRounds() {
		absent = append(absent, absentee{
			Member: r.Member, earlier: r.earlier, address: r.address, fleet: r.fleet, since: r.since, serving: r.serving,
		})
	}

	before := a.shared.Load()
	changed := !slices.Equal(absent, before.absent)
	if changed || a.last.asOwner != before.rounds {
		a.shared.Store(&facts{absent, a.last.asOwner, a.last.At})
	}
	if changed || a.newEnding {
		a.newEnding = false
		a.owners.peers.SendAll(a.report(now))
	}
}

// Rounds returns the report for edges. It needs no lock.
func (a *Absence) Rounds(now time.Time) *meshv1.Rounds {
	f := a.shared.Load()
	rounds := &meshv1.Rounds{Count: f.rounds}
	if f.rounds > 0 {
		rounds.Age = durationpb.New(now.Sub(f.roundAt))
	}

	for _, r := range f.absent {
		rounds.Absent = append(rounds.Absent, r.encode(now))
	}
	return rounds
}

func (a *Absence) report(now time.Time) *meshv1.PeerRequest {
	report := &meshv1.Absence{Absent: a.Rounds(now).GetAbsent()}
	for _, e := range a.exits {
		report.Ended = append(report.Ended, e.encode(now))
	}
	for _, c := range a.confirmations {
		report.Ended = append(report.Ended, c.encode(now))
	}
	return &meshv1.PeerRequest{Absence: report}
}

// LinkUp sends a report to a peer. A new router would otherwise never end the epochs that it takes over, and one that
// was cut off would not learn which routers have ended meanwhile.
func (a *Absence) LinkUp(id string, now time.Time) {
	if len(a.absent) > 0 || len(a.exits) > 0 || len(a.confirmations) > 0 {
		a.owners.peers.Send(id, a.report(now))
	}
}

// Reported adopts the report of a peer.
func (a *Absence) Reported(peer string, report *meshv1.Absence, now time.Time) {
	exits, confirmations := decodeEndings(report.GetEnded(), now)
	for _, e := range exits {
		e.hearsay = a.view.Has(a.owners.Self)
		a.addExit(e)
	}
	for _, c := range confirmations {
		a.learnConfirmation(c)
	}

	// An absence that only the peer has begins here when this router loses that process too.
	reports := a.owners.peers[peer].Reports
	reports.Absent, reports.Serving = nil, nil
	for _, reported := range report.GetAbsent() {
		r := decodeAbsentee(reported, now)
		reports.Absent = append(reports.Absent, r.Member)
		if r.serving {
			reports.Serving = append(reports.Serving, r.Member)
		}
		a.learn(r, now)
	}
	a.owners.peers.SetReports(peer, reports)
}

// Learn adopts the absences that an edge reports: those that it has heard of, and the routers that it has lost itself.
func (a *Absence) Learn(absent []*meshv1.AbsentRouter, now time.Time) {
	for _, reported := range absent {
		a.learn(decodeAbsentee(reported, now), now)
	}
}

// learn adopts a reported absence, unless this router knows better.
func (a *Absence) learn(r *absentee, now time.Time) {
	r.covered = now
	if a.view.Has(a.owners.Self) { // its histories have missed the earlier rounds
		r.covered = r.since
	}
	if a.succeeds(a.owners.Self, r) { // this router has started after its last message, and needs no round
		a.noteExit(r.Member, now)
	}

	known, merged := a.find(r.Member), a.merged()
	alreadyMerged := merged != nil && r.fleet == 0 && r.since.Sub(merged.since) < Lately
	switch {
	case a.isSelf(r):
		a.own.noteMissed(r.since, now)
	case a.connected(r.Member) || a.isSettled(r):
	case r.earlier:
		a.merge(r)
	case known != nil:
		known.closed = false
		known.serving = known.serving || r.serving
	case !alreadyMerged:
		a.add(r)
	}
}
