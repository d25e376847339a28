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
// not even know that it exists. So the edge reports to each router which others are absent, and which are its
// rivals: routers that own topics in a view that lacks it, so that both may accept messages for the same topic.
// docs/decisions/recovery-guarantee.md has the reasons.

// handOnTime is the time in which the remaining routers learn what a lost one knew, or notice its loss themselves.
const handOnTime = failure.Max + 5*time.Second

// absences keeps the absent routers that the edge reports. All methods may be called concurrently. The invariants are:
//   - Only the next report of its sender replaces a report.
//   - A report expires only when another router reports after [handOnTime], so it outlasts a time without routers.
//   - No report is empty.
type absences struct {
	mu      sync.Mutex
	reports map[ring.Member]absenceReport // by their sender, or by the router that the edge has lost itself
	version uint64                        // begins at 1, and rises whenever the edge has lost all routers of a view
}

func newAbsences() *absences { return &absences{reports: map[ring.Member]absenceReport{}, version: 1} }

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

// lostAll adds the owners of a view to which no stream is left. Even closed connections do not prove that they have
// exited, because a firewall closes connections too. None of them is left to inform the next routers.
func (a *absences) lostAll(lost lostRouters, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.add(lost, now)
	a.version++
}

// add lists each lost router as absent in the report that is stored under its own name. If the router returns, its
// next report therefore withdraws the entry. The caller holds mu.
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

// changes returns the absent routers of all reports, unless a stream has already sent this version. sent belongs to
// that stream, and begins at 0. A router can be listed several times.
func (a *absences) changes(sent *uint64, now time.Time) (absent []*meshv1.AbsentRouter) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if *sent == a.version {
		return nil
	}
	*sent = a.version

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

// lostWith returns the owners that the edge has lost with a detached stream, if that was its last one to the routers
// of their view. Otherwise it returns nil.
func (d *gapDetector) lostWith(ended *routerStream) *lostRouters {
	stray := d.fleet.outside[ended.router()] // the edge has not served its group
	if ended.bootstrap || stray {
		return nil
	}

	var owners []member
	for _, m := range ended.view.members {
		stream, p := d.fleet.streams[m.ID], d.processes[m.ID]
		if stream != nil && stream.incarnation == m.Incarnation {
			return nil
		}

		// Routers that stop together can exit before gossip has told them of each other.
		left := p != nil && p.incarnation == m.Incarnation && p.left
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady && !left {
			owners = append(owners, m)
		}
	}

	if len(owners) == 0 {
		return nil
	}
	return &lostRouters{owners, len(ended.view.ring.Members()), ended.site}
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

// rivalsOf returns the rivals of a stream's router. Only a router that owns topics in its own view has any.
func (c *core) rivalsOf(stream *routerStream) (rivals []member) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if _, owns := stream.owner(); !owns {
		return nil
	}
	for _, other := range c.fleet.streams {
		if other.view.ring.Has(stream.id) || c.fleet.outside[other.router()] {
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
