package stepwise

// Journal has changes that concern many items. Each item has a [Cursor], and catches up before it is used, so a change
// takes effect at once without a visit of all items. The garbage collector frees the changes that all have passed.
type Journal[T any] struct{ last *record[T] }

type record[T any] struct {
	change T
	next   *record[T]
}

// Add appends a change, which all existing cursors will return.
func (j *Journal[T]) Add(change T) {
	if j.last != nil {
		j.last.next = &record[T]{change: change}
		j.last = j.last.next
	}
}

// End returns a cursor behind all changes so far.
func (j *Journal[T]) End() Cursor[T] {
	if j.last == nil {
		j.last = &record[T]{}
	}
	return Cursor[T]{j.last}
}

// Cursor is a position in a [Journal]. It comes from [Journal.End].
type Cursor[T any] struct{ passed *record[T] }

// Next returns the next change, and moves behind it.
func (c *Cursor[T]) Next() (change T, ok bool) {
	if c.passed.next == nil {
		return change, false
	}
	c.passed = c.passed.next
	return c.passed.change, true
}
