package ownership

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// SplitTime is how long a split lasts before it is reported. Routers that start together can need one more
	// search for seeds to find each other.
	SplitTime = 6 * time.Second
	// UnusedTime is the time that a fleet's first router has for meeting an edge or another router.
	UnusedTime = 10 * time.Second

	probeLifetime = 10 * time.Second // outlasts the restart of an edge
	neighbourTime = time.Minute      // for which another fleet may lack its own edges
	metLifetime   = 24 * time.Hour   // for which a router that gossip has dropped still belongs to this group
)

// Standing is the relation between the group of this router and the edges that know it.
type Standing int

// Standings.
const (
	Whole     Standing = iota // no edge serves another group
	Neighbour                 // some do, but its own edges do not list that group, so these are two fleets
	Divided                   // both groups have edges that list the other one
	Outside                   // all edges serve another group
)

// Verdict is what [Groups] has concluded. It is immutable.
type Verdict struct {
	Standing   Standing
	Lasted     time.Duration // of the standing
	Own, Other []string      // the sorted ids of the routers in both groups
	Invites    bool          // see [meshv1.ProbeResponse.Attach]
	Unused     bool          // for [UnusedTime] since its start, this router has had no edge and no peer
}

// Split reports whether operators have to repair something.
func (v *Verdict) Split() bool { return v.Standing >= Divided && v.Lasted >= SplitTime }

// Groups finds out from edges whether this router is separate from its fleet. A group consists of the routers that
// have met in gossip, so a network partition does not make two. All methods may be called concurrently.
type Groups struct {
	verdict atomic.Pointer[Verdict]

	mu      sync.Mutex                // guards the fields below
	own     []string                  // the routers that gossip lists now
	met     map[ring.Member]time.Time // when it last listed each
	edges   map[string]*witness       // by id
	started time.Time
	since   time.Time // when the standing began
	used    bool
	late    bool // this group was outside before it got edges, so it must not draw further ones away
}

// witness is what one edge has said.
type witness struct {
	attached bool
	adopted  []string             // the routers that it serves, according to its stream
	probe    *meshv1.ProbeRequest // nil if there is no recent one
	heard    time.Time            // when it last probed, or was first deterred
	deterred time.Time            // when its bootstrap stream was first rejected
	foreign  time.Time            // until when it counts as an edge of another fleet
}

// NewGroups returns the state of a router that starts.
func NewGroups(self ring.Member, now time.Time) *Groups {
	g := &Groups{
		own: []string{self.ID}, met: map[ring.Member]time.Time{self: now}, edges: map[string]*witness{},
		started: now, since: now,
	}
	g.verdict.Store(&Verdict{})
	return g
}

// Verdict returns the latest conclusion, without a lock.
func (g *Groups) Verdict() *Verdict { return g.verdict.Load() }

// Update takes the routers that gossip lists, and lets the time pass.
func (g *Groups) Update(routers []*meshv1.Member, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.own = idsOf(routers)
	for _, r := range routers {
		g.met[process(r)] = now
	}
	maps.DeleteFunc(g.met, func(_ ring.Member, last time.Time) bool { return now.Sub(last) > metLifetime })
	for id, w := range g.edges {
		if now.Sub(w.heard) > probeLifetime {
			w.probe = nil
			if !w.attached {
				delete(g.edges, id)
			}
		}
	}
	g.judge(now)
}

// Adopted records the ready routers in the view that an attached edge has adopted.
func (g *Groups) Adopted(edge string, routers []string, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.witness(edge)
	w.attached, w.adopted = true, routers
	w.probe = nil // it was about an earlier view
	g.judge(now)
}

// Detached records that the stream of an edge has ended.
func (g *Groups) Detached(edge string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.witness(edge).attached = false
}

// Probed records a probe, and reports whether its edge serves another group.
func (g *Groups) Probed(probe *meshv1.ProbeRequest, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.witness(probe.GetEdge())
	w.probe, w.heard = probe, now
	g.judge(now)
	return len(g.otherGroup(w)) > 0
}

// Deters reports whether to reject the bootstrap stream of an edge. An edge stays with the first router that responds,
// so one that is outside gives the fleet a head start. An edge that finds nothing else gets in after that.
func (g *Groups) Deters(edge string, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.Verdict()
	// Edges before 0.9.0 send no probes, so only their streams keep this router informed.
	probed := slices.ContainsFunc(slices.Collect(maps.Values(g.edges)), func(w *witness) bool { return w.probe != nil })
	if v.Standing != Outside || v.Lasted < GatherTime || len(v.Own) > len(v.Other) || !probed {
		return false
	}
	w := g.witness(edge)
	if now.Sub(w.deterred) > probeLifetime {
		w.deterred, w.heard = now, now
	}
	if now.Sub(w.deterred) < GatherTime {
		return true
	}
	w.probe = nil // the routers that it named have not responded either
	g.judge(now)
	return false
}

func (g *Groups) witness(edge string) *witness {
	if g.edges[edge] == nil {
		g.edges[edge] = &witness{}
	}
	return g.edges[edge]
}

// otherGroup returns the routers that an edge serves, unless this router has met one of them.
func (g *Groups) otherGroup(w *witness) []string {
	if w.attached {
		for r := range g.met {
			if slices.Contains(w.adopted, r.ID) {
				return nil
			}
		}
		return w.adopted
	}
	if slices.ContainsFunc(w.probe.GetServes(), func(r *meshv1.Member) bool { return !g.met[process(r)].IsZero() }) {
		return nil
	}
	return idsOf(w.probe.GetServes())
}

// judge replaces the verdict.
func (g *Groups) judge(now time.Time) {
	ours, theirs, other := g.sides()
	listing := 0 // our edges that list the other group
	for _, w := range ours {
		if slices.ContainsFunc(w.probe.GetReaches(), func(id string) bool { return slices.Contains(other, id) }) {
			listing++
		}
	}
	v := &Verdict{Own: g.own, Other: other}
	switch {
	case len(theirs) == 0:
		g.late = false
	case listing > 0:
		gathered := now.Sub(g.started) >= GatherTime // until then, an edge with a shorter list may still attach
		v.Standing, v.Invites = Divided, gathered && listing == len(ours) && !g.late
	case len(ours) == 0 && slices.ContainsFunc(theirs, func(w *witness) bool { return now.After(w.foreign) }):
		v.Standing = Outside
	default:
		v.Standing = Neighbour
	}
	if v.Standing != g.Verdict().Standing {
		g.since = now
	}
	v.Lasted = now.Sub(g.since)
	g.remember(v, len(ours) > 0, theirs, now)
	v.Unused = !g.used && now.Sub(g.started) >= UnusedTime
	g.verdict.Store(v)
}

// sides returns the edges that serve this group, those that serve other routers, and the ids of these routers.
func (g *Groups) sides() (ours, theirs []*witness, other []string) {
	for _, w := range g.edges {
		if routers := g.otherGroup(w); len(routers) > 0 {
			theirs, other = append(theirs, w), append(other, routers...)
		} else if w.attached {
			ours = append(ours, w)
		}
	}
	slices.Sort(other)
	return ours, theirs, slices.Compact(other)
}

// remember keeps what later verdicts need to know about this one.
func (g *Groups) remember(v *Verdict, served bool, theirs []*witness, now time.Time) {
	g.used = g.used || served || len(g.own) > 1
	g.late = g.late || v.Standing == Outside && v.Split()
	for _, w := range theirs {
		switch {
		case v.Standing == Divided:
			w.foreign = time.Time{}
		case served && v.Lasted >= GatherTime: // an edge that starts can adopt the wrong view for a moment
			w.foreign = now.Add(neighbourTime)
		}
	}
}

func process(r *meshv1.Member) ring.Member {
	return ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()}
}

func idsOf(routers []*meshv1.Member) (ids []string) {
	for _, r := range routers {
		ids = append(ids, r.GetId())
	}
	slices.Sort(ids)
	return ids
}
