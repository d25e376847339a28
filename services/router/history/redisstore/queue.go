package redisstore

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/proc"
)

// Limits of one batch. They bound the calls for one round trip, so they must suffice for a distant server.
const (
	maxAppends = 2048 // topics with publishes
	maxQueries = 256  // queries, which are calls without publishes; fewer, so that they hardly delay those
)

// A batch usually waits for the one before it, so that batches grow with the load. But if few calls get no response
// for a while, Redis is distant and not busy, and waiting would only add a round trip to the next ones.
const (
	overlapTime  = 2 * time.Millisecond // a batch without a response is overdue after this time
	overlapCalls = 64                   // with so many unfinished calls, the next batch waits nevertheless
)

// queuedCall is a call on its way through the [queues]. Until it is finished, it is in one of three states:
//
//   - It waits for an earlier call of its topic: queue is nil, and sending is false.
//   - It waits for a batch: queue is set.
//   - A batch has taken it: queue is nil, and sending is true. A retry returns it to the second state.
//
// The goroutine of its batch runs prepare and done, without the mutex.
type queuedCall struct {
	*scriptCall
	prepare func() // completes the request just before the first attempt; may be nil
	done    func() // runs once, when the result is final

	// The mutex of [queues] guards these.
	queue   *queue // the queue in which the call waits
	sending bool
	// finished is closed when an ordered call has its final result. It is nil until a read waits for that.
	finished chan struct{}
	// behindTopic is set if an earlier call of the topic was still unsent when this one arrived. A long wait then does
	// not show that the queue is overloaded, so maxWait does not apply. It never changes after [queues.add].
	behindTopic bool
}

// ordered reports whether the call must wait for the earlier ones of its topic.
func (c *queuedCall) ordered() bool { return c.script == &appendScript || c.script == &clearScript }

// queues has one queue for each primary, so that a primary that is slow or dead delays no other.
//
// A topic has at most one ordered call in a queue or a batch: the first one in topics. Its next one enters a queue when
// that call has its final result. So neither a redirection nor a change of the layout can change the order within a
// topic.
type queues struct {
	store *Store

	mu      sync.Mutex // guards the fields below, and those of each queue
	layout  layout     // a copy of the store's layout, which redirections correct
	running map[queueID]*queue
	topics  map[string][]*queuedCall // the unfinished ordered calls of each topic, the oldest first
}

// queueID names a queue. Reads have their own, because their responses can be large.
type queueID struct {
	primary string
	reads   bool
}

// queue sends the calls for one primary in batches. The mutex of [queues] guards it.
//
// A queue has no goroutine of its own. It exists only while it has an unfinished batch, and the end of a batch begins
// the next one, so no waiting call is left behind.
type queue struct {
	id      queueID
	appends []*queuedCall // calls with publishes, and queries that were promoted to overtake the other queries
	queries []*queuedCall // all other calls

	batches int    // the number of unfinished batches
	calls   int    // the number of calls in these batches
	latest  *batch // the batch that began last
	// failed is set from an error until all batches have finished. A write expects the mark of the running one
	// before it, so Redis would refuse each further one that follows a refused one.
	failed bool
	// stalled is set if the latest round trip has timed out. Calls that have waited for long then fail without being
	// sent, so that they do not pile up behind a dead server.
	stalled error
}

// batch has the calls of one pipeline. Each batch has its own goroutine, which runs [queues.run].
type batch struct {
	calls []*queuedCall

	// The mutex of [queues] guards these.
	overdue  bool // Redis has not responded within overlapTime
	answered bool // the round trip has ended, perhaps with an error
}

// mayOverlap reports whether another batch can begin before the running ones have finished.
func (q *queue) mayOverlap() bool {
	return q.latest.overdue && !q.latest.answered && !q.failed && q.calls < overlapCalls
}

func (qs *queues) setLayout(l layout) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.layout.primaries = slices.Clone(l.primaries)
}

// add accepts a call. It never waits for Redis, because its caller may hold a lock of the router.
func (qs *queues) add(c *queuedCall) {
	c.waitingSince = time.Now()
	qs.mu.Lock()
	defer qs.mu.Unlock()

	if !c.ordered() {
		qs.place(c, false)
		return
	}

	qs.topics[c.topic] = append(qs.topics[c.topic], c)
	calls := qs.topics[c.topic]
	first := calls[0]
	waitingAhead := len(calls) - 1
	if first.sending {
		waitingAhead--
	}
	c.behindTopic = waitingAhead > 0

	if first == c {
		qs.place(c, false)
		return
	}

	// A publish cannot overtake a query of its own topic. That query is promoted to the appends, or the publish would
	// have to wait for the queries of all other topics too.
	behindQuery := first.queue != nil && len(first.publishes) == 0
	if behindQuery && len(c.publishes) > 0 {
		first.queue.appends = append(first.queue.appends, first)
	}
}

// pendingHead returns the only ordered call of a topic if it just asks for the head, and otherwise nil. The caller
// may read its result once the channel is closed.
func (qs *queues) pendingHead(topic string) (*scriptCall, <-chan struct{}) {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	calls := qs.topics[topic]
	if len(calls) != 1 || !calls[0].onlyHead {
		return nil, nil
	}

	c := calls[0]
	if c.finished == nil {
		c.finished = make(chan struct{})
	}
	return c.scriptCall, c.finished
}

// place adds a call to the queue of its primary. An urgent call has waited already, so it may overtake the queries,
// unless it is a read. The caller holds the mutex.
func (qs *queues) place(c *queuedCall, urgent bool) {
	id := queueID{primary: qs.layout.primaryOf(c.slot), reads: c.script == &readScript}
	q := qs.running[id]
	if q == nil {
		q = &queue{id: id}
		qs.running[id] = q
	}

	c.queue = q
	c.sending = false
	promoted := urgent && !id.reads
	if len(c.publishes) > 0 || promoted {
		q.appends = append(q.appends, c)
	} else {
		q.queries = append(q.queries, c)
	}

	qs.dispatch(q)
}

// dispatch begins the next batch of q if its turn has come. The batch takes its calls a moment later, so that those of
// a burst stay together. The caller holds the mutex.
func (qs *queues) dispatch(q *queue) {
	if len(q.appends)+len(q.queries) == 0 {
		return
	}
	if q.batches > 0 && !q.mayOverlap() {
		return
	}

	q.batches++
	q.latest = &batch{}
	q.failed = false
	go qs.run(q, q.latest)
}

// requeue queues a call for another attempt. A redirection also corrects the layout, for the later calls of that slot.
func (qs *queues) requeue(c *queuedCall) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if c.movedTo != "" && qs.layout.primaries != nil && c.slot >= 0 {
		qs.layout.primaries[c.slot] = c.movedTo
	}
	qs.place(c, true)
}

// run sends a batch, and completes or requeues each of its calls.
func (qs *queues) run(q *queue, b *batch) {
	proc.GrowStack()
	runtime.Gosched() // Go has put this goroutine before the ready ones, whose calls can join the batch
	qs.store.awaitFirstAttempt()

	stalled := qs.fill(q, b)
	calls := make([]*scriptCall, 0, len(b.calls))
	now := time.Now()
	for _, c := range b.calls {
		if qs.admit(c, now, stalled) {
			calls = append(calls, c.scriptCall)
		}
	}

	if len(calls) > 0 {
		qs.send(q, b, calls)
	}

	// done runs before finish releases the next call of the topic, so that call finds the new head and tail.
	finished := make([]*queuedCall, 0, len(b.calls))
	for _, c := range b.calls {
		pause, again := qs.store.prepareRetry(c.scriptCall)
		switch {
		case !again:
			c.done()
			finished = append(finished, c)
		case pause > 0:
			time.AfterFunc(pause, func() { qs.requeue(c) })
		default:
			qs.requeue(c)
		}
	}
	qs.finish(q, b, finished)
}

// fill moves the next calls of q to a batch. It returns an error if Redis did not respond to the last one.
func (qs *queues) fill(q *queue, b *batch) (stalled error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	take := func(calls []*queuedCall, limit int) []*queuedCall {
		for len(calls) > 0 && limit > 0 {
			c := calls[0]
			calls = calls[1:]
			if c.queue == q { // a query that a publish has promoted is listed twice
				c.queue = nil
				c.sending = true
				b.calls = append(b.calls, c)
				limit--
			}
		}
		return calls
	}

	q.appends = take(q.appends, maxAppends)
	q.queries = take(q.queries, maxQueries)
	q.calls += len(b.calls)
	return q.stalled
}

// finish ends a batch, and lets the successors of its finished calls enter their queues. It removes an empty queue.
func (qs *queues) finish(q *queue, b *batch, finished []*queuedCall) {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	for _, c := range finished {
		if !c.ordered() {
			continue
		}
		if c.finished != nil {
			close(c.finished)
		}

		calls := qs.topics[c.topic]
		calls[0] = nil
		if len(calls) == 1 {
			delete(qs.topics, c.topic)
			continue
		}
		qs.topics[c.topic] = calls[1:]
		qs.place(calls[1], true)
	}

	q.batches--
	q.calls -= len(b.calls)
	qs.dispatch(q)
	if q.batches == 0 {
		delete(qs.running, q.id)
	}
}

// admit prepares a call for sending, or fails it if it has waited for too long. It returns whether to send the call.
func (qs *queues) admit(c *queuedCall, now time.Time, stalled error) bool {
	waited := now.Sub(c.waitingSince)
	switch {
	case stalled != nil && waited > callTimeout/2:
		c.err = refusedError{stalled}
	case len(c.publishes) > 0 && !c.behindTopic && waited > maxWait:
		c.err = refusedError{qs.store.explain(errors.New("too many publishes wait"))}
	case c.script == &readScript && waited > readTimeout: // its caller has given up
		c.err = refusedError{qs.store.explain(context.DeadlineExceeded)}
	case c.prepare != nil:
		c.prepare()
		c.prepare = nil
	}
	return c.err == nil
}

// send sends the admitted calls of a batch, and waits for their results.
func (qs *queues) send(q *queue, b *batch, calls []*scriptCall) {
	s := qs.store
	timeout := callTimeout
	if q.id.reads {
		timeout = readTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout) //nolint:forbidigo // a batch has many callers
	defer cancel()

	// With WAIT, each batch would need its own connection, and these keep no order. If a batch does overtake
	// another, the marks make Redis refuse one of them, which is then sent again.
	if s.options.Replicas == 0 && len(calls) < overlapCalls {
		overdue := time.AfterFunc(overlapTime, func() { qs.setOverdue(q, b) })
		defer overdue.Stop()
	}
	s.roundTrip(ctx, s.options.Replicas, calls)

	var stalled error
	if end, _ := ctx.Deadline(); time.Until(end) <= 0 {
		stalled = s.explain(context.DeadlineExceeded)
	}
	failed := slices.ContainsFunc(calls, func(c *scriptCall) bool {
		return c.err != nil && !errors.Is(c.err, errDeclined)
	})

	qs.mu.Lock()
	defer qs.mu.Unlock()
	b.answered = true
	q.failed = q.failed || failed
	q.stalled = stalled
}

// setOverdue lets the next batch overlap b, unless the response has arrived while the timer was firing.
func (qs *queues) setOverdue(q *queue, b *batch) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if !b.answered {
		b.overdue = true
		qs.dispatch(q)
	}
}
