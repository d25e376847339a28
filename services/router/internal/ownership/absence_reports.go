package ownership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/previous"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// maxAge bounds a reported age, so that the schedule cannot overflow.
const maxAge = 10 * 365 * 24 * time.Hour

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
			Member: r.Member, address: r.address, fleet: r.fleet, since: r.since, serving: r.serving,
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
		rounds.Absent = append(rounds.Absent, &meshv1.AbsentRouter{
			Id: r.ID, Incarnation: r.Incarnation, Address: r.address, Age: durationpb.New(now.Sub(r.since)),
			Fleet: int64(r.fleet), Serving: r.serving,
		})
	}
	return rounds
}

func (a *Absence) report(now time.Time) *meshv1.PeerRequest {
	report := &meshv1.Absence{Absent: a.Rounds(now).GetAbsent()}
	for _, e := range a.ended {
		report.Ended = append(report.Ended, &meshv1.EndedRouter{
			Id: e.ID, Incarnation: e.Incarnation, Age: durationpb.New(now.Sub(e.at)),
		})
	}

	previous.Absence(report)
	return &meshv1.PeerRequest{Absence: report}
}

// LinkUp sends a report to a peer. A new router would otherwise never end the epochs that it takes over, and one that
// was cut off would not learn which routers have ended meanwhile.
func (a *Absence) LinkUp(id string, now time.Time) {
	if len(a.absent) > 0 || len(a.ended) > 0 {
		a.owners.peers.Send(id, a.report(now))
	}
}

// Reported adopts the report of a peer.
func (a *Absence) Reported(peer string, report *meshv1.Absence, now time.Time) {
	for _, e := range report.GetEnded() {
		a.learnEnding(ending{ring.Member{ID: e.GetId(), Incarnation: e.GetIncarnation()}, ago(e.GetAge(), now)})
	}

	// An absence that only the peer has begins here when this router loses that process too.
	reports := a.owners.peers[peer].Reports
	reports.Absent, reports.Serving = nil, nil
	for _, r := range report.GetAbsent() {
		process := ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()}
		reports.Absent = append(reports.Absent, process)
		if r.GetServing() {
			reports.Serving = append(reports.Serving, process)
		}
	}
	a.owners.peers.SetReports(peer, reports)

	// A peer of 0.14.0 does not say which process it means, so a router that has seen the loss itself knows better.
	absent := report.GetAbsent()
	if len(absent) == 0 && a.members.Self() != StateReady {
		for _, id := range report.GetRouters() {
			absent = append(absent, &meshv1.AbsentRouter{
				Id: id, Age: report.GetAge(), Fleet: report.GetFleet(), Serving: true,
			})
		}
	}
	a.Learn(absent, now)
}

// Learn adopts the absences that a peer or an edge reports, unless this router knows better.
func (a *Absence) Learn(absent []*meshv1.AbsentRouter, now time.Time) {
	for _, reported := range absent {
		since := ago(reported.GetAge(), now)
		r := &absentee{
			Member:  ring.Member{ID: reported.GetId(), Incarnation: reported.GetIncarnation()},
			address: reported.GetAddress(), fleet: int(reported.GetFleet()), serving: reported.GetServing(),
			since: since, lostAt: since, covered: now,
		}
		if a.view.Has(a.owners.Self) { // its histories have missed the earlier rounds
			r.covered = since
		}

		known, merged := a.find(r.Member), a.merged()
		alreadyMerged := merged != nil && r.fleet == 0 && since.Sub(merged.since) < Lately
		switch {
		case a.isSelf(r):
			a.own.noteMissed(since, now)
		case a.connected(r.Member) || a.hasEnded(r):
		case r.ID == "":
			a.merge(r)
		case known != nil:
			known.closed = false
			known.serving = known.serving || r.serving
		case !alreadyMerged:
			a.add(r)
		}
	}
}

func ago(age *durationpb.Duration, now time.Time) time.Time {
	return now.Add(-min(max(age.AsDuration(), 0), maxAge))
}
