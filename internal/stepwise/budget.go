// Package stepwise divides work that grows with the topics or users of a process into steps.
//
// A step runs under a lock that messages wait for, and a process that holds this lock for seconds concludes that it
// has hung. So an event that concerns everything only records what is to be done, and each later step does as much of
// it as a [Budget] allows. Work is counted instead of timed, so that tests in virtual time take the same steps.
//
// The zero values of [Groups], [Tasks] and [Journal] are ready. No type is safe for concurrent use.
package stepwise

import "time"

// Budget is the work that a step may still do.
type Budget int

// Amounts of work.
const (
	// Look is the work of reading an item that is not in the processor's cache.
	Look = 1
	// Change is the work of adding, removing or sending an item.
	Change = 5
	// Step is the budget of one step, which takes some tens of milliseconds.
	Step Budget = 40_000
)

// Pause is the time between two steps. A lock that is taken again at once would let each waiting goroutine handle
// only one message for each step.
const Pause = 20 * time.Millisecond

// Spend records work, which may exceed the budget.
func (b *Budget) Spend(work int) { *b -= Budget(work) }

// Left reports whether the step may begin further work.
func (b *Budget) Left() bool { return *b > 0 }
