package handlers

import (
	"container/list"
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// pushOrder keeps a push from running beside an earlier push of its channel, or beside another call with its key. An
// edge ensures that only until the timeout, after which the backend may still work on the call.
// The zero value is ready.
type pushOrder struct {
	mu        sync.Mutex // guards the fields below, and those of the calls
	byChannel map[channelID]*pushCall
	byKey     map[string]*pushCall // the latest call of each key, while it is open or kept (kept.go)
	kept      list.List            // of *pushCall, the oldest first
	keptBytes int
}

type channelID struct{ connection, topic string }

// pushCall is one call of a handler for a push. It is open from before its wait for a place until its broadcasts are
// published.
type pushCall struct {
	channel channelID
	key     string // with its scope and the content of the push; empty for a plain push

	once       *publishedOnce // is passed from one call of a key to the next; nil for a plain push
	unanswered bool           // a call of the key has ended without a response, and none has had one since
	ended      chan struct{}  // is closed at the end; nil unless a push has waited for that
	kept       *keptCall      // nil while it is open
}

// obstacle is why a push gets no call now. The zero value means that it gets one.
type obstacle struct {
	result pushResult      // of an earlier call with its key, or the refusal during the pause after that call
	ended  <-chan struct{} // of the call for which it must wait
}

// pushInOrder serves one request for a push. It waits for open calls, but only for as long as it would in the queue.
// It then returns ErrPending, so that the edge can do something else, such as moving the client, or else ask again.
func (c call) pushInOrder(ctx context.Context, req *handlerv1.PushRequest, from origin) pushResult {
	caller := req.GetCaller()
	p := &pushCall{channel: channelID{caller.GetConnectionId(), caller.GetTopic()}}
	if from.scopedKey != "" {
		p.key = from.scopedKey + from.content
	}

	var patience <-chan time.Time
	for {
		o := c.pushes.open(p, caller)
		if o.result.resp != nil {
			p.once.linkToPublisher(trace.SpanFromContext(ctx))
			return o.result
		}
		if o.result.err != nil {
			return o.result
		}
		if o.ended == nil {
			break
		}

		if patience == nil {
			patience = time.After(c.kind.Patience(c.edgeTimeout()) - c.edge.Waited)
			c.extendWait()
		}
		if err := o.await(ctx, patience); err != nil {
			return pushResult{err: err}
		}
	}

	waited := patience != nil
	if waited && c.gate.stopped() { // only now can no open call be overtaken, and no result be missed
		result := pushResult{err: callstream.ErrStopping}
		c.endPush(ctx, p, result, ending{})
		return result
	}
	if waited { // the queue and the handler still have their whole time
		c.extendWait()
	}

	from.once = p.once
	result, how := c.pushOnce(ctx, req, from, p.unanswered)
	p.once.linkToPublisher(trace.SpanFromContext(ctx))
	c.endPush(ctx, p, result, how)
	return result
}

// await returns nil if the open call ends in time. A push whose stream has broken must give up, because its edge has
// reported a failure, and may have sent the next push of the channel.
func (o obstacle) await(ctx context.Context, patience <-chan time.Time) error {
	select {
	case <-o.ended:
	case <-ctx.Done():
	case <-patience:
		return callstream.ErrPending
	}
	return status.FromContextError(ctx.Err()).Err()
}

// open makes p the open call of its channel and its key, unless there is an obstacle. Call [call.endPush] then.
func (ps *pushOrder) open(p *pushCall, caller *handlerv1.Caller) obstacle {
	ps.mu.Lock()
	defer ps.mu.Unlock()

	earlier := ps.byKey[p.key]
	switch {
	case earlier == nil:
	case earlier.kept == nil:
		return earlier.asObstacle()
	case earlier.kept.result.isFor(caller):
		p.once = earlier.once
		return obstacle{result: earlier.kept.collect()}
	case time.Now().Before(earlier.kept.pausedUntil):
		return obstacle{result: earlier.kept.refusal()}
	}
	if ahead := ps.byChannel[p.channel]; ahead != nil {
		return ahead.asObstacle()
	}

	if ps.byChannel == nil {
		ps.byChannel, ps.byKey = map[channelID]*pushCall{}, map[string]*pushCall{}
	}
	ps.byChannel[p.channel] = p
	if p.key == "" {
		return obstacle{}
	}

	if earlier == nil {
		p.once = new(publishedOnce)
	} else {
		p.once, p.unanswered = earlier.once, earlier.unanswered
		ps.forget(earlier)
	}
	ps.byKey[p.key] = p
	return obstacle{}
}

// asObstacle lets a push wait for p, which is open. The caller holds the mutex of the order.
func (p *pushCall) asObstacle() obstacle {
	if p.ended == nil {
		p.ended = make(chan struct{})
	}
	return obstacle{ended: p.ended}
}

// endPush lets the pushes continue that wait for p, and keeps what a retry needs.
func (c call) endPush(ctx context.Context, p *pushCall, result pushResult, how ending) {
	ps := &c.pushes
	ps.mu.Lock()
	delete(ps.byChannel, p.channel)
	if p.ended != nil {
		close(p.ended)
	}

	var displaced []*keptCall
	if p.key != "" {
		displaced = c.keep(ctx, p, result, how)
	}
	ps.mu.Unlock()

	for _, k := range displaced {
		k.lost(resultForgotten)
	}
}
