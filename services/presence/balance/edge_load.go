package balance

import (
	"fmt"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// pressure lowers the share of edges that need too much CPU or memory, and raises it when
// their usage has been low for a while. Different limits and waits for both directions
// prevent that connections move back and forth.
type pressure struct {
	edges map[string]*edgeLoad
	all   bool // every edge is overloaded, so moving connections does not help
}

// edgeLoad is the CPU and memory usage of one edge.
type edgeLoad struct {
	incarnation uint64
	use         float64 // smoothed usage of CPU or memory, whichever is higher; 1 is the limit
	what        string
	factor      float64
	high, low   int // consecutive samples above the limit, and far below it
	rest        int // samples until the next change
}

// Numbers of samples; there is one sample per second.
const (
	highSamples = 10  // above the limit before the share is lowered
	lowSamples  = 300 // far below the limit before the share is raised
	restSamples = 60  // after a change, so that clients can move and the usage adapts
)

// Multiples of the limit, and changes of the factor.
const (
	well       = 0.6
	apart      = 1.15 // multiple of the average usage; if all edges are similar, moving connections does not help
	largestCut = 0.75
	minFactor  = 0.25
	raise      = 0.1
)

// step processes a sample. While connections are moving, factors do not change, because
// an edge may be overloaded only until its surplus has moved.
func (p *pressure) step(edges []*fleetv1.Edge, moving bool, settings Settings) {
	kept := make(map[string]*edgeLoad, len(edges))
	sum := 0.0
	for _, e := range edges {
		s := p.edges[e.GetId()]
		if s == nil || s.incarnation != e.GetIncarnation() {
			s = &edgeLoad{incarnation: e.GetIncarnation(), factor: 1}
		}
		s.update(e, settings)
		kept[e.GetId()] = s
		sum += s.use
	}

	p.edges, p.all = kept, len(edges) > 0
	for _, s := range kept {
		p.all = p.all && s.high >= highSamples
		if moving {
			continue
		}
		standsOut := s.use > apart*sum/float64(len(edges)) || len(edges) == 1
		s.adjust(standsOut)
	}
}

// update updates the usage of an edge.
func (s *edgeLoad) update(e *fleetv1.Edge, settings Settings) {
	use, what := 0.0, ""
	if e.GetCpuLimit() > 0 && settings.HighCPU > 0 {
		use, what = e.GetCpu()/e.GetCpuLimit()/settings.HighCPU, "CPU"
	}
	if e.GetMemoryLimit() > 0 && settings.HighMemory > 0 {
		if m := float64(e.GetMemory()) / float64(e.GetMemoryLimit()) / settings.HighMemory; m > use {
			use, what = m, "memory"
		}
	}

	const smoothing = 0.3
	s.use += smoothing * (use - s.use)
	s.what = what

	if s.use > 1 {
		s.high++
	} else {
		s.high = 0
	}
	if s.use < well {
		s.low++
	} else {
		s.low = 0
	}
}

// adjust changes the factor if the usage was high or low for long enough.
func (s *edgeLoad) adjust(standsOut bool) {
	if s.rest > 0 {
		s.rest--
		return
	}

	switch {
	case s.high >= highSamples && standsOut && s.factor > minFactor:
		s.factor = max(minFactor, s.factor*max(largestCut, 1/s.use))
		s.rest = restSamples
	case s.low >= lowSamples && s.factor < 1:
		s.factor = min(1, s.factor+raise)
		s.rest = restSamples
	}
}

// factor returns the factor for the share of an edge.
func (p *pressure) factor(e *fleetv1.Edge) float64 {
	if s := p.edges[e.GetId()]; s != nil {
		return s.factor
	}
	return 1
}

// because returns the reason of a lower share, or "".
func (p *pressure) because(id string) string {
	s := p.edges[id]
	if s == nil || s.factor == 1 {
		return ""
	}
	return fmt.Sprintf("%s usage is high: share lowered to %.0f%%", s.what, 100*s.factor)
}
