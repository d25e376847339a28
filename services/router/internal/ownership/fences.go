package ownership

import (
	"slices"
	"time"
)

// FenceTime is the maximum time for which a fence waits.
const FenceTime = time.Second

// Receivers is a set of processes to which this router delivers messages.
type Receivers interface {
	// Fence sends a fence behind all queued messages. The result reports whether each
	// receiver has returned it or is gone.
	Fence() (returned func() bool)
}

// Fences delays actions until all receivers have processed the messages that were sent before.
//
// A fence is a marker that follows these messages on each stream, and that the receiver sends back. It is open until
// all receivers have done so, but at most for [FenceTime], so that one frozen receiver cannot stop the others.
// Fences end in the order in which they began, and only in [Fences.Complete].
type Fences struct {
	receivers []Receivers
	open      []fence // oldest first
}

type fence struct {
	pending  []func() bool // the results of [Receivers.Fence] that have not yet reported true
	deadline time.Time
	done     func()
}

// NewFences returns fences for these receivers.
func NewFences(receivers ...Receivers) *Fences { return &Fences{receivers: receivers} }

// Begin sends a fence. A later call of Complete calls done.
func (fs *Fences) Begin(now time.Time, done func()) {
	f := fence{deadline: now.Add(FenceTime), done: done}
	for _, r := range fs.receivers {
		f.pending = append(f.pending, r.Fence())
	}
	fs.open = append(fs.open, f)
}

// Complete ends the fences that were returned or are older than [FenceTime], in their order.
func (fs *Fences) Complete(now time.Time) {
	for fs.Open() {
		f := &fs.open[0]
		f.pending = slices.DeleteFunc(f.pending, func(returned func() bool) bool { return returned() })
		if len(f.pending) > 0 && now.Before(f.deadline) {
			return
		}

		f.done()
		fs.open = slices.Delete(fs.open, 0, 1)
	}
}

// Open reports whether a fence waits.
func (fs *Fences) Open() bool { return len(fs.open) > 0 }
