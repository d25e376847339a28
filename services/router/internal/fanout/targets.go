package fanout

import (
	"maps"
	"slices"
)

// Target is an edge that must confirm a disconnect.
type Target struct {
	ID          string
	Incarnation uint64
	Relays      []string // the peers that have it attached, sorted; nil if this router has its stream
}

// Targets returns the edges that may have clients and are attached to this router or to a peer, sorted by id. That
// includes those whose stream broke less than [KeepTime] ago, because they usually return at once.
func (es *Edges) Targets() []Target {
	targets := map[string]Target{}
	for id, e := range es.byID {
		if !e.Away && !e.Stopping {
			targets[id] = Target{ID: id, Incarnation: e.Hello.GetIncarnation()}
		}
	}

	for _, peer := range slices.Sorted(maps.Keys(es.peers)) {
		for id, incarnation := range es.peers[peer].Edges {
			_, awaited := es.peers[peer].Reports.Awaited[id] // not after it has announced its exit
			if !awaited || es.knowsBetter(id, incarnation) {
				continue
			}

			t := targets[id]
			targets[id] = Target{id, max(t.Incarnation, incarnation), append(t.Relays, peer)}
		}
	}

	var sorted []Target
	for _, id := range slices.Sorted(maps.Keys(targets)) {
		sorted = append(sorted, targets[id])
	}
	return sorted
}

// knowsBetter reports whether this router has the stream of an edge process or of its successor, or has seen it stop.
func (es *Edges) knowsBetter(id string, incarnation uint64) bool {
	e := es.byID[id]
	if e == nil || e.Hello.GetIncarnation() < incarnation {
		return false
	}
	return e.Lost.IsZero() || e.Stopping
}
