package topiclog

import (
	"context"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Trace records the time that messages and reads spend on the store. Each method returns nil if it
// records nothing, and otherwise the function that receives the result. All of them must only record.
type Trace interface {
	// Append includes the wait for earlier appends of the topic.
	Append(b *meshv1.Broadcast) func(publish.Outcome)
	// Await is for a message that is not appended, but must not overtake the appends in progress.
	Await(b *meshv1.Broadcast) func(publish.Outcome)
	// Read is called without a lock.
	Read(ctx context.Context, req *meshv1.ReadHistoryRequest) func(*meshv1.ReadHistoryResponse, error)
}

// traceOutcomes wraps Deliver and Done so that they end the trace of a request, which tracedAppend has put into its
// field Stored. Every request leaves the logs through one of the two.
func (c *Config) traceOutcomes() {
	deliver, done := c.Deliver, c.Done

	c.Deliver = func(r publish.Request, b *meshv1.Broadcast) {
		if r.Stored != nil {
			r.Stored(publish.Outcome{Position: channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}})
		}
		deliver(r, b)
	}

	c.Done = func(r publish.Request, o publish.Outcome) {
		if r.Stored != nil {
			r.Stored(o)
		}
		done(r, o)
	}
}

// tracedAppend begins the trace of a request that is about to enter the log.
func (l *Logs) tracedAppend(r publish.Request) publish.Request {
	b := r.GetBroadcast()
	if len(b.GetTrace()) == 0 || l.config.Trace == nil {
		return r
	}

	s, inStore := l.log.(*stored)
	switch {
	case !inStore:
	case l.Has(r.Topic()) && !s.skipsStore(r):
		r.Stored = l.config.Trace.Append(b)
	case s.Appends(r.Topic()):
		r.Stored = l.config.Trace.Await(b)
	}
	return r
}

// tracedRead returns a reader that traces read, which may be nil.
func (l *Logs) tracedRead(req *meshv1.ReadHistoryRequest, read Reader) Reader {
	if read == nil || l.config.Store == nil || l.config.Trace == nil {
		return read
	}

	return func(ctx context.Context) (*meshv1.ReadHistoryResponse, error) {
		end := l.config.Trace.Read(ctx, req)
		page, err := read(ctx)
		if end != nil {
			end(page, err)
		}
		return page, err
	}
}
