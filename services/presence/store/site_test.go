package store_test

import (
	"slices"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

// site is the instance of one site. It sends its presences to the others in order.
type site struct {
	*world

	name   string
	others []*site
	queue  []*meshv1.SitePresences
	open   []string
}

// newSites returns connected sites with one edge each.
func newSites(t *testing.T, names ...string) (sites []*site, edges []*edge) {
	t.Helper()
	for _, name := range names {
		w, e := newWorld(t, 1)
		s := &site{world: w, name: name}
		w.Connect(s)
		sites, edges = append(sites, s), append(edges, e[0])
	}
	for _, s := range sites {
		s.others = slices.DeleteFunc(slices.Clone(sites), func(o *site) bool { return o == s || o.name == s.name })
	}
	return sites, edges
}

// These methods implement [store.Sites].
func (s *site) Send(p *meshv1.SitePresences) { s.queue = append(s.queue, p) }
func (s *site) Close(topic string) {
	s.open = slices.DeleteFunc(s.open, func(o string) bool { return o == topic })
}
func (s *site) Open(topic string) {
	s.open = append(s.open, topic)
	s.Send(&meshv1.SitePresences{Topic: topic, Requested: true})
}

// writer is the name of the instance.
func (s *site) writer() string { return s.name + " p" }

// exchange delivers all messages.
func exchange(sites ...*site) {
	for again := true; again; {
		again = false
		for _, s := range sites {
			queue := s.queue
			s.queue = nil
			again = again || len(queue) > 0
			for _, p := range queue {
				for _, o := range s.others {
					o.FromSite(s.name, s.writer(), p, o.now)
				}
			}
		}
	}
}

func TestListsCoverAllSites(t *testing.T) {
	sites, e := newSites(t, "eu", "us", "asia")
	eu, us := e[0], e[1]
	eu.reports(watch(1, "e1:eva"))
	exchange(sites...)
	us.reports(watch(1, "u1:uma"))
	us.receives("state")
	exchange(sites...)
	us.receives("+e1:eva")
	eu.receives("state", "+u1:uma")

	us.reports(&meshv1.TrackChange{Gone: []string{"u1"}, Put: put("u2:uma").GetPut()})
	eu.reports(put("e2:eli"))
	exchange(sites...)
	eu.receives("+u2:uma -u1")
	us.receives("+e2:eli")

	us.reports(&meshv1.TrackChange{Unwatch: true})
	exchange(sites...)
	eu.receives("-u2")
	if s := sites[1].Stats(); s.Topics != 0 || s.Presences != 0 || len(sites[1].open) != 0 {
		t.Errorf("site us still has %+v, and %v", s, sites[1].open)
	}
	if s := sites[2].Stats(); s.Topics != 0 || s.Presences != 0 {
		t.Errorf("site asia has no clients, but %+v", s)
	}
}

func TestListOfAllSitesReturnsAtItsLimit(t *testing.T) {
	sites, e := newSites(t, "eu", "us")
	eu, us := e[0], e[1]
	eu.reports(&meshv1.TrackChange{Watch: 1, MaxListed: 2, Put: put("e1:eva").GetPut()})
	us.reports(&meshv1.TrackChange{Watch: 1, MaxListed: 2, Put: put("u1:uma").GetPut()})
	exchange(sites...)
	eu.received = nil

	us.reports(put("u2:udo"))
	exchange(sites...)
	eu.receives("#2")

	us.reports(&meshv1.TrackChange{Gone: []string{"u1"}})
	exchange(sites...)
	sites[0].pass(store.RelistDelay - store.TickInterval)
	eu.receives("#1")

	sites[0].pass(store.TickInterval)
	eu.receives("state +u2:udo")
	if sites[0].Waits() {
		t.Error("the store still needs ticks")
	}
}

// A client that moves to another site is online all the time.
func TestClientMovesToAnotherSite(t *testing.T) {
	sites, e := newSites(t, "eu", "us")
	e[0].reports(watch(1))
	e[1].reports(watch(1, "u1:uma"))
	exchange(sites...)
	e[0].received = nil
	e[1].reports(&meshv1.TrackChange{Moving: []string{"u1"}})
	exchange(sites...)
	e[0].receives()
	e[0].reports(put("e1:uma"))
	exchange(sites...)
	e[1].receives("state", "+e1:uma(u1) -u1")
	e[0].receives("-u1")
}

// When another instance of a site becomes the owner of a topic, other sites see no change,
// except for the users that left in the meantime.
func TestOwnerChangesInAnotherSite(t *testing.T) {
	sites, e := newSites(t, "eu", "us", "us")
	eu, old, next := sites[0], sites[1], sites[2]
	e[0].reports(watch(1))
	e[1].reports(watch(1, "u1:uma", "u2:udo"))
	exchange(eu, old)
	e[0].receives("state", "+u1:uma +u2:udo")

	e[1].reports(&meshv1.TrackChange{Release: true})
	for _, p := range old.queue {
		if !p.GetReleased() {
			t.Errorf("sent %v", p)
		}
	}
	eu.Doubt("room", old.writer(), "doubtful")
	e[2].reports(watch(1, "u1:uma"))
	for _, p := range next.queue {
		eu.FromSite("us", "us p2", p, eu.now)
	}
	e[0].receives("-u2")
	eu.RemoveWriter("doubtful", eu.now)
	eu.RemoveWriter(old.writer(), eu.now)
	e[0].receives()
	eu.RemoveWriter("us p2", eu.now) // the site is cut off
	e[0].receives("-u1")
}
