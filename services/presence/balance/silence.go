package balance

import (
	"maps"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// longestSilence limits the wait for a stalled process. The clients of a stalled edge have left
// it by then: they send a heartbeat every 30 s, and reconnect if it has no reply before the next one.
const longestSilence = time.Minute

// silence remembers the edges whose lease has ended while they still have their clients,
// as when the edge or the planner gets no CPU. Targets that omit these clients are wrong,
// and their moves would have to be undone when the edge reports again.
type silence struct {
	heard map[string]heard // by edge id
	total int              // connections at the last step, including those of silent edges
	edges []*fleetv1.Edge  // the last reports of the silent edges, sorted by id
}

// heard is the last report of an edge.
type heard struct {
	report *fleetv1.Edge
	at     time.Time
	total  int // connections of the fleet before the report, so before the edge can have crashed
}

// step processes a sample. It forgets a missing edge that was not serving, had no clients, or whose clients
// have connected to other edges, so neither a drain nor a crash delays a rebalance.
func (s *silence) step(sample Sample) {
	latest, total := make(map[string]heard, len(sample.Edges)), 0
	for _, e := range sample.Edges {
		h := s.heard[e.GetId()]
		if h.report != e {
			h = heard{report: e, at: sample.At, total: s.total}
		}
		latest[e.GetId()] = h
		total += h.count()
	}

	s.edges = nil
	for _, id := range slices.Sorted(maps.Keys(s.heard)) {
		h := s.heard[id]
		_, reports := latest[id]
		serving := h.report.GetState() == fleetv1.EdgeState_EDGE_STATE_READY
		holdsClients := h.count() > 0 && float64(h.total-total) > (1-backShare)*float64(h.count())
		if !reports && serving && holdsClients && sample.At.Sub(h.at) < longestSilence {
			latest[id] = h
			s.edges = append(s.edges, h.report)
		}
	}

	s.heard, s.total = latest, total
	for _, e := range s.edges {
		s.total += latest[e.GetId()].count()
	}
}

// awaited returns a silent edge that moves must wait for, or nil. A rollout empties its old group however many
// clients a silent edge of that group has, so only its end waits for such an edge.
func (s *silence) awaited(f *fleet) *fleetv1.Edge {
	emptying := f.emptying()
	for _, e := range s.edges {
		if !emptying || e.GetGroup() != f.rollout.GetFrom() {
			return e
		}
	}
	return nil
}

func (h heard) count() int { return int(min(h.report.GetConnections(), maxCount)) }
