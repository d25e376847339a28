package redisstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Read implements [history.Store]. After a failover, it begins a new epoch unless this store
// knows the latest position. So only the owner of the topic should call it.
func (s *Store) Read(ctx context.Context, topic string, limits namespace.History, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	limited, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	heads := &s.queueOf(topic).heads
	before := heads.get(topic)
	c := readCall(s.root(topic), before, limits.TTL, req)
	s.send(limited, s.options.Replicas, c)
	if c.err != nil && ctx.Err() == nil {
		s.failed(topic, c.err)
	}
	switch {
	case c.err == nil:
		heads.set(topic, c.known, &before) // an append may have overtaken the read
	case errors.Is(c.err, errReplicas) && covers(before.at, c.at, req):
		c.at = before.at // the replicas have confirmed the history up to there
	default:
		return nil, c.err
	}

	page := &meshv1.ReadHistoryResponse{Epoch: c.at.Epoch, Offset: c.at.Offset}
	for i, offset := range c.offsets {
		b := &meshv1.Broadcast{}
		if err := proto.Unmarshal([]byte(c.texts[i]), b); err != nil {
			return nil, s.explain(fmt.Errorf("message %d has an unknown format: %w", offset, err))
		}
		b.Topic, b.Epoch, b.Offset = topic, c.at.Epoch, uint64(offset) //nolint:gosec // never negative
		if b.GetOffset() <= c.at.Offset {
			page.Messages = append(page.Messages, b)
		}
	}
	var since, first channel.Position
	if req.GetLatest() > 0 {
		slices.Reverse(page.GetMessages())
	} else if req.GetEpoch() != 0 {
		since = channel.Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()}
	}
	if len(page.GetMessages()) > 0 {
		first = channel.Position{Epoch: c.at.Epoch, Offset: page.GetMessages()[0].GetOffset()}
	}
	page.Complete = follow.Recovered(since, first, c.at)
	return page, nil
}

// covers reports whether a read that found head also answers req for an earlier head.
func covers(earlier, head channel.Position, req *meshv1.ReadHistoryRequest) bool {
	return earlier == head || earlier.Epoch == head.Epoch && req.GetLatest() == 0 && req.GetOffset() <= earlier.Offset
}

// readCall returns a call of read.lua.
func readCall(root string, k known, ttl time.Duration, req *meshv1.ReadHistoryRequest) *scriptCall {
	values := packed{}.text(strconv.FormatUint(req.GetEpoch(), 10))
	values = values.number(int64(min(req.GetOffset(), math.MaxInt64))) //nolint:gosec // it is in range
	values = values.number(int64(req.GetLatest())).number(history.MaxRead)
	return &scriptCall{script: readScript, root: root, known: k, ttl: ttl, values: values}
}
