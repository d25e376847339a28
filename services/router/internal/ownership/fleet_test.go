package ownership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// tick is the time between two updates of a fleet.
const tick = 500 * time.Millisecond

// fleet runs the parts of this package for several routers. All that are on the same side of the network have the
// same gossip, and their messages arrive at once.
type fleet struct {
	now     time.Time
	routers []*router
	started uint64
}

type router struct {
	*meshv1.Member

	members *Members
	owners  *Owners
	absence *Absence
	standby *Standby

	cutOff bool // it reaches only the other routers that are cut off
	reach  Reach
	ends   []int // the seconds at which its epochs have ended
}

// wire passes the reports of one router to another.
type wire struct {
	publish.Link

	fleet    *fleet
	from, to *router
}

func (w *wire) Control(m *meshv1.PeerRequest) {
	if absence := m.GetAbsence(); absence != nil {
		w.to.absence.Reported(w.from.GetId(), absence, w.fleet.now)
	}
	if reach := m.GetStoreReach(); reach != nil {
		w.to.standby.Reported(w.from.GetId(), reach)
	}
}

// newFleet returns ready routers with ids such as "a b c".
func newFleet(ids string) *fleet {
	f := &fleet{now: start}
	for id := range strings.FieldsSeq(ids) {
		f.start(id)
	}
	return f
}

func (f *fleet) get(id string) *router {
	for _, r := range f.routers {
		if r.GetId() == id {
			return r
		}
	}
	return nil
}

// start lets a router join, and become ready.
func (f *fleet) start(id string) *router {
	r := f.join(id)
	f.become(r, meshv1.State_STATE_READY)
	return r
}

func (f *fleet) join(id string) *router {
	return f.joinAt(id, fmt.Sprintf("10.0.0.1:%d", f.started+1))
}

func (f *fleet) joinAt(id, address string) *router {
	f.started++
	peers := publish.Peers{}
	r := &router{members: NewMembers(id, peers), owners: NewOwners(id, peers)}
	r.Member = &meshv1.Member{Id: id, Incarnation: f.started, Role: meshv1.Role_ROLE_ROUTER, Address: address}
	r.absence, r.standby = NewAbsence(r.members, r.owners), NewStandby(r.members, r.owners)
	r.members.Now = func() time.Time { return f.now }
	f.routers = append(f.routers, r)
	f.become(r, meshv1.State_STATE_JOINING)
	f.connect(r)
	return r
}

// connect opens both streams between a router and each other one on its side.
func (f *fleet) connect(r *router) {
	for _, other := range f.routers {
		if other == r || other.cutOff != r.cutOff {
			continue
		}

		pairs := [][2]*router{{r, other}, {other, r}}
		for _, p := range pairs {
			p[0].owners.peers[p[1].GetId()] = publish.Peer{
				Link: &wire{fleet: f, from: p[0], to: p[1]}, Edges: publish.Edges{},
				Hello: &meshv1.Hello{Incarnation: p[1].GetIncarnation()},
			}
		}
		for _, p := range pairs {
			p[0].absence.LinkUp(p[1].GetId(), f.now)
		}
		other.standby.LinkUp(r.GetId())
	}
	f.update()
}

// move puts a router on one side of the network. Its links time out.
func (f *fleet) move(r *router, cutOff bool) {
	r.cutOff = cutOff
	for _, other := range f.routers {
		if other.cutOff != cutOff && other.GetId() != r.GetId() {
			delete(r.owners.peers, other.GetId())
			delete(other.owners.peers, r.GetId())
		}
	}
	f.gossip()
	f.connect(r)
}

func (f *fleet) become(r *router, state meshv1.State) {
	r.Member = proto.CloneOf(r.Member)
	r.State = state
	f.gossip()
}

// stop lets a router leave as planned.
func (f *fleet) stop(id string) {
	f.become(f.get(id), meshv1.State_STATE_LEAVING)
	f.crash(id)
}

func (f *fleet) crash(id string) {
	crashed := f.get(id)
	f.routers = slices.DeleteFunc(f.routers, func(r *router) bool { return r == crashed })
	for _, r := range f.routers {
		if r.cutOff == crashed.cutOff {
			r.absence.LinkClosed(id)
			delete(r.owners.peers, id)
		}
	}
	f.gossip()
}

func (f *fleet) loseEdge() {
	for _, r := range f.routers {
		r.absence.EdgeLost(f.now)
	}
}

func (f *fleet) gossip() {
	for _, r := range f.routers {
		var side []*meshv1.Member
		for _, other := range f.routers {
			if other.cutOff == r.cutOff {
				side = append(side, other.Member)
			}
		}
		r.members.Set(side)
	}
	f.update()
}

func (f *fleet) update() {
	for _, r := range f.routers {
		if next, changed := r.members.Update(); changed && next.Hash() != r.owners.Ring.Hash() {
			r.owners.Adopt(next, f.now)
		}
		if r.absence.Update(f.now) == DoubtAll && !r.cutOff && r.owners.Ring.Has(r.GetId()) {
			r.ends = append(r.ends, f.second())
		}
		r.standby.Update(r.reach, nil, f.now)
	}
}

func (f *fleet) second() int { return int(f.now.Sub(start) / time.Second) }

// runUntil advances the time to a second. Routers that stand by become joining, as in their life cycle.
func (f *fleet) runUntil(second int) {
	for f.second() < second {
		f.now = f.now.Add(tick)
		f.update()
		for _, r := range f.routers {
			want := meshv1.State_STATE_READY
			if r.standby.Active() {
				want = meshv1.State_STATE_JOINING
			}
			if r.GetState() != want {
				f.become(r, want)
			}
		}
	}
}

// view returns the ids of the ready routers, such as "a b".
func (f *fleet) view() string {
	var ids []string
	for _, m := range f.routers[0].owners.Ring.Members() {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, " ")
}
