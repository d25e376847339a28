package fanout

import (
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/skein-mesh/skein/internal/ordered"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// announcement is the set of topics that one edge has registered since its last reset, in a series of messages that
// are called steps. It is unrelated to the methods Announce, which send positions.
// Each interest entry points to its announcement. A reset or a detach therefore
// invalidates all entries of an edge immediately, and [Interests.sweep] removes them later.
type announcement struct {
	edge     *Edge
	view     uint64    // for which the edge selected its topics
	routers  ring.Ring // of that view
	complete bool      // the edge has registered all of them
	known    ring.Ring // no entry is missing for the topics that this router would own in this ring
	topics   atomic.Int64
	alone    []*announcement // has only this announcement; all topics that no other edge has share it as their list
}

func newAnnouncement(e *Edge, view uint64) *announcement {
	a := &announcement{edge: e, view: view}
	a.alone = []*announcement{a}
	return a
}

// follow continues a under the view of a step. Until a is complete again, this router (self) can rely only on the
// entries of the topics that it owns in both views. With rendezvous hashing, these are the topics that it would own in
// a ring with the routers of both.
func (a *announcement) follow(step *meshv1.Interest, self string) {
	var routers []ring.Member
	for _, id := range step.GetRouters() {
		routers = append(routers, ring.Member{ID: id})
	}
	a.view = step.GetView()
	a.routers = ring.New(routers...)
	a.complete = false

	if a.known.Has(self) && a.routers.Has(self) {
		a.known = ring.New(append(routers, a.known.Members()...)...)
	} else {
		a.known = ring.Ring{}
	}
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
	if a == nil {
		return false
	}

	sameView := a.view == step.GetView()
	completeAfter := sameView && (a.complete || step.GetComplete())
	return a.complete != completeAfter
}

// Advance applies such a change.
func (e *Edge) Advance(step *meshv1.Interest) {
	if !e.Advances(step) {
		return
	}

	a := e.interests
	a.complete = !a.complete
	a.known = ring.Ring{}
	if a.complete {
		a.known = a.routers
	}
}

// entries has the interest entries of a group by topic. Many topics belong to one user, and so
// to one edge. They share their list, which saves a third of their memory.
type entries map[string]*[]*announcement

// of returns the entries of a topic, which the caller must not change.
func (es entries) of(topic string) []*announcement {
	if list := es[topic]; list != nil {
		return *list
	}
	return nil
}

// edit replaces the entries of a topic by the result of change, which may modify its argument.
func (in *Interests) edit(group int, topic string, change func([]*announcement) []*announcement) {
	es := in.groups[group]
	own := es[topic]
	if own == nil {
		in.order[group].Add(topic)
	}
	if own == nil || len(*own) == 1 { // a list of one entry is the shared announcement.alone, which must not change
		own = new(slices.Clone(es.of(topic)))
	}
	*own = change(*own)

	switch len(*own) {
	case 0:
		delete(es, topic)
		in.order[group].Remove(topic)
	case 1:
		es[topic] = &(*own)[0].alone
	default:
		es[topic] = own
	}
}

// Interests has the interest entries of all edges by group and topic.
type Interests struct {
	groups  [ring.Groups]entries
	order   [ring.Groups]ordered.Keys // of the topics in groups
	unswept stepwise.Groups           // those that may have outdated entries
}

// Add adds the interest of e in a topic. It returns false if e has no announcement.
func (in *Interests) Add(topic string, e *Edge) bool {
	a, g := e.interests, ring.Group(topic)
	if a == nil {
		return false
	}

	if in.groups[g] == nil {
		in.groups[g] = entries{}
	}
	if !slices.Contains(in.groups[g].of(topic), a) {
		in.edit(g, topic,
			func(list []*announcement) []*announcement { return append(withoutOutdated(list), a) })
		a.topics.Add(1)
	}
	return true
}

func outdated(a *announcement) bool { return !a.current() }

func withoutOutdated(list []*announcement) []*announcement { return slices.DeleteFunc(list, outdated) }

// Remove removes the interest of e in a topic.
func (in *Interests) Remove(topic string, e *Edge) {
	g := ring.Group(topic)
	if i := slices.Index(in.groups[g].of(topic), e.interests); i >= 0 {
		e.interests.topics.Add(-1)
		in.edit(g, topic, func(list []*announcement) []*announcement { return slices.Delete(list, i, i+1) })
	}
}

// Of returns the edges with interest in a topic.
func (in *Interests) Of(topic string) iter.Seq[*Edge] {
	return func(yield func(*Edge) bool) {
		for _, a := range in.groups[ring.Group(topic)].of(topic) {
			if a.current() && !yield(a.edge) {
				return
			}
		}
	}
}

// Has reports whether any edge has interest in a topic.
func (in *Interests) Has(topic string) bool {
	return slices.ContainsFunc(in.groups[ring.Group(topic)].of(topic), (*announcement).current)
}

// Topics returns the topics of a group in which an edge has interest, also one that is away.
func (in *Interests) Topics(group int) (topics []string) {
	for topic, list := range in.groups[group] {
		if slices.ContainsFunc(*list, (*announcement).current) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// InOrder yields the topics of a group in which an attached edge has interest, as [ordered.Keys.Range] selects them.
func (in *Interests) InOrder(group int, prefix, after string) iter.Seq[string] {
	attached := func(a *announcement) bool { return a.current() && !a.edge.Away }
	return func(yield func(string) bool) {
		es := in.groups[group]
		for topic := range in.order[group].Range(maps.Keys(es), prefix, after) {
			if slices.ContainsFunc(es.of(topic), attached) && !yield(topic) {
				return
			}
		}
	}
}

// Len returns the number of topics of a group, including those with outdated entries.
func (in *Interests) Len(group int) int { return len(in.groups[group]) }

// replace replaces the announcement of e.
func (in *Interests) replace(e *Edge, next *announcement) {
	if e.Topics() > 0 {
		in.unswept.AddAll()
	}
	e.interests = next
}

// sweep removes the outdated entries of the next few groups. It reports whether there are more.
func (in *Interests) sweep() (more bool) {
	budget := stepwise.Step
	in.unswept.Visit(&budget, func(group int) {
		for topic, list := range in.groups[group] {
			budget.Spend(len(*list) * stepwise.Look)
			if slices.ContainsFunc(*list, outdated) {
				budget.Spend(stepwise.Change)
				in.edit(group, topic, withoutOutdated)
			}
		}
	})
	return in.unswept.Pending()
}
