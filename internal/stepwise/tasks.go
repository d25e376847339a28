package stepwise

import "reflect"

// Task continues some work until it has spent the budget, and reports whether the work is complete.
type Task func(b *Budget) (done bool)

// Each returns a task that visits the entries of a map. The map may change meanwhile, with the same effects as in a
// range loop. If visit returns false, it has run out of budget, and the next step calls it for that entry again, even
// if the map has lost it by then.
func Each[K comparable, V any](m map[K]V, visit func(K, V) (done bool)) Task {
	entries := reflect.ValueOf(m).MapRange() // unlike iter.Pull, it has no goroutine that would have to be stopped
	var key K
	var value V
	unfinished := false

	return func(b *Budget) bool {
		for b.Left() {
			if !unfinished {
				if !entries.Next() {
					return true
				}
				reflect.ValueOf(&key).Elem().SetIterKey(entries)
				reflect.ValueOf(&value).Elem().SetIterValue(entries)
			}

			b.Spend(Look)
			unfinished = !visit(key, value)
		}
		return false
	}
}

// Tasks runs tasks in the order in which they were added.
type Tasks struct{ queue []Task }

// Add appends a task.
func (ts *Tasks) Add(t Task) { ts.queue = append(ts.queue, t) }

// Pending reports whether a task is incomplete.
func (ts *Tasks) Pending() bool { return len(ts.queue) > 0 }

// Run continues the tasks. If it leaves some of the budget, all of them are complete.
func (ts *Tasks) Run(b *Budget) {
	for ts.Pending() && b.Left() {
		done := ts.queue[0](b)
		if done {
			ts.queue[0] = nil
			ts.queue = ts.queue[1:]
		}
	}
}
