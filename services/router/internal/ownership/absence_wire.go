package ownership

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// The messages leave out the id for the earlier routers, and the incarnation for a confirmation. Only this file knows
// that, and translates between them and the types of this package.

// maxAge bounds a reported age, so that the schedule cannot overflow.
const maxAge = 10 * 365 * 24 * time.Hour

func (r *absentee) encode(now time.Time) *meshv1.AbsentRouter {
	return &meshv1.AbsentRouter{
		Id: r.ID, Incarnation: r.Incarnation, Address: r.address, Age: durationpb.New(now.Sub(r.since)),
		Fleet: int64(r.fleet), Serving: r.serving,
	}
}

func decodeAbsentee(m *meshv1.AbsentRouter, now time.Time) *absentee {
	since := ago(m.GetAge(), now)
	return &absentee{
		Member: ring.Member{ID: m.GetId(), Incarnation: m.GetIncarnation()}, earlier: m.GetId() == "",
		address: m.GetAddress(), fleet: int(m.GetFleet()), serving: m.GetServing(), since: since, lostAt: since,
	}
}

func (e exit) encode(now time.Time) *meshv1.EndedRouter {
	return &meshv1.EndedRouter{Id: e.process.ID, Incarnation: e.process.Incarnation, Age: durationpb.New(now.Sub(e.at))}
}

func (c confirmation) encode(now time.Time) *meshv1.EndedRouter {
	return &meshv1.EndedRouter{Id: c.subject.id, Age: durationpb.New(now.Sub(c.at))}
}

func decodeEndings(ended []*meshv1.EndedRouter, now time.Time) (exits []exit, confirmations []confirmation) {
	for _, m := range ended {
		id, at := m.GetId(), ago(m.GetAge(), now)
		if m.GetIncarnation() == 0 {
			confirmations = append(confirmations, confirmation{subject{id: id, earlier: id == ""}, at})
		} else {
			exits = append(exits, exit{process: ring.Member{ID: id, Incarnation: m.GetIncarnation()}, at: at})
		}
	}
	return exits, confirmations
}

func ago(age *durationpb.Duration, now time.Time) time.Time {
	return now.Add(-min(max(age.AsDuration(), 0), maxAge))
}
