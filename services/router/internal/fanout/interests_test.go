package fanout

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/ring"
)

// Topics with one edge share a list, so a change of one must not reach the others.
func TestInterestsMatchASetForEachEdge(t *testing.T) {
	topics := []string{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		var in Interests
		edges := []*Edge{{}, {}, {}}
		want := map[*Edge]map[string]bool{}
		reset := func(e *Edge) {
			in.replace(e, newAnnouncement(e, 0))
			want[e] = map[string]bool{}
		}
		for _, e := range edges {
			reset(e)
		}
		edge, topic := rapid.SampledFrom(edges), rapid.SampledFrom(topics)
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				e, name := edge.Draw(t, "edge"), topic.Draw(t, "topic")
				want[e][name] = in.Add(name, e)
			},
			"remove": func(t *rapid.T) {
				e, name := edge.Draw(t, "edge"), topic.Draw(t, "topic")
				in.Remove(name, e)
				delete(want[e], name)
			},
			"reset": func(t *rapid.T) { reset(edge.Draw(t, "edge")) },
			"sweep": func(t *rapid.T) {
				for more := true; more; {
					more = in.sweep()
				}
				for _, name := range topics {
					if _, kept := in.groups[ring.Group(name)][name]; kept != in.Has(name) {
						t.Fatalf("topic %s: entry kept is %t", name, kept)
					}
				}
			},
			"": func(t *rapid.T) {
				got := map[*Edge][]string{}
				for _, name := range topics {
					for e := range in.Of(name) {
						got[e] = append(got[e], name)
					}
				}
				for i, e := range edges {
					if names := slices.Sorted(maps.Keys(want[e])); !slices.Equal(got[e], names) {
						t.Fatalf("edge %d has %v, want %v", i, got[e], names)
					}
				}
			},
		})
	})
}
