package store

import "iter"

// The lists that an entry is in.
const (
	ofTopic = iota
	ofShare
	lists
)

// list is a doubly linked list whose links are part of the entries, so it allocates nothing. Each method takes the
// kind of the list, which selects these links.
type list struct{ first, last *entry }

type links struct{ previous, next *entry }

func (l *list) pushBack(kind int, r *entry) {
	r.links[kind] = links{previous: l.last}
	if l.last == nil {
		l.first = r
	} else {
		l.last.links[kind].next = r
	}
	l.last = r
}

func (l *list) remove(kind int, r *entry) {
	around := r.links[kind]
	r.links[kind] = links{}

	if around.previous == nil {
		l.first = around.next
	} else {
		around.previous.links[kind].next = around.next
	}
	if around.next == nil {
		l.last = around.previous
	} else {
		around.next.links[kind].previous = around.previous
	}
}

// all yields the entries in their order. The loop must not change the list.
func (l *list) all(kind int) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for r := l.first; r != nil; r = r.links[kind].next {
			if !yield(r) {
				return
			}
		}
	}
}
