package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"google.golang.org/grpc"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// outcome is the result of one publish.
type outcome uint8

const (
	waiting outcome = iota
	accepted
	refused
)

// publisher numbers the messages of one topic and records their outcomes. All methods may
// be called concurrently.
type publisher struct {
	topic int
	index uint32 // in its stamps; consecutive among the publishers of its topic
	size  int    // of a payload

	mu       sync.Mutex // guards the fields below
	outcomes []outcome
	times    []time.Duration // of a waiting message: when it was sent; otherwise how long it waited
	inFlight int
	accepted int
	refused  int
	failed   error
}

func newPublisher(topic int, index uint32, size int) *publisher {
	return &publisher{topic: topic, index: index, size: size}
}

// newHistogram returns a histogram for 1 microsecond to 10 minutes with three digits.
func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, 600_000_000, 3) }

// record adds a duration to a histogram, limited to its range.
func record(h *hdrhistogram.Histogram, d time.Duration) {
	_ = h.RecordValue(min(max(d.Microseconds(), 1), 600_000_000)) // cannot fail, because the value is in the range
}

// begin returns the stamp of the next message.
func (p *publisher) begin(now time.Duration) stamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	seq := uint32(len(p.outcomes))
	p.outcomes = append(p.outcomes, waiting)
	p.times = append(p.times, now)
	p.inFlight++
	return stamp{p.index, seq, now}
}

// room returns how many more messages may be sent before an acknowledgement.
func (p *publisher) room(window int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return 0
	}
	return max(0, window-p.inFlight)
}

// end records the reply to a message. It ignores repeated replies.
func (p *publisher) end(seq uint64, ok bool, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if seq >= uint64(len(p.outcomes)) || p.outcomes[seq] != waiting {
		return
	}

	p.inFlight--
	p.times[seq] = now - p.times[seq]
	if ok {
		p.outcomes[seq] = accepted
		p.accepted++
	} else {
		p.outcomes[seq] = refused
		p.refused++
	}
}

// recordWaits adds the times until the replies to h.
func (p *publisher) recordWaits(h *hdrhistogram.Histogram) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for seq, o := range p.outcomes {
		if o != waiting {
			record(h, p.times[seq])
		}
	}
}

// fail stops the publisher. Waiting messages stay unacknowledged.
func (p *publisher) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = cmp.Or(p.failed, err)
}

// err returns why the publisher stopped early, or nil.
func (p *publisher) err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

// counts returns the numbers of sent, accepted and rejected messages.
func (p *publisher) counts() (sent, ok, bad int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.outcomes), p.accepted, p.refused
}

// wasAccepted reports whether a message was accepted.
func (p *publisher) wasAccepted(seq uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.outcomes[seq] == accepted
}

// sender sends the messages of one publisher. send must not be called concurrently.
type sender interface {
	send(stamps []stamp) error
}

// Bounds of one call.
const (
	maxBatch      = 1000
	maxBatchBytes = 4 << 20
)

// grpcSender publishes in batches, one call after another, so that messages keep
// their order.
type grpcSender struct {
	publisher *publisher
	client    routerv1.RouterServiceClient
	waiting   chan stamp // has room for the window of the publisher
}

func newGRPCSender(conn grpc.ClientConnInterface, p *publisher, window int) *grpcSender {
	return &grpcSender{p, routerv1.NewRouterServiceClient(conn), make(chan stamp, window)}
}

func (g *grpcSender) send(stamps []stamp) error {
	for _, s := range stamps {
		g.waiting <- s
	}
	return nil
}

// run publishes what waits until ctx ends.
func (g *grpcSender) run(ctx context.Context, clock func() time.Duration) {
	limit := min(maxBatch, max(1, maxBatchBytes/max(g.publisher.size, 1)))
	for {
		var batch []stamp
		select {
		case <-ctx.Done():
			return
		case s := <-g.waiting:
			batch = append(batch, s)
		}
		for len(batch) < limit && len(g.waiting) > 0 {
			batch = append(batch, <-g.waiting)
		}

		if err := g.publish(ctx, batch, clock); err != nil {
			if ctx.Err() == nil {
				g.publisher.fail(err)
			}
			return
		}
	}
}

func (g *grpcSender) publish(ctx context.Context, batch []stamp, clock func() time.Duration) error {
	req := &routerv1.PublishBatchRequest{}
	for _, s := range batch {
		text := string(appendPayload(nil, s, g.publisher.size))
		req.Messages = append(req.Messages, &routerv1.PublishRequest{
			Topic: topicName(g.publisher.topic), Event: event, Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}},
		})
	}

	resp, err := g.client.PublishBatch(ctx, req)
	if err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	for i, r := range resp.GetResults() {
		g.publisher.end(uint64(batch[i].seq), r.GetError() == nil, clock())
	}
	return nil
}
