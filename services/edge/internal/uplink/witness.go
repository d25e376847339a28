package uplink

import (
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// A router that cannot reach another does not know whether that one still acknowledges messages, and a new router does
// not even know that it exists. The edge is their witness. docs/decisions/recovery-guarantee.md has the reasons.

// handOnTime is the time in which the remaining routers learn what a lost one knew, or notice its loss themselves.
const handOnTime = failure.Max + 5*time.Second

// absences keeps the absent routers that each router has last reported, until another router has outlived it.
type absences struct {
	mu      sync.Mutex
	reports map[ring.Member]absenceReport // by their sender, or by the router that the edge has lost itself
	losses  uint64                        // how often the edge has lost all routers of a view
}

type absenceReport struct {
	at     time.Time
	absent []*meshv1.AbsentRouter
}

// reported replaces the report of a router, and returns its previous one.
func (a *absences) reported(router ring.Member, absent []*meshv1.AbsentRouter, now time.Time) []*meshv1.AbsentRouter {
	a.mu.Lock()
	defer a.mu.Unlock()

	before := a.reports[router].absent
	maps.DeleteFunc(a.reports, func(sender ring.Member, r absenceReport) bool {
		return sender == router || now.Sub(r.at) > handOnTime
	})
	if len(absent) > 0 {
		a.reports[router] = absenceReport{now, absent}
	}
	return before
}

// lostRouters are owners that the edge has lost, and whose absence no router may be left to notice.
type lostRouters struct {
	routers []member
	fleet   int // the number of owners in their view
	site    string
}

// fellSilent adds an owner whose stream has timed out.
func (a *absences) fellSilent(stream *routerStream, now time.Time) {
	self, owns := stream.owner()
	if !owns {
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.add(lostRouters{[]member{self}, len(stream.view.ring.Members()), stream.site}, now)
}

// lostAll adds the owners of a view to which no stream is left. They may have closed their connections, but so does a
// firewall, and none of them can tell the next routers which it was.
func (a *absences) lostAll(lost lostRouters, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.add(lost, now)
	a.losses++
}

// add appends each router to its own report, so that its next report withdraws the entry. The caller holds mu.
func (a *absences) add(lost lostRouters, now time.Time) {
	for _, m := range lost.routers {
		router := ring.Member{ID: m.ID, Incarnation: m.Incarnation}
		absent := a.reports[router].aged(now)
		if !slices.Contains(processesOf(absent), router) {
			absent = append(absent, &meshv1.AbsentRouter{
				Id: m.ID, Incarnation: m.Incarnation, Address: m.Address, Fleet: int64(lost.fleet), Site: lost.site,
			})
		}
		a.reports[router] = absenceReport{now, absent}
	}
}

// changes returns a function for the messages of one stream. It returns all absent routers at its first call, and again
// after each call of lostAll.
func (a *absences) changes() func() []*meshv1.AbsentRouter {
	var sent uint64
	first := true
	return func() []*meshv1.AbsentRouter {
		a.mu.Lock()
		losses := a.losses
		a.mu.Unlock()

		if !first && losses == sent {
			return nil
		}
		first, sent = false, losses
		return a.all(time.Now())
	}
}

// all returns the absent routers of all reports. A router can be listed several times.
func (a *absences) all(now time.Time) (absent []*meshv1.AbsentRouter) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, r := range a.reports {
		absent = append(absent, r.aged(now)...)
	}
	return absent
}

func (r absenceReport) aged(now time.Time) (absent []*meshv1.AbsentRouter) {
	for _, router := range r.absent {
		router = proto.CloneOf(router)
		router.Age = durationpb.New(router.GetAge().AsDuration() + now.Sub(r.at))
		absent = append(absent, router)
	}
	return absent
}

// noteIfLastOfItsView handles a stream that was just detached. The caller holds mu.
func (c *core) noteIfLastOfItsView(ended *routerStream, fx *effects) {
	if ended.left || stateOf(ended.view.members, ended.id, ended.incarnation) == cluster.StateLeaving {
		ended.inbox.left = true
	}

	stray := c.outside[ring.Member{ID: ended.id, Incarnation: ended.incarnation}] // the edge has not served its group
	if ended.bootstrap || stray {
		return
	}

	var owners []member
	for _, m := range ended.view.members {
		stream, in := c.streams[m.ID], c.inboxes[m.ID]
		if stream != nil && stream.incarnation == m.Incarnation {
			return
		}

		// Routers that stop together can exit before gossip has told them of each other.
		left := in != nil && in.incarnation == m.Incarnation && in.left
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady && !left {
			owners = append(owners, m)
		}
	}

	if len(owners) > 0 {
		fx.lostAll = &lostRouters{owners, len(ended.view.ring.Members()), ended.site}
	}
}

// owner returns the router of a regular stream, if it owns topics in its own last view.
func (s *routerStream) owner() (self member, owns bool) {
	if s.bootstrap || s.view == nil || !s.view.ring.Has(s.id) {
		return self, false
	}

	for _, m := range s.view.members {
		if m.Role == cluster.RoleRouter && m.ID == s.id && m.Incarnation == s.incarnation {
			return m, true
		}
	}
	return self, false
}

// rivalsOf returns the routers that own topics in a view without the router of a stream, although that owns some too.
func (c *core) rivalsOf(stream *routerStream) (rivals []member) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if _, owns := stream.owner(); !owns {
		return nil
	}
	for id, other := range c.streams {
		if other.view.ring.Has(stream.id) || c.outside[ring.Member{ID: id, Incarnation: other.incarnation}] {
			continue
		}
		if rival, owns := other.owner(); owns {
			rivals = append(rivals, rival)
		}
	}
	return rivals
}

// lastingRivals returns a function for the heartbeats of a stream. It lists the rivals that the previous heartbeat has
// found too, because views differ for a moment after every change.
func (c *core) lastingRivals(stream *routerStream) func() []*meshv1.Member {
	var before []member
	return func() (lasting []*meshv1.Member) {
		current := c.rivalsOf(stream)
		for _, m := range current {
			if slices.ContainsFunc(before, func(b member) bool { return b.ID == m.ID }) {
				lasting = append(lasting, &meshv1.Member{Id: m.ID, Incarnation: m.Incarnation, Address: m.Address})
			}
		}
		before = current
		return lasting
	}
}
