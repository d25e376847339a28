package client

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// batcher collects the messages that are published during a call, and sends them in the
// next call. It contains only messages whose callers wait.
//
// It is idle or sending. While it is sending, one goroutine makes one call at a time. That goroutine ends under the
// same lock under which it finds nothing waiting, so an idle batcher has no messages.
type batcher struct {
	client  *Client
	running sync.WaitGroup // of the goroutine that sends

	mu      sync.Mutex // guards the fields below
	sending bool
	waiting []*pending
}

// pending is a message that waits for a call, or that is part of the current one.
type pending struct {
	message *routerv1.PublishRequest
	done    chan Result // buffered, because the caller may have stopped waiting
}

// publish does the same as [Client.publish], in one call with other messages.
func (b *batcher) publish(ctx context.Context, m *routerv1.PublishRequest) (Receipt, error) {
	p := &pending{m, make(chan Result, 1)}
	b.add(moveTrace(ctx, m), p)

	select {
	case r := <-p.done:
		return r.Receipt, r.Err
	case <-ctx.Done():
	}

	err := status.FromContextError(ctx.Err()).Err()
	withdrawn := b.withdraw(p)
	return Receipt{}, conclude(err, !withdrawn)
}

func (b *batcher) add(ctx context.Context, p *pending) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.waiting = append(b.waiting, p)
	if !b.sending {
		b.sending = true
		ctx := context.WithoutCancel(ctx)
		b.running.Go(func() { b.send(ctx) })
	}
}

// withdraw removes a message that is not sent yet. It returns false if the message is
// part of the current call.
func (b *batcher) withdraw(p *pending) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	i := slices.Index(b.waiting, p)
	if i < 0 {
		return false
	}
	b.waiting = slices.Delete(b.waiting, i, i+1)
	return true
}

// send calls the router until no message is pending. ctx has only the values of the first
// caller's context, without its trace.
func (b *batcher) send(ctx context.Context) {
	for batch := b.next(); batch != nil; batch = b.next() {
		messages := make([]*routerv1.PublishRequest, 0, len(batch))
		for _, p := range batch {
			messages = append(messages, p.message)
		}

		keyed := slices.ContainsFunc(batch, func(p *pending) bool { return p.message.GetIdempotencyKey() != "" })
		ctx, cancel := b.client.bounded(ctx, b.client.timeoutFor(keyed))
		results := b.client.publishAll(ctx, messages)
		cancel()

		for i, p := range batch {
			p.done <- results[i]
		}
	}
}

// next removes and returns the messages of the next call. It returns nil if no message is
// pending; the goroutine then ends.
func (b *batcher) next() []*pending {
	b.mu.Lock()
	defer b.mu.Unlock()

	if len(b.waiting) == 0 {
		b.sending = false
		return nil
	}

	n, bytes := 0, 0
	for n < min(len(b.waiting), maxBatch) {
		bytes += proto.Size(b.waiting[n].message)
		if n > 0 && bytes > maxBatchBytes { // a larger message goes alone
			break
		}
		n++
	}

	batch := slices.Clone(b.waiting[:n])
	b.waiting = slices.Delete(b.waiting, 0, n)
	return batch
}
