package balance

import (
	"fmt"
	"time"
)

// leastGain is the share of the moves that must bring the fleet closer to its targets. Round robin
// achieves at least [unweightedExcess] wherever the planner moves connections for it.
const leastGain = unweightedExcess / 2

// progress notices moves that change nothing, as behind a load balancer that selects the edge by
// the address of the client. It judges them in rounds. A round has as many moves as were needed at
// its start, so the moves that are still needed shrink with each round, or they stop.
type progress struct {
	situation string    // the edges and overrides to which the fields below apply
	active    time.Time // when a run last existed; a run that follows at once continues the round
	round     round
	stalled   string // why no run may start; empty if one may
}

// round counts the moves since the last judgement.
type round struct {
	needed   int // moves at its start
	moved    int
	returned int             // connections that have opened at the sources
	sources  map[string]bool // ids of the edges that have moved connections; nil before the round
}

// judgeMoves updates the progress, after the moves of this step are planned.
func (p *Planner) judgeMoves(f *fleet, overrides uint64) {
	g := &p.progress
	needed := movesOf(f.nodes) + f.away()
	situation := fmt.Sprint(p.members.edges, overrides)

	if p.run != nil {
		g.active = f.at
	}
	idle := f.at.Sub(g.active) > p.settings.ReconnectWait
	expired := idle && (g.stalled == "" || needed == 0)
	if situation != g.situation || expired {
		*g = progress{situation: situation, active: g.active}
	}

	if g.round.sources == nil {
		g.round = round{needed: needed, sources: map[string]bool{}}
		return
	}

	r := &g.round
	r.add(p.flow.ticks[len(p.flow.ticks)-1])
	settled := r.moved - f.away()
	if g.stalled != "" || settled < max(r.needed, evidence) {
		return
	}

	// Clients that come and go can hide a gain, but then the moved ones do not return to their edges.
	gainedLittle := float64(r.needed-needed) < leastGain*float64(settled)
	cameBack := float64(r.returned) >= backShare*float64(settled)
	useless := gainedLittle && cameBack
	if useless && (needed > p.moveThreshold(f) || f.emptying()) {
		g.stalled = fmt.Sprintf("moved clients return to the same edges: %d moves changed nothing", settled)
		p.requested = false
	}

	g.round = round{}
}

func (r *round) add(t tick) {
	for id, n := range t.moved {
		r.moved += n
		r.sources[id] = true
	}
	for id := range r.sources {
		r.returned += t.opened[id]
	}
}

// stalled reports whether a run is needed, but would have no effect.
func (p *Planner) stalled(f *fleet) bool { return p.progress.stalled != "" && p.needed(f) }
