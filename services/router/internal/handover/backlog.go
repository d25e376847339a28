package handover

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	// aheadBytes is the size of the unsent responses at which a subscription waits for its backend.
	aheadBytes = 256 << 10
	// overhead is the memory of a response beyond its encoding.
	overhead = 128
)

var (
	errReplaced = status.Error(codes.Unavailable, "another stream continues this subscription")
	errTooLarge = status.Error(codes.ResourceExhausted, "the subscriber is too far behind to move: subscribe again")
)

// position is the content of a resume token.
type position struct {
	id   string // of the subscription; empty before the first response
	seen uint64 // number of responses up to this position
}

func (p position) token() *string {
	text := make([]byte, 0, 2*idLength+1)
	text = append(append(text, p.id...), '.')
	return new(string(strconv.AppendUint(text, p.seen, 10)))
}

func parseToken(token string) (p position, ok bool) {
	id, number, _ := strings.Cut(token, ".")
	seen, err := strconv.ParseUint(number, 10, 64)
	if err != nil || len(id) != idLength {
		return position{}, token == ""
	}
	return position{id, seen}, true
}

// backlog numbers the responses of a subscription. It also keeps the latest ones that were sent,
// because gRPC libraries and proxies discard what they have buffered when a stream breaks. It has one
// writer, the source of its session, and one current reader.
//
// items is one list: first the responses that were sent and are still kept, then the unsent ones. Only sent ones are
// forgotten, oldest first. A response keeps its number, so a new reader can continue after any that is still there.
// The responses from that point on then count as unsent again.
type backlog struct {
	memory   *memory
	erasures *erasures // of the router; nil for none

	mu          sync.Mutex // guards the fields below
	changed     sync.Cond
	items       []item
	forgotten   uint64 // number of responses before items
	next        int    // index of the first unsent item, which the reader takes next
	sentBytes   int    // size of items[:next]
	unsentBytes int    // size of items[next:]
	reader      int    // the current one; increases with each reader
	counted     int    // bytes of this backlog in memory.used
	hurried     bool   // the writer must not wait for the reader, because the session is moving
	released    bool   // memory does not count this backlog any more
	err         error  // why no more items follow

	// erase.go uses these fields, and also marks and replaces erased messages in items. Erasures are numbered.
	readerSince uint64             // number of erasures before the reader attached
	searched    uint64             // the last erasure for which screen has marked the messages in items
	reported    map[string]erasure // by topic: the latest erasure whose notice also covers messages still to be added

	// confirm.go records here what the confirmation of the current reader has told the backend. attach resets both.
	announced   uint64            // the number of the last response up to which it has reported the losses
	anticipated map[string]string // by topic: the cursor of a Resumed in items that was sent with the confirmation

	// cursors has each topic that was requested with a cursor, and its position after the last response. That is empty
	// until the topic's first Resumed. [Sessions.start] adds the topics, and [backlog.advance] moves their positions.
	cursors map[string]string
}

// item is a response. Its encoding needs half of the memory, and has no pointers for the garbage collector to follow.
type item struct {
	encoded []byte
	erased  bool      // it is an erased message, which only the current reader may still receive
	resumed bool      // it is the response Resumed
	loss    bool      // it reports missing messages: it is Erased, or Resumed with recovered false
	sentAt  time.Time // when a reader last took it, or it moved to this router; zero before that
}

func newItem(r *routerv1.SubscribeResponse) (item, error) {
	encoded, err := proto.Marshal(r)
	isResumed := r.GetResumed() != nil
	isGap := isResumed && !r.GetResumed().GetRecovered()
	return item{encoded: encoded, resumed: isResumed, loss: isGap || r.GetErased() != nil}, err
}

func (it item) bytes() int   { return overhead + len(it.encoded) }
func (it item) isLoss() bool { return it.loss }

func (it item) decoded() *routerv1.SubscribeResponse {
	r := &routerv1.SubscribeResponse{}
	_ = proto.Unmarshal(it.encoded, r) // this process has encoded it
	return r
}

// response returns a message that is only good for sending: its getters find nothing. Protobuf copies unknown fields
// as they are, so the receiver gets the original, and this router neither decodes it nor encodes it again.
func (it item) response() *routerv1.SubscribeResponse {
	r := &routerv1.SubscribeResponse{}
	r.ProtoReflect().SetUnknown(it.encoded)
	return r
}

// newBacklog returns a backlog that counts towards m until it is released.
func newBacklog(m *memory) *backlog {
	b := &backlog{memory: m, reported: map[string]erasure{}, cursors: map[string]string{}}
	b.changed.L = &b.mu
	m.backlogs.Add(1)
	return b
}

// count reports the size of the backlog to its memory. The caller holds mu.
func (b *backlog) count() {
	size := b.sentBytes + b.unsentBytes
	if b.released {
		size = 0
	}
	b.memory.used.Add(int64(size - b.counted))
	b.counted = size
}

// release frees the memory of a backlog that has no writer any more. A stalled reader can outlive it, and
// gets only as many further responses as it would have without a move.
func (b *backlog) release() {
	b.update(func() {
		end := b.next
		b.unsentBytes = 0
		for end < len(b.items) && b.unsentBytes < aheadBytes {
			b.unsentBytes += b.items[end].bytes()
			end++
		}
		b.items = slices.Clone(b.items[:end])

		b.released = true
		b.count()
		b.memory.backlogs.Add(-1)
	})
}

// update changes the backlog, and wakes its writer and readers.
func (b *backlog) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	b.changed.Broadcast()
}

// add appends a response. It waits while the reader is behind.
func (b *backlog) add(r *routerv1.SubscribeResponse) error {
	it, err := newItem(r)
	if err != nil {
		return status.Errorf(codes.Internal, "encode a response: %v", err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	for b.unsentBytes >= aheadBytes && !b.hurried && b.err == nil {
		b.changed.Wait()
	}
	if b.err != nil {
		return b.err
	}
	if b.hurried && b.memory.exceeded(b.counted) {
		return errTooLarge
	}

	b.follow(r)
	it = b.screen(r, it)
	b.items = append(b.items, it)
	b.unsentBytes += it.bytes()
	b.count()
	b.changed.Broadcast()
	return nil
}

// hurry lets the writer add responses without a reader, as long as the router has memory for them.
func (b *backlog) hurry() { b.update(func() { b.hurried = true }) }

// end lets the writer fail at once, and the reader after the last response.
func (b *backlog) end(reason error) {
	b.update(func() {
		if b.err == nil {
			b.err = reason
		}
	})
}

// attach replaces the reader with one that has seen a number of responses, unless the next one is unknown.
func (b *backlog) attach(seen uint64) (reader int, ok bool) {
	b.update(func() {
		ok = b.seek(seen)
		if ok {
			b.replaceErased()
			b.readerSince = b.erasures.total()
			b.announced, b.anticipated = 0, nil
			b.reader++
			reader = b.reader
		}
	})
	return reader, ok
}

// seek makes the first seen responses count as sent, and the others as unsent. The caller holds mu.
func (b *backlog) seek(seen uint64) bool {
	if seen < b.forgotten || seen-b.forgotten > uint64(len(b.items)) {
		return false
	}

	b.next = int(seen - b.forgotten) //nolint:gosec // at most the number of items
	all := b.sentBytes + b.unsentBytes
	b.sentBytes = 0
	for _, it := range b.items[:b.next] {
		b.sentBytes += it.bytes()
	}
	b.unsentBytes = all - b.sentBytes
	return true
}

// current reports whether no other reader has replaced a reader.
func (b *backlog) current(reader int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reader == reader
}

// retention limits the sent responses of a backlog.
type retention struct {
	bytes int  // of all of them
	ages  bool // old ones may go earlier
}

// take returns the next response, or nil if there is none yet. It fails with errErased at a loss that the confirmation
// has not reported. awaited has the topics whose Resumed the stream still owes its backend, and may be nil.
func (b *backlog) take(reader int, keep retention, awaited map[string]bool) (*routerv1.SubscribeResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.reader != reader {
		return nil, errReplaced
	}
	if b.next == len(b.items) || errors.Is(b.err, errMoved) { // the next router has the rest
		b.forget(keep)
		return nil, b.err
	}

	anticipated := b.skipAnticipated(b.items[b.next])
	admitted := anticipated || b.admit(awaited)
	if !admitted {
		return nil, errErased
	}

	b.items[b.next].sentAt = time.Now()
	it := b.items[b.next]
	b.next++
	b.sentBytes += it.bytes()
	b.unsentBytes -= it.bytes()

	b.forget(retention{bytes: keep.bytes}) // a reader that is behind may have full buffers, for any time
	b.changed.Broadcast()
	if anticipated {
		// This Resumed was sent with the confirmation, and must not be repeated. A heartbeat takes its place, because
		// the stream derives its resume token by counting the responses that take returns.
		return heartbeat(), nil
	}
	return it.response(), nil
}

// forget drops the oldest responses that were sent. The caller holds mu.
func (b *backlog) forget(keep retention) {
	for b.keepsTooMuch(keep) {
		b.sentBytes -= b.items[0].bytes()
		b.items[0] = item{}
		b.items = b.items[1:]
		b.next--
		b.forgotten++
		b.count()
	}
}

func (b *backlog) keepsTooMuch(keep retention) bool {
	if b.sentBytes > keep.bytes || b.memory.exceeded(b.sentBytes) {
		return true
	}
	return keep.ages && b.oldestExpired()
}

// oldestExpired reports whether the first response is [keptTime] old, and enough others have followed it.
func (b *backlog) oldestExpired() bool {
	return b.next > 0 && b.memory.mayDropOlder(b.sentBytes-b.items[0].bytes()) &&
		time.Since(b.items[0].sentAt) >= keptTime
}

// wake lets await check its context and its deadline.
func (b *backlog) wake() { b.update(func() {}) }

// await reports whether the deadline has passed before take has a result, or ctx ends. The caller must call wake at the
// deadline and at the end of ctx.
func (b *backlog) await(ctx context.Context, reader int, deadline time.Time) (passed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for b.reader == reader && b.next == len(b.items) && b.err == nil && ctx.Err() == nil {
		if !time.Now().Before(deadline) {
			return true
		}
		b.changed.Wait()
	}
	return false
}

// contents is a copy of a backlog for another router. It has no erased message.
type contents struct {
	items           []item
	forgotten, sent uint64             // how many responses precede items, and how many were sent, including those
	reported        map[string]erasure // as in the backlog
}

func (b *backlog) contents() contents {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.replaceErased()
	sent := b.forgotten + uint64(b.next) //nolint:gosec // an index
	return contents{slices.Clone(b.items), b.forgotten, sent, maps.Clone(b.reported)}
}

// restore numbers the responses that a new backlog has received from another router, as in [contents]. It needs the
// positions for the topics whose responses that router has forgotten.
func (b *backlog) restore(forgotten, sent uint64, positions []*meshv1.TopicPosition) {
	b.update(func() {
		for _, p := range positions {
			b.advance(p.GetTopic(), channel.Position{Epoch: p.GetEpoch(), Offset: p.GetOffset()}.String())
		}

		b.forgotten, b.hurried = forgotten, false
		b.seek(sent)
		for i := range b.items { // the stream at the other router may have sent more since the copy
			b.items[i].sentAt = time.Now()
		}
	})
}
