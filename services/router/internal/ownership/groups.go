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

// Standings. Their order matters: those from Unbridged on are faults if they last.
const (
	Whole     Standing = iota // no edge serves another group, except for connected sites
	Neighbour                 // some do, but this group's edges do not list that group: there are two fleets
	Unbridged                 // it would be Divided or Outside, but that group may be a site that the bridge has lost
	Divided                   // both groups have edges that list the other one
	Outside                   // all edges serve another group
)

// Verdict is what [Groups] has concluded. It is immutable.
type Verdict struct {
	Standing   Standing
	Lasted     time.Duration // of the standing
	Own, Other []string      // the sorted ids of the routers in both groups
	Stranded   []string      // the sorted ids of the edges that serve the other group, although they do not list it
	Apart      bool          // both groups have had edges for [GatherTime], which no router that merely starts sees
	Unused     bool          // for [UnusedTime] since its start, this router has had no edge and no peer
}

// Split reports whether operators have to repair something.
func (v *Verdict) Split() bool { return v.Standing >= Unbridged && v.Lasted >= SplitTime }

// Groups finds out from edges whether this router is separate from its fleet. Here, a group is not one of topics: it
// consists of the routers that have met in gossip, so a network partition does not make two.
//
// Routers of different groups do not know of each other, but an edge can list both in its option routers. It serves one
// group, and sends the other addresses probes, which name the routers that it serves. Groups keeps what each edge has
// reported on its stream or in a probe, and derives a [Verdict] from all reports.
// docs/decisions/0028-routers-that-are-alone.md has the reasons.
//
// All methods may be called concurrently. The verdict is replaced under mu, and read without it.
type Groups struct {
	Sites   Sites // nil without a bridge; set it before the first call
	verdict atomic.Pointer[Verdict]

	mu             sync.Mutex                // guards the fields below
	own            []string                  // the routers that gossip lists now
	met            map[ring.Member]time.Time // when it last listed each
	edges          map[string]*edgeReport    // by id
	startedAt      time.Time
	standingSince  time.Time // when the standing began
	apartSince     time.Time // since when both groups have edges; zero if they do not
	neighbourUntil time.Time // until when the other group counts as another fleet
	used           bool      // this router has had an edge of its own or a peer
}

// Sites is what a router learns through the bridge.
type Sites interface {
	// Locate reports whether some routers may belong to another site, and whether that site is connected.
	Locate(routers []ring.Member) (remote, connected bool)
	// Relays reports whether another site receives the messages of this router.
	Relays() bool
}

// edgeReport is what one edge has reported. It is kept while the edge is attached, or for probeLifetime after heardAt.
type edgeReport struct {
	attached    bool                 // it has a stream to this router
	servesOther bool                 // it counted for another group in the last verdict
	adopted     []string             // the routers that it serves, according to its stream
	probe       *meshv1.ProbeRequest // nil if there is no recent one
	heardAt     time.Time            // when it last probed, or was first deterred
	deterredAt  time.Time            // when its bootstrap stream was first rejected
}

// NewGroups returns the state of a router that starts.
func NewGroups(self ring.Member, now time.Time) *Groups {
	g := &Groups{
		own: []string{self.ID}, met: map[ring.Member]time.Time{self: now}, edges: map[string]*edgeReport{},
		startedAt: now, standingSince: now,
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

	g.own = nil
	for _, r := range routers {
		g.own = append(g.own, r.GetId())
		g.met[ringMember(r)] = now
	}
	slices.Sort(g.own)
	maps.DeleteFunc(g.met, func(_ ring.Member, last time.Time) bool { return now.Sub(last) > metLifetime })

	for id, w := range g.edges {
		if now.Sub(w.heardAt) > probeLifetime {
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

	w := g.ensureReport(edge)
	w.attached = true
	w.adopted = routers
	w.probe = &meshv1.ProbeRequest{Reaches: w.probe.GetReaches()} // the rest was about an earlier view
	g.judge(now)
}

// Detached records that the stream of an edge has ended.
func (g *Groups) Detached(edge string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ensureReport(edge).attached = false
}

// Probed records a probe, and reports whether its edge serves another group.
func (g *Groups) Probed(probe *meshv1.ProbeRequest, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	w := g.ensureReport(probe.GetEdge())
	w.probe = probe
	w.heardAt = now
	g.judge(now)
	return w.servesOther
}

// Deters records that an edge opens a bootstrap stream, with which it asks for a view, and reports whether to reject
// it. An edge stays with the first router that responds, so a router whose standing is [Outside] gives the fleet a head
// start of [GatherTime]. An edge that finds nothing else gets in after that.
func (g *Groups) Deters(edge string, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	v := g.Verdict()
	outside := v.Standing == Outside && v.Lasted >= GatherTime
	larger := len(v.Own) > len(v.Other)
	if !outside || larger {
		return false
	}

	w := g.ensureReport(edge)
	if now.Sub(w.deterredAt) > probeLifetime {
		w.deterredAt = now
		w.heardAt = now
	}
	if now.Sub(w.deterredAt) < GatherTime {
		return true
	}

	w.probe = nil // the routers that it named have not responded either
	g.judge(now)
	return false
}

func (g *Groups) ensureReport(edge string) *edgeReport {
	if g.edges[edge] == nil {
		g.edges[edge] = &edgeReport{}
	}
	return g.edges[edge]
}

// otherGroup returns the routers that an edge serves, unless this router has met one of them.
// The stream of an edge names them without their incarnations.
func (g *Groups) otherGroup(w *edgeReport) (routers []ring.Member) {
	if w.attached {
		for _, id := range w.adopted {
			routers = append(routers, ring.Member{ID: id})
		}
	} else {
		for _, r := range w.probe.GetServes() {
			routers = append(routers, ringMember(r))
		}
	}

	for r := range g.met {
		if slices.Contains(routers, r) || slices.Contains(routers, ring.Member{ID: r.ID}) {
			return nil
		}
	}
	return routers
}

// judge derives a new verdict from the reports of the edges. The caller holds mu.
func (g *Groups) judge(now time.Time) {
	v := &Verdict{Own: g.own}

	// An edge counts for this group or for another one. One that serves a connected site counts for neither, because
	// the bridge delivers to it.
	var reaches []string // what the edges of this group list
	hasOwnEdge, sameSite := false, false
	for id, w := range g.edges {
		routers := g.otherGroup(w)
		var remote, connected bool
		if len(routers) > 0 && g.Sites != nil {
			remote, connected = g.Sites.Locate(routers)
		}

		w.servesOther = len(routers) > 0 && !connected
		if w.servesOther {
			sameSite = sameSite || !remote
			if w.probe.GetStranded() {
				v.Stranded = append(v.Stranded, id)
			}
			for _, r := range routers {
				v.Other = append(v.Other, r.ID)
			}
		} else if w.attached && len(routers) == 0 {
			hasOwnEdge = true
			reaches = append(reaches, w.probe.GetReaches()...)
		}
	}
	v.Other = slices.Compact(slices.Sorted(slices.Values(v.Other)))
	slices.Sort(v.Stranded)

	// If the edges of each group list the other one, both are meant to be one fleet.
	mutual := slices.ContainsFunc(reaches, func(id string) bool { return slices.Contains(v.Other, id) })
	ownFleet := hasOwnEdge || now.Before(g.neighbourUntil)
	switch {
	case len(v.Other) == 0: // the standing is Whole
	case !mutual && ownFleet:
		v.Standing = Neighbour
	case !sameSite:
		v.Standing = Unbridged
	case mutual:
		v.Standing = Divided
	default:
		v.Standing = Outside
	}

	if v.Standing != g.Verdict().Standing {
		g.standingSince = now
	}
	v.Lasted = now.Sub(g.standingSince)

	if !hasOwnEdge || len(v.Other) == 0 {
		g.apartSince = time.Time{}
	} else if g.apartSince.IsZero() {
		g.apartSince = now
	}
	v.Apart = !g.apartSince.IsZero() && now.Sub(g.apartSince) >= GatherTime

	// A separate fleet must not count as outside merely because its own edges are restarting.
	if mutual {
		g.neighbourUntil = time.Time{}
	} else if hasOwnEdge && v.Standing == Neighbour && v.Lasted >= GatherTime { // a new edge can err for a moment
		g.neighbourUntil = now.Add(neighbourTime)
	}

	g.used = g.used || hasOwnEdge || len(g.own) > 1
	if !g.used && now.Sub(g.startedAt) >= UnusedTime {
		v.Unused = g.Sites == nil || !g.Sites.Relays()
	}

	g.verdict.Store(v)
}

func ringMember(r *meshv1.Member) ring.Member {
	return ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()}
}
