package fanout

import (
	"slices"

	"github.com/skein-mesh/skein/pkg/ring"
)

// LastFence returns the number of the latest fence.
func (es *Edges) LastFence() uint64 { return es.fence }

// Behind returns the sorted ids of the edges that receive a topic, may have clients, and have not returned a fence.
func (es *Edges) Behind(topic string, fence uint64) (ids []string) {
	interested := es.Interests.groups[ring.Group(topic)].of(topic)
	for _, e := range es.All() {
		if !e.awaited() || e.fenced >= fence {
			continue
		}
		if slices.Contains(interested, e.interests) || es.Floods(e, topic) {
			ids = append(ids, e.Hello.GetId())
		}
	}
	return ids
}
