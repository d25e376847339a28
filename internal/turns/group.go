package turns

import (
	"container/heap"
	"container/list"
)

// group is a class, a tenant or a user. Tenants and users exist only while they have entries.
// The members of a class are tenants, and those of a tenant are users. entries and bytes are the sums of all of them.
type group struct {
	name    string
	parent  *group // nil for a class
	place   *list.Element
	index   int
	number  uint64 // the members of a group are numbered as they appear
	entries int
	bytes   int

	order   list.List // the members in the order of their turns; for a user, its entries
	byName  map[string]*group
	bySize  ranking[*group]
	served  *group // had the latest turn, and is last in order
	members uint64 // ever created
}

// member returns the member with a name. A new one goes before the member that has just had its turn.
func (g *group) member(name string) *group {
	if m := g.byName[name]; m != nil {
		return m
	}

	g.members++
	m := &group{name: name, parent: g, number: g.members}
	if g.served != nil {
		m.place = g.order.InsertBefore(m, g.served.place)
	} else {
		m.place = g.order.PushBack(m)
	}

	if g.byName == nil {
		g.byName = map[string]*group{}
	}
	g.byName[name] = m
	heap.Push(&g.bySize, m)
	return m
}

// turn returns the member whose turn it is.
func (g *group) turn() *group {
	g.served = valueOf[*group](g.order.Front())
	g.order.MoveToBack(g.served.place)
	return g.served
}

// grow changes the size of g and of the groups above it, and removes those that become empty.
func (g *group) grow(entries, bytes int) {
	g.entries += entries
	g.bytes += bytes
	p := g.parent
	if p == nil {
		return
	}

	heap.Fix(&p.bySize, g.index)
	if g.entries == 0 {
		heap.Remove(&p.bySize, g.index)
		p.order.Remove(g.place)
		delete(p.byName, g.name)
		if p.served == g {
			p.served = nil
		}
	}
	p.grow(entries, bytes)
}

// Before ranks the largest group first, and of equal ones the newest.
func (g *group) Before(other *group) bool {
	if g.bytes != other.bytes {
		return g.bytes > other.bytes
	}
	return g.number > other.number
}

// Moved records the position in a heap.
func (g *group) Moved(index int) { g.index = index }

func valueOf[T any](e *list.Element) T {
	value, _ := e.Value.(T)
	return value
}

// ranking is a heap whose elements know their index.
type ranking[T interface {
	Before(other T) bool
	Moved(index int)
}] []T

// Len implements [heap.Interface].
func (r *ranking[T]) Len() int { return len(*r) }

// Less implements [heap.Interface].
func (r *ranking[T]) Less(i, j int) bool { return (*r)[i].Before((*r)[j]) }

// Swap implements [heap.Interface].
func (r *ranking[T]) Swap(i, j int) {
	all := *r
	all[i], all[j] = all[j], all[i]
	all[i].Moved(i)
	all[j].Moved(j)
}

// Push implements [heap.Interface].
func (r *ranking[T]) Push(x any) {
	element, _ := x.(T)
	element.Moved(len(*r))
	*r = append(*r, element)
}

// Pop implements [heap.Interface].
func (r *ranking[T]) Pop() any {
	all, last := *r, len(*r)-1
	element := all[last]
	clear(all[last:])
	*r = all[:last]
	return element
}
