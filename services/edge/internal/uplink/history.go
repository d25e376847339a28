package uplink

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

const (
	// HistoryTimeout is the maximum time for which a read is repeated while no router has the
	// history, and for which it waits behind reads that fail.
	HistoryTimeout = 9 * time.Second
	// maxPage is the maximum size of the payloads of a page, in bytes.
	maxPage = 4 << 20
	// maxGrowing is the number of pages that may consist of several responses at the same time.
	maxGrowing = 4
	// maxInlineReads is the number of reads that a call completes in the goroutine of its source.
	maxInlineReads = 256
)

// HistorySource reads a part of a history at a router.
type HistorySource interface {
	// ReadHistory calls done once, from any goroutine. [channel.ErrUnavailable] and
	// [channel.ErrTimeout] mean that a later call can succeed. trace is the context of a span, or nil.
	ReadHistory(trace []byte, req *meshv1.ReadHistoryRequest, done func(*meshv1.ReadHistoryResponse, error))
}

// HistoryReader reads histories. It implements [hub.Histories]. All methods may be called
// concurrently.
//
// A key is in batches exactly while its one call is in progress. The source and the callbacks run without the lock.
type HistoryReader struct {
	// FailureTimeout extends [HistoryTimeout]. Set it before the first read.
	FailureTimeout *failure.Timeout
	// Channels returns the number of channels of the edge. It may be nil. Set it before the first read.
	Channels func() int

	source HistorySource
	decode func(*meshv1.Broadcast) channel.Broadcast
	queue  requestQueue

	mu      sync.Mutex // guards the fields below
	batches map[key]*batch
	growing int // calls that have a part of their page
}

// NewHistoryReader returns a reader. decode converts the broadcasts of routers.
func NewHistoryReader(source HistorySource, decode func(*meshv1.Broadcast) channel.Broadcast) *HistoryReader {
	return &HistoryReader{source: source, decode: decode, batches: map[key]*batch{}}
}

// key identifies reads that one call can serve.
type key struct {
	topic  string
	epoch  uint64
	latest int
}

// batch has the reads that wait for the next call. While a batch exists, a call is in
// progress. Reads never use the result of a call that began before them, because it can
// lack broadcasts that the edge does not receive.
type batch struct{ waiting []read }

type read struct {
	after   uint64 // offset
	repairs bool   // the hub reads to repair a gap in its deliveries, and uses whatever the history still has
	trace   []byte // nil for none
	done    func(*hub.Page, error)
}

// Read implements [hub.Histories].
func (r *HistoryReader) Read(topic string, after channel.Position, done func(*hub.Page, error)) {
	r.add(key{topic, after.Epoch, 0}, read{after: after.Offset, repairs: true, done: done})
}

// ReadForClient reads the latest broadcasts, or those after a position, for a join or a replay. If the latest ones are
// large, the page has only the first of them. A client refetches its state after a gap, so the page may have no
// broadcasts if the history does not reach back to the position. A call that serves several reads belongs to the first
// of their traces.
func (r *HistoryReader) ReadForClient(
	trace []byte, topic string, after channel.Position, latest int, done func(*hub.Page, error),
) {
	r.add(key{topic, after.Epoch, latest}, read{after: after.Offset, trace: trace, done: done})
}

func (r *HistoryReader) add(k key, one read) {
	r.mu.Lock()
	b := r.batches[k]
	if b != nil {
		b.waiting = append(b.waiting, one)
		r.mu.Unlock()
		return
	}

	r.batches[k] = &batch{}
	r.mu.Unlock()
	r.begin(k, []read{one})
}

// begin calls the owner for a list of reads. The first broadcast is the earliest that any
// of them needs.
func (r *HistoryReader) begin(k key, reads []read) {
	c := &historyCall{reader: r, key: k, reads: reads, page: &hub.Page{}, epoch: k.epoch, latest: k.latest}
	c.queued = r.queue.clock()
	c.deadline = time.Now().Add(r.FailureTimeout.Extend(clientPatience))

	after, newest := reads[0].after, reads[0].after
	for _, one := range reads {
		after = min(after, one.after)
		newest = max(newest, one.after)
		c.repairs = c.repairs || one.repairs
		if c.trace == nil {
			c.trace = one.trace
		}
	}

	if k.epoch != 0 && !c.repairs {
		c.required = &newest
	}
	c.next(after)
}

// historyCall reads one page, which can need several requests.
type historyCall struct {
	reader   *HistoryReader
	key      key
	reads    []read
	required *uint64 // no read can use a history that lacks a broadcast after this offset; may be nil
	trace    []byte
	repairs  bool          // the hub waits for it
	queued   time.Duration // start of its wait, by [requestQueue.clock]
	deadline time.Time     // of its wait in the queue, unless it repairs
	failing  time.Duration // of its failed requests and their pauses since the last response, without the queue
	page     *hub.Page
	bytes    int
	epoch    uint64 // of the next request
	after    uint64 // of the next request
	latest   int    // of the next request
	growing  bool   // it counts towards [maxGrowing]
}

// next queues the request for the broadcasts after an offset.
func (c *historyCall) next(after uint64) {
	r, channels := c.reader, 0
	if r.Channels != nil {
		channels = r.Channels()
	}

	c.after = after
	fits := r.queue.add(c, channels)
	if !fits {
		c.refuse()
		return
	}
	r.beginRequests()
}

// refuse ends a call for which the queue has no room or no time.
func (c *historyCall) refuse() { go c.end(queue.RefusalError{RetryAfter: backoff.Soon()}) }

// beginRequests gives the free places to the calls that wait, and refuses those that have waited too long.
func (r *HistoryReader) beginRequests() {
	for c := r.queue.take(); c != nil; c = r.queue.take() {
		starved := r.queue.clock()-c.queued >= r.FailureTimeout.Extend(HistoryTimeout)
		if starved {
			r.queue.finished(0)
			go c.end(channel.ErrUnavailable)
		} else {
			c.request()
		}
	}

	for _, c := range r.queue.takeOverdue() {
		c.refuse()
	}
}

func (c *historyCall) request() {
	req := &meshv1.ReadHistoryRequest{Topic: c.key.topic, Epoch: c.epoch, Offset: c.after, Latest: uint32(c.latest)} //nolint:gosec // a small number
	if c.required != nil {
		req.RequiredAfter = new(max(*c.required, c.after))
	}

	r, sent := c.reader, time.Now()
	r.source.ReadHistory(c.trace, req, func(resp *meshv1.ReadHistoryResponse, err error) {
		if err != nil {
			go c.fail(err, time.Since(sent)) // a source can refuse immediately, while the caller holds a lock
			return
		}

		r.queue.finished(0)
		r.beginRequests()
		c.handle(resp)
	})
}

// retryInterval is the time between two calls while no router has the history.
const retryInterval = 50 * time.Millisecond

// fail handles a request that has ended with an error after some time.
func (c *historyCall) fail(err error, took time.Duration) {
	// A client repeats a refused join itself, but a refused repair would end all channels of its topic.
	unanswered := errors.Is(err, channel.ErrUnavailable) || errors.Is(err, channel.ErrTimeout)
	again := unanswered || (c.repairs && errors.Is(err, channel.ErrOverloaded))
	if !again {
		took = 0 // a final error is a result, so the queue has lost no time
	}

	r := c.reader
	r.queue.finished(took)
	r.beginRequests()

	c.failing += took
	if again && c.failing < r.FailureTimeout.Extend(HistoryTimeout) {
		c.failing += retryInterval
		time.AfterFunc(retryInterval, func() { c.next(c.after) })
		return
	}
	c.end(err)
}

// handle adds a response to the page. The call then ends, unless it needs another request: from an earlier offset if
// some of the latest broadcasts may be missing, or for the continuation if the page has not reached the end.
func (c *historyCall) handle(resp *meshv1.ReadHistoryResponse) {
	c.failing = 0
	last := channel.Position{Epoch: resp.GetEpoch(), Offset: resp.GetOffset()}
	interrupted := !resp.GetComplete() || last.Epoch != c.page.Last.Epoch
	if len(c.page.Broadcasts) > 0 && interrupted {
		c.page, c.bytes = &hub.Page{}, 0 // the beginning of the page has expired
	}
	c.page.Last = last
	c.page.Erased = resp.GetErasedOffset()
	c.page.Broadcasts = slices.Grow(c.page.Broadcasts, len(resp.GetMessages()))
	for _, b := range resp.GetMessages() {
		d := c.reader.decode(b)
		d.Published = b.GetPublishedUs()
		c.page.Broadcasts = append(c.page.Broadcasts, d)
		c.bytes += len(d.Payload)
	}

	switch n := len(c.page.Broadcasts); {
	case n == 0, resp.GetAllLatest():
	case n < c.latest && c.page.Broadcasts[0].Position.Offset > 1: // the size of a response may have cut off the older ones
		after := last.Offset - min(last.Offset, uint64(c.latest)) //nolint:gosec // positive
		c.page = &hub.Page{}
		c.bytes = 0
		c.epoch = last.Epoch
		c.latest = 0
		c.next(after)
		return
	case c.page.Broadcasts[n-1].Position != last && c.bytes < maxPage:
		reserved := c.mayGrow()
		if reserved {
			c.next(c.page.Broadcasts[n-1].Position.Offset)
			return
		}
	}
	c.end(nil)
}

// mayGrow reports whether the call may keep its page while it waits for more.
func (c *historyCall) mayGrow() bool {
	r := c.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.growing && r.growing < maxGrowing {
		c.growing = true
		r.growing++
	}
	return c.growing
}

// end passes the page to all reads, and begins the next call.
func (c *historyCall) end(err error) {
	r := c.reader
	r.mu.Lock()
	if c.growing {
		r.growing--
	}
	waiting := r.batches[c.key].waiting
	if len(waiting) > 0 {
		r.batches[c.key] = &batch{}
	} else {
		delete(r.batches, c.key)
	}
	r.mu.Unlock()

	if len(waiting) > 0 {
		r.begin(c.key, waiting)
	}
	if len(c.reads) > maxInlineReads { // the source has the responses of other calls to pass on
		go c.complete(err)
	} else {
		c.complete(err)
	}
}

func (c *historyCall) complete(err error) {
	for _, one := range c.reads {
		if err != nil {
			one.done(nil, err)
		} else {
			one.done(c.page, nil)
		}
	}
}
