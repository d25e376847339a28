package api

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/handover"
)

// source is a subscriber with its subscriptions at the exchange. It implements [handover.Source].
type source struct {
	*subscriber

	server  *Server
	handles []*fanout.Subscription
	named   []*feed // the feeds of the topics that the request names; none if this source continues another one
}

// open is a [handover.Opener].
func (s *Server) open(req *routerv1.SubscribeRequest, atCut bool) (handover.Source, error) {
	filters, named, err := s.parse(req)
	if err != nil {
		return nil, err
	}

	src := &source{subscriber: newSubscriber(s.config.QueueBytes, len(filters), named), server: s}
	src.gate.Shut = atCut
	if !atCut {
		src.named = named
	}

	for _, f := range filters {
		handle, err := s.exchange.Subscribe(f, src.subscriber)
		if err != nil {
			src.Close()
			return nil, status.Error(codes.ResourceExhausted, err.Error())
		}
		src.handles = append(src.handles, handle)
	}
	return src, nil
}

// establishTime limits the wait for the other routers, and for the heads. A router that starts, or that has just lost a
// peer, needs up to half of it. One that is cut off would never finish, and its backend must learn that before its own
// watchdog fires.
const establishTime = 10 * time.Second

// Establish implements [handover.Source].
func (s *source) Establish(ctx context.Context) error {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(establishTime, cancel).Stop()

	var err error
	select {
	case <-limited.Done():
		err = status.Errorf(codes.Unavailable,
			"router %s is not connected to all routers; subscribe at another router, or try again", s.server.config.ID)
	case <-s.established:
		err = s.locate(limited)
	case <-s.ended:
		err = s.reason
	}

	if ctx.Err() != nil {
		return ended(ctx)
	}
	return err
}

// Run implements [handover.Source]. The positions of empty cursors come before any backlog, because a backend cannot
// resume these topics until it has them.
func (s *source) Run(out handover.Stream, last <-chan struct{}) error {
	var empty, others []*feed
	for _, f := range s.named {
		if f.needsHead() {
			empty = append(empty, f)
		} else if f.resumes {
			others = append(others, f)
		}
	}

	if err := s.resumeAll(out, append(empty, others...)); err != nil {
		return err
	}
	return s.server.run(s.subscriber, out, last)
}

// maxUnreadable is the number of failed topics from which the whole store seems to be down.
const maxUnreadable = 8

// resumeAll returns the first error. It continues after a few quick ones, so that the next attempts of a backend
// still bring it the other topics if one history stays unreadable.
func (s *source) resumeAll(out handover.Stream, feeds []*feed) (first error) {
	failures := 0
	for _, f := range feeds {
		began := time.Now()
		err := s.server.resume(out, f)
		if err == nil {
			continue
		}

		first = cmp.Or(first, err)
		failures++
		storeSeemsDown := failures == maxUnreadable || time.Since(began) >= optionalTime/2
		if storeSeemsDown {
			break
		}
	}
	return first
}

// Positions implements [handover.Source]. A read of a history can return messages from after the cut. The source at
// the next router needs the positions to skip these messages, and to notice if a message is missing.
func (s *source) Positions() []*meshv1.TopicPosition {
	s.mu.Lock()
	defer s.mu.Unlock()

	positions := make([]*meshv1.TopicPosition, 0, len(s.feeds))
	for topic, f := range s.feeds {
		last := f.follower.Last()
		if last.Epoch == 0 {
			continue
		}
		positions = append(positions, &meshv1.TopicPosition{
			Topic: topic, Epoch: last.Epoch, Offset: last.Offset, StartEpoch: f.first.Epoch, StartOffset: f.first.Offset,
		})
	}
	return positions
}

// Continue implements [handover.Source]. Messages after the cut may already wait for their feeds.
func (s *source) Continue(positions []*meshv1.TopicPosition) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range positions {
		f := s.feeds[p.GetTopic()]
		if f == nil {
			f = newFeed(p.GetTopic())
			s.feeds[f.topic] = f
		}

		// The start is the first message of a feed that is not placed, so a feed without a start was placed.
		f.placed = f.resumes || p.GetStartEpoch() == 0
		if !f.placed {
			f.first = channel.Position{Epoch: p.GetStartEpoch(), Offset: p.GetStartOffset()}
		}
		f.follower = follow.New(channel.Position{Epoch: p.GetEpoch(), Offset: p.GetOffset()}, f)
	}
}

// Close implements [handover.Source].
func (s *source) Close() {
	for _, h := range s.handles {
		s.server.exchange.Unsubscribe(h)
	}
}
