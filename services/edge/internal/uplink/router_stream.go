package uplink

import (
	"crypto/rand"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// routerStream is the edge's state for one stream to a router. It is never reused, and passes through these stages,
// although it can end at any of them:
//   - Opened: the router is still unknown.
//   - Greeted: the router's hello has set id, incarnation and process.
//   - Attached: the router has reported a view. Unless it is a bootstrap stream, it now takes the interests and
//     publishes for this router, until a newer stream replaces it.
//   - Detached: the stream has ended, and the publishes in its window have failed or returned to their flows.
//
// Three independent sequences count its traffic: the edge numbers its interest steps and its publishes, and the
// router numbers its deliveries.
type routerStream struct {
	// Static after construction.
	bootstrap bool // bootstrap stream: receives views, but sends no interests or publishes
	out       *queue.Queue[item]
	calls     *calls // from the router

	// Safe for concurrent use.
	load       queue.Congestion // rejects the busiest topics while out is congested
	received   atomic.Uint64    // number of the last delivery
	heartbeats atomic.Uint64    // from the router

	// Owned by the stream's sender until the stream ended, then by the core.
	lastPacked atomic.Uint64 // seq of the last publish that was passed to gRPC
	dismissed  bool          // the router has ended the stream because this edge was silent
	timedOut   bool          // this edge has ended it because the router was silent
	left       bool          // the router has ended it because it stops as planned

	// The core's mu guards all remaining fields. Only the stream's receiver writes the first five, so it may read
	// them without the lock.
	id          string // of the router, "" before its hello
	incarnation uint64
	site        string
	process     *process // of the router, set by its hello
	view        *view    // last view that the router reported; nil before the first

	lastStep  uint64 // seq of the last interest step
	ackedStep uint64 // last step that the router acknowledged
	ackedView uint64 // hash of the router's view at this acknowledgement
	session   uint64 // of the deliveries; 0 if the router has named none
	delivered uint64 // number of the last delivery that the hub has

	announcement        // owned by [interests]
	window       window // owned by [publisher]
	lag          lag    // owned by [gapDetector]
}

// router identifies the process at the other end. It needs the hello.
func (s *routerStream) router() ring.Member { return ring.Member{ID: s.id, Incarnation: s.incarnation} }

// leaving reports whether the router's own last view lists it as leaving.
func (s *routerStream) leaving() bool {
	return stateOf(s.view.members, s.id, s.incarnation) == cluster.StateLeaving
}

// item is one entry in the queue to a router. Only one field besides size is set. An
// item with only a size confirms deliveries.
type item struct {
	interest *meshv1.Interest
	publish  *publish
	response *meshv1.EdgeResponse
	fenced   uint64 // a number from the router, returned to show that its earlier messages are processed
	size     int    // approximate encoded size
}

// fixedSize is the approximate encoded size of an item without names and payload.
const fixedSize = 32

func newRouterStream(bootstrap bool, limit int, handler Calls) *routerStream {
	s := &routerStream{
		bootstrap: bootstrap,
		out:       queue.New(limit, item.cost),
		load:      queue.Congestion{Limit: limit},
	}
	s.calls = newCalls(handler, s.push)
	return s
}

// cost limits only publishes. Interests are never rejected, the number of responses is
// limited, and a blocked stream ends soon.
func (i item) cost() int {
	if i.publish == nil {
		return 0
	}
	return i.size
}

// pack combines items into one message. Only the sender of the stream calls it. It
// skips publishes that have timed out in the queue.
func (s *routerStream) pack(items []item) *meshv1.AttachRequest {
	m := &meshv1.AttachRequest{Received: s.received.Load()}
	bytes := 0
	for _, it := range items {
		bytes += it.cost()
		switch {
		case it.publish != nil:
			claimed := it.publish.state.CompareAndSwap(queued, packed)
			if !claimed {
				continue
			}
			if m.Publishes == nil {
				m.Publishes = make([]*meshv1.Publish, 0, len(items))
			}
			m.Publishes = append(m.Publishes, &it.publish.message)
		case it.interest != nil:
			m.Interest = append(m.Interest, it.interest)
		case it.response != nil:
			m.Responses = append(m.Responses, it.response)
		case it.fenced != 0:
			m.Fenced = it.fenced
		}
	}

	if n := len(m.GetPublishes()); n > 0 {
		s.lastPacked.Store(m.GetPublishes()[n-1].GetSeq())
	}
	s.load.Done(bytes)
	s.calls.releaseSlots(m.GetResponses())
	return m
}

// push queues an item that is never rejected.
func (s *routerStream) push(it item) { s.out.Add(it) }

// sendStep queues one interest step and returns its seq. The caller must not use interest
// afterwards.
func (s *routerStream) sendStep(interest *meshv1.Interest) uint64 {
	s.lastStep++
	interest.Seq = s.lastStep

	size := fixedSize
	for _, topics := range [2][]string{interest.GetAdd(), interest.GetRemove()} {
		for _, topic := range topics {
			size += len(topic) + 3
		}
	}
	s.push(item{interest: interest, size: size})
	return s.lastStep
}

// ping queues an empty interest step and returns its seq. The router acknowledges it behind its queued deliveries.
func (s *routerStream) ping(adopted view) uint64 {
	return s.sendStep(&meshv1.Interest{View: adopted.hash})
}

// publish is one publish and its protobuf messages, in one allocation.
type publish struct {
	done  func(error) // called once, outside the core's lock
	since time.Time   // time of the publish

	// state settles the race between the stream's sender and the timeout: only one of them can take the publish out
	// of the state queued. After the client has received an error, the publish must not be sent any more, because
	// later publishes may already be sent. A retry sets the state back to queued.
	state atomic.Uint32

	message    meshv1.Publish
	broadcast  meshv1.Broadcast
	connection meshv1.Connection
}

// States of a publish.
const (
	queued  uint32 = iota // in the buffer of a flow or the queue of a stream
	packed                // packed into a message
	expired               // timed out in the queue of a stream
)

func newPublish(b channel.Broadcast, done func(error), now time.Time) *publish {
	p := &publish{done: done, since: now}
	p.broadcast.Topic = b.Topic
	p.broadcast.Event = b.Event
	p.broadcast.SkipHistory = b.SkipHistory
	p.broadcast.Payload = b.Payload
	p.broadcast.Trace = b.Trace
	p.broadcast.LatestKey = b.Latest
	p.broadcast.PublishedUs = microseconds(time.Now()) // now can be older by one tick interval
	p.broadcast.Encoding = meshv1.Encoding_ENCODING_JSON
	if b.Binary {
		p.broadcast.Encoding = meshv1.Encoding_ENCODING_BINARY
	}

	if b.Except != (channel.Connection{}) || b.ExceptUser != "" {
		p.connection.Edge = b.Except.Edge
		p.connection.Id = b.Except.ID
		p.connection.Incarnation = b.Except.Incarnation
		p.connection.User = b.ExceptUser
		p.broadcast.Except = &p.connection
	}
	p.message.Broadcast = &p.broadcast

	// A key makes it safe to retry the publish after a broken stream.
	switch {
	case !b.Durable: // no history would recognize a duplicate
	case b.Key != "":
		key, content := pushkey.Cut(b.Key)
		p.message.Key = []byte(key)
		p.message.Content = []byte(content)
	default:
		p.message.Key = newKey()
	}
	return p
}

// newKey returns a key that no other publish has.
func newKey() []byte {
	key := make([]byte, 16)
	_, _ = rand.Read(key) // never returns an error
	return key
}

func (p *publish) size() int {
	b := &p.broadcast
	return fixedSize + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload()) + len(b.GetTrace())
}

// Decode returns the broadcast of a router.
func Decode(b *meshv1.Broadcast) channel.Broadcast {
	d := channel.Broadcast{
		Topic:       b.GetTopic(),
		Event:       b.GetEvent(),
		Payload:     b.GetPayload(),
		Trace:       b.GetTrace(),
		SkipHistory: b.GetSkipHistory(),
		Latest:      b.GetLatestKey(),
		Binary:      b.GetEncoding() == meshv1.Encoding_ENCODING_BINARY,
		Position:    channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()},
	}
	if e := b.GetExcept(); e != nil {
		d.Except = channel.Connection{Edge: e.GetEdge(), ID: e.GetId(), Incarnation: e.GetIncarnation()}
		d.ExceptUser = e.GetUser()
	}
	return d
}

// window holds the publishes in flight on one stream, so that an acknowledgement finds its publish by seq. entries[i]
// has the seq base+i+1, and the first seq is 1. Publishes can complete in any order, so a completed one leaves an
// empty entry until compact removes it. All entries before head are empty.
type window struct {
	base    uint64 // seq of entries[0], minus 1
	entries []windowEntry
	head    int // number of completed entries at the front
}

// windowEntry is a publish that was queued for a stream. Its publish is nil after the
// response.
type windowEntry struct {
	flow    *flow
	publish *publish
}

func (w *window) next() uint64 { return w.base + uint64(len(w.entries)) + 1 }

func (w *window) push(entry windowEntry) { w.entries = append(w.entries, entry) }

// take removes and returns the publish with the given seq. It returns an empty value if
// the publish is already completed.
func (w *window) take(seq uint64) windowEntry {
	i := seq - w.base - 1 // wraps around for a seq at or below base
	if i >= uint64(len(w.entries)) {
		return windowEntry{}
	}

	entry := w.entries[i]
	w.entries[i] = windowEntry{}
	w.compact()
	return entry
}

// compact removes completed entries at the front when they are at least half of all
// entries, so that each entry is moved at most once on average.
func (w *window) compact() {
	for w.head < len(w.entries) && w.entries[w.head].publish == nil {
		w.head++
	}
	if w.head == 0 || w.head < len(w.entries)/2 {
		return
	}

	n := copy(w.entries, w.entries[w.head:])
	clear(w.entries[n:])
	w.base += uint64(w.head) //nolint:gosec // an index
	w.entries = w.entries[:n]
	w.head = 0
}
