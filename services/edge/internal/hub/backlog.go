package hub

import (
	"context"
	"slices"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/queue"
)

// stepSize is the number of subscribers or topics that the hub visits before it releases the lock of their shard.
const stepSize = 1024

// A backlog is full above a size that grows with its topic. That bounds the memory of all backlogs by the
// subscribers, and leaves the most room where a broadcast takes longest.
const (
	backlogBytesPerSubscriber = 32
	minBacklogBytes           = 64 << 10
)

// maxVisits bounds the work in all backlogs together, and so the time for which a message or the news of a gap waits
// in one. It leaves room for a burst of 64 broadcasts to 100,000 subscribers.
const maxVisits = 6_500_000

// backlog has the work of a topic that takes more than one step. Its own goroutine does that work, so that a large
// topic does not delay the other topics of its router or shard. While a topic has a backlog, all work for its
// subscribers goes through it, which keeps the order. It is guarded by the mutex of the shard.
type backlog struct {
	passes   []*pass       // those of the current batch come first, and stay until their done has returned
	bytes    int           // memory of the passes
	progress chan struct{} // is closed and replaced after each batch
}

// pass visits the subscribers that a topic had when the pass was added, unless they have left since.
type pass struct {
	visit  func(Subscriber) // runs under the lock; nil to visit nobody
	finish func()           // runs under the lock after the last visit; may be nil
	done   func()           // runs after that, without the lock; may be nil
	bytes  int              // of its payload

	number uint32
	visits int // the members when it was added
}

// batch has the passes that visit each member together, so that a burst reaches a socket in one write. Only the last
// one can have a done.
//
// It goes from the last member to the first. A leave only moves a member towards the front, so none is skipped. A
// member that is met twice, or has joined later, waits for a pass with another number.
type batch struct {
	passes []*pass
	bytes  int // of their payloads
	left   int // all members that it has yet to visit have a lower index
}

// maxBatch is the number of passes in a batch, whose first broadcast waits for the others.
const maxBatch = 64

// batchOf takes passes from the front of a list. It ends at the size after which the writers must catch up.
func batchOf(passes []*pass) *batch {
	b := &batch{}
	for i, p := range passes {
		b.passes = passes[:i+1]
		b.bytes += p.bytes
		b.left = max(b.left, p.visits)

		full := len(b.passes) == maxBatch || b.bytes >= queue.ProgressStep
		if full || p.done != nil {
			break
		}
	}
	return b
}

// fitsOneStep reports whether the caller may visit all subscribers itself.
func (t *topic) fitsOneStep() bool { return t.backlog == nil && len(t.members) <= stepSize }

// each makes a pass over the subscribers of a topic: at once if it can, and otherwise behind the backlog.
func (h *Hub) each(sh *shard, t *topic, p pass) {
	if !t.fitsOneStep() {
		h.enqueue(sh, t, p)
		return
	}

	for _, m := range slices.Backward(t.members) {
		p.visit(m)
	}
	if p.finish != nil {
		p.finish()
	}
}

func (h *Hub) enqueue(sh *shard, t *topic, p pass) {
	if p.visit != nil {
		p.number, p.visits = t.passes, len(t.members)
		t.passes++
		h.counts.visits.Add(int64(p.visits))
	}

	h.beginBacklog(sh, t)
	t.backlog.passes = append(t.backlog.passes, &p)
	t.backlog.bytes += heldOverhead + p.bytes
}

// beginBacklog gives a topic a backlog, unless it has one.
func (h *Hub) beginBacklog(sh *shard, t *topic) {
	if t.backlog != nil {
		return
	}

	t.backlog = &backlog{progress: make(chan struct{})}
	sh.backlogged[t] = struct{}{}
	h.counts.backlogs.Add(1)
	go h.workOff(sh, t)
}

// workOff makes the passes of a backlog until it is empty.
func (h *Hub) workOff(sh *shard, t *topic) {
	unpaced := 0 // bytes
	for b := h.nextBatch(sh, t, nil); b != nil; b = h.nextBatch(sh, t, b.passes) {
		for more := true; more; {
			more = step(sh, t, b)
			h.later.run()
		}
		if done := b.passes[len(b.passes)-1].done; done != nil {
			done()
		}

		unpaced += b.bytes
		if unpaced >= queue.ProgressStep && h.AwaitWriters != nil {
			unpaced = 0
			h.AwaitWriters()
		}
	}
}

// nextBatch removes the completed passes, and returns the next ones. Without any, it ends the backlog.
func (h *Hub) nextBatch(sh *shard, t *topic, completed []*pass) *batch {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	b := t.backlog
	for _, p := range completed {
		b.bytes -= heldOverhead + p.bytes
		h.counts.visits.Add(-int64(p.visits))
	}
	clear(b.passes[:len(completed)])
	b.passes = b.passes[len(completed):]
	close(b.progress)

	if len(b.passes) == 0 {
		t.backlog = nil
		delete(sh.backlogged, t)
		h.counts.backlogs.Add(-1)
		return nil
	}
	b.progress = make(chan struct{})
	return batchOf(b.passes)
}

// step continues a batch, and reports whether members are left.
func step(sh *shard, t *topic, b *batch) (more bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	b.left = min(b.left, len(t.members))
	for range min(b.left, stepSize/len(b.passes)) {
		b.left--
		offer(t.members[b.left], b.passes)
	}
	if b.left > 0 {
		return true
	}

	for _, p := range b.passes {
		if p.finish != nil {
			p.finish()
		}
	}
	return false
}

// offer lets those passes visit a member that it waits for.
func offer(s Subscriber, passes []*pass) {
	state := s.subscription()
	for _, p := range passes {
		isMember := state.index != 0 // a visit can remove it
		if isMember && p.visit != nil && state.nextPass == p.number {
			state.nextPass++
			p.visit(s)
		}
	}
}

// Expedite gives one subscriber what the backlog of its topic has for it, ahead of the others. A reply or a close can
// then follow these broadcasts without a wait.
func (h *Hub) Expedite(name string, s Subscriber) {
	if !h.Backlogged(name) {
		return
	}

	defer h.later.run()
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	t := sh.topics[name]
	if t != nil && t.backlog != nil {
		offer(s, t.backlog.passes)
	}
}

// HasBacklogs reports whether any topic is [Hub.Backlogged].
func (h *Hub) HasBacklogs() bool { return h.counts.backlogs.Load() > 0 }

// Backlogged reports whether the subscribers of a topic have yet to receive something that the hub has accepted.
func (h *Hub) Backlogged(name string) bool {
	if !h.HasBacklogs() {
		return false
	}

	sh := h.shard(name)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	t := sh.topics[name]
	return t != nil && t.backlog != nil
}

// AwaitRoom returns false unless the backlog of a topic is full. Otherwise it waits until the backlog has become
// shorter, and returns true. The source of a topic's broadcasts must repeat the call until it returns false.
func (h *Hub) AwaitRoom(name string) (waited bool) {
	if !h.HasBacklogs() {
		return false
	}

	progress := h.progressIfFull(name)
	if progress == nil {
		return false
	}
	<-progress
	return true
}

func (h *Hub) progressIfFull(name string) <-chan struct{} {
	sh := h.shard(name)
	sh.mu.RLock()
	defer sh.mu.RUnlock()

	t := sh.topics[name]
	if t == nil || t.backlog == nil {
		return nil
	}

	limit := max(backlogBytesPerSubscriber*len(t.members), minBacklogBytes)
	if h.SendQueueBytes != nil {
		limit = min(limit, h.SendQueueBytes()/2) // [Hub.Expedite] puts all of it into a queue that may not be empty
	}

	if t.backlog.bytes <= limit && h.counts.visits.Load() <= maxVisits {
		return nil
	}
	return t.backlog.progress
}

// AfterDeliveries calls done when the subscribers of a topic have the broadcasts that the hub has accepted so far. The
// calls for one topic keep their order. done runs without a lock, possibly before AfterDeliveries returns.
func (h *Hub) AfterDeliveries(name string, done func()) {
	sh := h.shard(name)
	sh.mu.Lock()
	t := sh.topics[name]
	waits := t != nil && t.backlog != nil
	if waits {
		h.enqueue(sh, t, pass{done: done})
	}
	sh.mu.Unlock()

	if !waits {
		done()
	}
}

// AwaitDeliveries waits until the subscribers of the matching topics have the broadcasts that the hub has accepted so
// far. It returns false if ctx ends first. match is called while a lock of the hub is held.
func (h *Hub) AwaitDeliveries(ctx context.Context, match func(topic string) bool) bool {
	if !h.HasBacklogs() {
		return true
	}

	var awaited []chan struct{}
	for i := range h.shards {
		sh := &h.shards[i]
		sh.mu.Lock()
		for t := range sh.backlogged {
			if match(t.name) {
				reached := make(chan struct{})
				awaited = append(awaited, reached)
				h.enqueue(sh, t, pass{done: func() { close(reached) }})
			}
		}
		sh.mu.Unlock()
	}

	for _, reached := range awaited {
		if !wait.For(ctx, reached) {
			return false
		}
	}
	return true
}

// backlogBytes returns the size of all backlogs.
func (h *Hub) backlogBytes() (bytes int) {
	for i := range h.shards {
		sh := &h.shards[i]
		sh.mu.RLock()
		for t := range sh.backlogged {
			bytes += t.backlog.bytes
		}
		sh.mu.RUnlock()
	}
	return bytes
}
