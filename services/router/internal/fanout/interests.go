package fanout

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// announcement is the set of topics that one edge has registered since its last reset.
// Each interest entry points to its announcement. A reset or a detach therefore
// invalidates all entries of an edge immediately, and [Interests.sweep] removes them later.
type announcement struct {
	edge     *Edge
	view     uint64 // for which the edge selected its topics
	complete bool   // the edge has registered all of them
	topics   atomic.Int64
}

// current reports whether a is the latest announcement of its edge.
func (a *announcement) current() bool { return a.edge.interests == a }

// registered reports whether e has registered all its topics under a view.
func (e *Edge) registered(view ring.Ring) bool {
	return e.interests != nil && e.interests.complete && e.interests.view == view.Hash()
}

// Advances reports whether a step changes more than the topics of e: it completes the
// announcement, or the edge has changed its view since the reset, so that topics may be missing.
func (e *Edge) Advances(step *meshv1.Interest) bool {
	a := e.interests
	return a != nil && a.complete != (a.view == step.GetView() && (a.complete || step.GetComplete()))
}

// Advance applies such a change.
func (e *Edge) Advance(step *meshv1.Interest) {
	if e.Advances(step) {
		e.interests.complete = !e.interests.complete
	}
}

// Interests has the interest entries of all edges by group and topic.
type Interests struct {
	groups  [ring.Groups]map[string][]*announcement
	unswept int // number of groups that may have outdated entries
	cursor  int // the first of them
}

// Add adds the interest of e in a topic. It returns false if e has no announcement.
func (in *Interests) Add(topic string, e *Edge) bool {
	a, g := e.interests, ring.Group(topic)
	if a == nil {
		return false
	}
	if in.groups[g] == nil {
		in.groups[g] = map[string][]*announcement{}
	}
	if list := in.groups[g][topic]; !slices.Contains(list, a) {
		in.groups[g][topic] = append(slices.DeleteFunc(list, outdated), a)
		a.topics.Add(1)
	}
	return true
}

func outdated(a *announcement) bool { return !a.current() }

// Remove removes the interest of e in a topic.
func (in *Interests) Remove(topic string, e *Edge) {
	topics := in.groups[ring.Group(topic)]
	if i := slices.Index(topics[topic], e.interests); i >= 0 {
		e.interests.topics.Add(-1)
		put(topics, topic, slices.Delete(topics[topic], i, i+1))
	}
}

// put sets a list of a map, which has no empty lists.
func put[T any](m map[string][]T, key string, list []T) {
	if m[key] = list; len(list) == 0 {
		delete(m, key)
	}
}

// Of returns the edges with interest in a topic.
func (in *Interests) Of(topic string) iter.Seq[*Edge] {
	return func(yield func(*Edge) bool) {
		for _, a := range in.groups[ring.Group(topic)][topic] {
			if a.current() && !yield(a.edge) {
				return
			}
		}
	}
}

// Has reports whether any edge has interest in a topic.
func (in *Interests) Has(topic string) bool {
	return slices.ContainsFunc(in.groups[ring.Group(topic)][topic], (*announcement).current)
}

// Topics returns the topics of a group in which an edge has interest. Edges that are away
// count only with away.
func (in *Interests) Topics(group int, away bool) (topics []string) {
	for topic, list := range in.groups[group] {
		if slices.ContainsFunc(list, func(a *announcement) bool { return a.current() && (away || !a.edge.Away) }) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// Len returns the number of topics of a group, including those with outdated entries.
func (in *Interests) Len(group int) int { return len(in.groups[group]) }

// replace replaces the announcement of e.
func (in *Interests) replace(e *Edge, next *announcement) {
	if e.Topics() > 0 {
		in.unswept = ring.Groups
	}
	e.interests = next
}

// sweep removes the outdated entries of the next few groups. It reports whether there are more.
func (in *Interests) sweep() (more bool) {
	for range min(in.unswept, 4) {
		for topic, list := range in.groups[in.cursor] {
			put(in.groups[in.cursor], topic, slices.DeleteFunc(list, outdated))
		}
		in.cursor = (in.cursor + 1) % ring.Groups
		in.unswept--
	}
	return in.unswept > 0
}
