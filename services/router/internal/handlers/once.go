package handlers

import (
	"context"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
)

// publishedOnce keeps the calls of one push from publishing a broadcast twice. A history would drop the duplicate,
// but not every topic has one. A nil value lets every broadcast pass.
//
// Only one call of a key is open at a time, and it owns the fields that are not atomic. Between calls, published has
// only the broadcasts of calls that have published without any failure, so a retry repeats all that may be missing.
type publishedOnce struct {
	published []broadcastID
	earlier   map[broadcastID]bool // what published had when this call began; nil for nothing
	owners    []string             // the routers that have ordered the published broadcasts

	// publisher is the span of the first call that has published its broadcasts, and cursor is the position of the
	// first broadcast that a history has stored. Both are nil until then.
	publisher atomic.Pointer[trace.SpanContext]
	cursor    atomic.Pointer[channel.Position]
}

// broadcastID identifies a broadcast among those of one push.
type broadcastID struct{ topic, key string }

// do calls publish, and remembers its broadcasts if none has failed.
func (o *publishedOnce) do(ctx context.Context, publish func() callstream.Receipt) callstream.Receipt {
	if o == nil {
		return publish()
	}

	before := len(o.published)
	if before > 0 {
		o.earlier = map[broadcastID]bool{}
		for _, id := range o.published {
			o.earlier[id] = true
		}
	}

	receipt := publish()
	o.earlier = nil
	if receipt.Failed != nil {
		o.published = o.published[:before]
		return receipt
	}

	for _, owner := range o.owners { // the reply must also follow the broadcasts that were skipped
		receipt.Owners = withOwner(receipt.Owners, owner)
	}
	o.owners = receipt.Owners
	o.publisher.CompareAndSwap(nil, new(trace.SpanContextFromContext(ctx)))
	return receipt
}

// noteStored is [callstream.Keys.Stored]. It keeps the position of the first stored broadcast for linkToPublisher.
func (o *publishedOnce) noteStored(at channel.Position) {
	if o != nil && at.Epoch != 0 {
		o.cursor.CompareAndSwap(nil, new(at))
	}
}

// linkToPublisher links the span of a retry to the call that has published the message, if that was another one.
// Without the link, the retry would look like a push whose broadcasts were lost.
func (o *publishedOnce) linkToPublisher(span trace.Span) {
	if o == nil || !span.IsRecording() {
		return
	}

	publisher := o.publisher.Load()
	if publisher == nil || publisher.Equal(span.SpanContext()) {
		return
	}

	span.AddLink(trace.Link{SpanContext: *publisher})
	span.SetAttributes(telemetry.Repeated.Bool(true))
	if cursor := o.cursor.Load(); cursor != nil {
		telemetry.SetPosition(span, telemetry.MessageID, *cursor)
	}
}

// claim records a broadcast as published, or returns false if an earlier call has published it. Only the function
// that is passed to do may call it.
func (o *publishedOnce) claim(topic, key string) bool {
	if o == nil {
		return true
	}

	id := broadcastID{topic, key}
	if o.earlier[id] {
		return false
	}
	o.published = append(o.published, id)
	return true
}

// bytes estimates the memory in use. It must not be called while a call publishes.
func (o *publishedOnce) bytes() (n int) {
	const overhead = 64
	for _, id := range o.published {
		n += overhead + len(id.topic) + len(id.key)
	}
	return n
}
