package redisstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Read implements [history.Store]. After a failover, it begins a new epoch unless this store
// knows the latest position. So only the owner of the topic should call it.
func (s *Store) Read(
	ctx context.Context, topic string, limits namespace.History, req *meshv1.ReadHistoryRequest,
) (*meshv1.ReadHistoryResponse, error) {
	s.awaitFirstAttempt()
	c, before, err := s.read(ctx, topic, limits, req)
	if err != nil && ctx.Err() == nil {
		s.noteFailure(topic, err)
	}
	switch {
	case errors.Is(err, errReplicas) && covers(before.at, c.at, req):
		c.at = before.at // the replicas have confirmed the history up to there
	case err != nil:
		return nil, err
	}

	page := &meshv1.ReadHistoryResponse{Epoch: c.at.Epoch, Offset: c.at.Offset}
	page.AllLatest = req.GetLatest() > 0

	// read.lua adds an offset without a body in two cases. After a position, it is the offset of the last erased
	// message. In a read of the latest messages, it is 0, and means that the size limit has left some out.
	offsets := c.offsets
	if n := len(c.texts); len(offsets) > n {
		page.ErasedOffset = min(uint64(offsets[n]), c.at.Offset) //nolint:gosec // never negative
		page.AllLatest = false
		offsets = offsets[:n]
	}

	page.Messages = slices.Grow(page.GetMessages(), len(offsets))
	var body []byte // Unmarshal copies what it keeps
	for i, offset := range offsets {
		b := &meshv1.Broadcast{}
		body = append(body[:0], c.texts[i]...)
		if err := proto.Unmarshal(body, b); err != nil {
			return nil, s.explain(fmt.Errorf("message %d has an unknown format: %w", offset, err))
		}
		b.Topic = topic
		b.Epoch, b.Offset = c.at.Epoch, uint64(offset) //nolint:gosec // never negative

		// A failover could still lose the messages after this head.
		if b.GetOffset() <= c.at.Offset {
			page.Messages = append(page.Messages, b)
		}
	}

	var since, first channel.Position
	if req.GetLatest() > 0 {
		slices.Reverse(page.GetMessages()) // the script has read backwards from the head
	} else if req.GetEpoch() != 0 {
		since = channel.Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()}
	}
	if len(page.GetMessages()) > 0 {
		first = channel.Position{Epoch: c.at.Epoch, Offset: page.GetMessages()[0].GetOffset()}
	}
	page.Complete = follow.Recovered(since, first, c.at)
	return page, nil
}

// covers reports whether a read that found head can be cut off at an earlier head, and still answer req. When too few
// replicas confirm head, clients can then still resume up to the earlier, confirmed one. A read of the latest messages
// would be too short after the cut.
func covers(earlier, head channel.Position, req *meshv1.ReadHistoryRequest) bool {
	if earlier == head {
		return true
	}
	return earlier.Epoch == head.Epoch && req.GetLatest() == 0 && req.GetOffset() <= earlier.Offset
}

// read runs read.lua, after it has ended the history if that is lost. It also returns the head that was known before.
func (s *Store) read(
	ctx context.Context, topic string, limits namespace.History, req *meshv1.ReadHistoryRequest,
) (c *scriptCall, before knownHead, err error) {
	if req.GetEpoch() == 0 && req.GetLatest() == 0 {
		if last := s.sharedHead(ctx, topic); last != nil {
			return last, last.knownHead, nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	values := packed{}.text(strconv.FormatUint(req.GetEpoch(), 10))
	values = values.number(int64(min(req.GetOffset(), math.MaxInt64)))
	values = values.number(int64(req.GetLatest())).number(int64(history.Limit(req)))
	values = values.number(int64(min(history.RequiredAfter(req), math.MaxInt64)))
	values = values.number(history.MaxRead)
	r := request{script: &readScript, topic: topic, slot: slotOf(topic), root: s.root(topic), limits: limits}
	r.values = values

	for {
		entry, before := s.heads.entryFor(topic)
		c = &scriptCall{request: r, knownHead: before}
		if s.options.Replicas == 0 {
			s.sendDirectly(ctx, 0, c)
		} else {
			// Reads in a queue share one WAIT, instead of occupying a connection each.
			finished := await(ctx, func(done func()) { s.queues.add(&queuedCall{scriptCall: c, done: done}) })
			if !finished {
				return nil, before, s.explain(ctx.Err())
			}
		}
		if c.err == nil {
			s.heads.set(entry, c.knownHead, &before) // an append may have overtaken the read
		}
		if !errors.Is(c.err, errLost) {
			return c, before, c.err
		}

		// A read cannot end a lost history, because that is a write, which needs its turn among the topic's appends.
		end := appendCall(topic, limits, nil)
		end.onlyIfLost = true
		finished := await(ctx, func(done func()) { s.enqueue(end, nil, done) })
		if !finished {
			return nil, before, s.explain(ctx.Err())
		}
		if end.err != nil {
			return end, knownHead{}, end.err
		}
	}
}

// sharedHead returns the result of a running call of [Store.Last], or nil. The first join of a topic asks for the head
// twice, through Last and through a read. No append of this store can be acknowledged before that call has finished, so
// its result serves both.
func (s *Store) sharedHead(ctx context.Context, topic string) *scriptCall {
	last, finished := s.queues.pendingHead(topic)
	if last == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, shareTime)
	defer cancel()
	if !wait.For(ctx, finished) || last.err != nil {
		return nil
	}
	return last
}

// await starts a call, and reports whether it is done before ctx ends. If not, the call continues in the background,
// and the caller must not read its result.
func await(ctx context.Context, start func(done func())) bool {
	finished := make(chan struct{})
	start(func() { close(finished) })
	select {
	case <-finished:
		return true
	case <-ctx.Done():
		return false
	}
}
