// Package follow keeps a subscriber in step with the log of a topic. Live messages can be
// lost, repeated or reordered. A [Follower] passes each on once and in order, or reports
// that it cannot. It does no I/O; its user reads the log:
//
//	f.Add(entry) // or f.Interrupt()
//	for after, ok := f.BeginRead(); ok; after, ok = f.BeginRead() {
//		f.EndRead(read(after))
//	}
//
// Add and Interrupt may also be called during a read.
package follow

import (
	"cmp"
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
)

// Entry is a message of a log, or the announcement of a position.
type Entry[M any] struct {
	At           channel.Position
	Announcement bool // the log has reached At; there is no message
	Message      M
	Bytes        int // of the message

	beforeRead bool // the entry arrived before the latest read began, so that read can disprove it
	live       bool // the entry was waiting, and did not come from the latest read
}

// Sink receives the results of a follower. It must not call the follower.
type Sink[M any] interface {
	// Deliver receives the next message.
	Deliver(M)
	// Lost reports that the next message does not continue the earlier ones. missed is false
	// if another log replaced the log, and nothing indicates that a message was skipped.
	Lost(missed bool)
	// Stray receives a message of another log than the one that reads return. A subscriber
	// cannot resume from its position.
	Stray(M)
}

const (
	// maxWaiting is the number of bytes after which no more entries wait for a read. The
	// follower reads the others from the log.
	maxWaiting = 1 << 20
	// overhead is the memory of an entry without its message.
	overhead = 256
)

// Follower follows one log. It must not be used concurrently.
//
// It is in one of three states:
//
//   - It is in step while nothing waits and nothing was interrupted. The next message is delivered at once.
//   - It needs a read if an entry does not follow last, or after an interruption.
//   - It is reading between BeginRead and EndRead. Add then delivers nothing, because the read is judged against
//     last.
//
// Each delivered message directly follows last. Apart from the first entry and [Follower.Skip], last jumps only
// together with a call of Lost.
type Follower[M any] struct {
	sink    Sink[M]
	last    channel.Position
	waiting []Entry[M] // they do not follow last, or arrived during a read
	bytes   int        // of waiting

	reading     bool
	interrupted bool // entries may have been dropped since the latest read began
	repairing   bool // value of interrupted when the latest read began
}

// New returns a follower that delivers the messages after a position. With the zero
// position, it begins at the first entry.
func New[M any](after channel.Position, sink Sink[M]) *Follower[M] {
	return &Follower[M]{sink: sink, last: after}
}

// Last returns the position after which the next message follows.
func (f *Follower[M]) Last() channel.Position { return f.last }

// Reading reports whether a read is in progress.
func (f *Follower[M]) Reading() bool { return f.reading }

// Add handles an entry that arrived live.
func (f *Follower[M]) Add(e Entry[M]) {
	if f.last == (channel.Position{}) {
		f.last = e.start()
	}

	if f.passed(e.At) {
		return
	}

	if !f.reading {
		delivered := f.deliverNext(e)
		if delivered {
			return
		}
	}

	if f.bytes >= maxWaiting {
		f.Interrupt()
		return
	}
	f.waiting = append(f.waiting, e)
	f.bytes += overhead + e.Bytes
}

// Skip gives up the messages up to a later position of the same log. The sink does not learn of it.
func (f *Follower[M]) Skip(to channel.Position) { f.last = to }

// Interrupt reports that live entries may have been dropped.
func (f *Follower[M]) Interrupt() { f.interrupted = true }

// BeginRead reports whether the caller must now read the messages after a position and call
// [Follower.EndRead]. If the read fails, the follower cannot continue.
func (f *Follower[M]) BeginRead() (after channel.Position, ok bool) {
	inStep := len(f.waiting) == 0 && !f.interrupted
	if f.reading || inStep {
		return channel.Position{}, false
	}

	f.reading = true
	f.repairing = f.interrupted
	f.interrupted = false
	for i := range f.waiting {
		f.waiting[i].beforeRead = true
	}
	return f.last, true
}

// EndRead handles the result of a read: consecutive messages, and the latest position of the
// log. The messages may begin earlier than requested, and end before head.
func (f *Follower[M]) EndRead(page []Entry[M], head channel.Position) {
	for i := range f.waiting {
		f.waiting[i].live = true
	}

	entries := slices.Concat(f.waiting, page, []Entry[M]{{At: head, Announcement: true}})
	slices.SortStableFunc(entries, func(a, b Entry[M]) int { return cmp.Compare(a.At.Offset, b.At.Offset) })
	f.reading, f.waiting, f.bytes = false, nil, 0

	// Deliver all that continues without a gap. The read then only has to cover what follows proven, the last delivered
	// position up to head. So entries that waited can replace messages that the log has removed.
	proven := f.last
	for _, e := range entries {
		delivered := f.deliverNext(e)
		if delivered && e.At.Offset <= head.Offset {
			proven = e.At
		}
	}
	entries = slices.DeleteFunc(entries, func(e Entry[M]) bool { return f.passed(e.At) })

	var first channel.Position
	if len(page) > 0 {
		first = page[0].At
	}
	if !Recovered(proven, first, head) {
		missed := f.restart(entries, head)
		if !missed && !Recovered(f.last, first, head) {
			// The read has overtaken a burst whose beginning the new log has already removed. The rest is still
			// on its way. If some of it is lost, a later entry or an interruption reveals that, as in any log.
			entries = slices.DeleteFunc(entries, func(e Entry[M]) bool { return !e.live })
		}
	}

	for _, e := range entries {
		f.resolve(e, head)
	}
}

// restart continues with the earliest known entry of the log that has the position head, and calls [Sink.Lost] with its
// result. missed is true if there is any sign of a skipped message: an interruption before the read, a gap within the
// same log, an undelivered entry of the old log, or a new log whose earliest entry follows unseen ones.
func (f *Follower[M]) restart(entries []Entry[M], head channel.Position) (missed bool) {
	missed = f.repairing || head.Epoch == f.last.Epoch
	start := head
	for _, e := range entries {
		missed = missed || e.At.Epoch == f.last.Epoch
		if e.At.Epoch == head.Epoch {
			start.Offset = min(start.Offset, e.start().Offset)
		}
	}

	var seen uint64 // the offset up to which the sink has the messages of the new log
	if Renewed(f.last.Epoch, head.Epoch) {
		seen = f.last.Offset
	}
	f.last = channel.Position{Epoch: head.Epoch, Offset: max(start.Offset, seen)}
	missed = missed || start.Offset > seen

	f.sink.Lost(missed)
	return missed
}

// resolve handles an entry that is left after a read. An entry that the read has disproved
// causes no further read, because that read would have the same result.
func (f *Follower[M]) resolve(e Entry[M], head channel.Position) {
	foreign := e.At.Epoch != head.Epoch
	beyondHead := f.last.Offset >= head.Offset && e.start().Offset > f.last.Offset
	fitsLog := !foreign && !beyondHead
	switch {
	case !e.beforeRead || fitsLog:
		f.Add(e)
	case e.Announcement: // a disproved position is dropped
	case foreign:
		f.sink.Stray(e.Message)
	default: // the log ends before the messages that should precede e, so they are lost
		f.last = e.start()
		f.sink.Lost(true)
		f.Add(e)
	}
}

func (f *Follower[M]) passed(at channel.Position) bool {
	return at.Epoch == f.last.Epoch && at.Offset <= f.last.Offset
}

// deliverNext delivers e if it is the next message.
func (f *Follower[M]) deliverNext(e Entry[M]) bool {
	if e.Announcement || e.start() != f.last {
		return false
	}

	f.last = e.At
	f.sink.Deliver(e.Message)
	return true
}

// start returns the position that a follower must have reached to handle e without a read: the position before a
// message, or the announced position itself.
func (e Entry[M]) start() channel.Position {
	if e.Announcement {
		return e.At
	}
	return channel.Position{Epoch: e.At.Epoch, Offset: e.At.Offset - 1}
}
