package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Subscription selects the messages to receive.
type Subscription struct {
	Topics []string // topics, prefixes followed by *, such as "room:*", or "*" for all topics

	// Since selects further topics, which must have a history. The values are cursors: the
	// subscription begins after this message, or now if the cursor is empty. After an
	// interruption, it continues after the last message that it has delivered.
	Since map[string]string

	// OnSubscribed, if set, is called with the id of the router each time the
	// subscription becomes active. All later messages are delivered. OnInterrupted, if
	// set, is called when the subscription is interrupted, and when a further attempt
	// fails. Messages between the two calls may be lost, except those of topics in Since.
	// OnGap, if set, is called when messages of such a topic are lost, because its history
	// does not have them any more. All later messages are delivered, so reload the state
	// of the topic in this function. All functions run on the goroutine that ranges over
	// the messages.
	OnSubscribed  func(router string)
	OnInterrupted func(err error)
	OnGap         func(topic string)
}

func (s Subscription) request() *routerv1.SubscribeRequest {
	req := &routerv1.SubscribeRequest{}
	for _, pattern := range s.Topics {
		req.Topics = append(req.Topics, &routerv1.TopicSubscription{Pattern: pattern})
	}
	for topic, cursor := range s.Since {
		req.Topics = append(req.Topics, &routerv1.TopicSubscription{Pattern: topic, Since: &cursor})
	}
	return req
}

// Subscribe returns the messages of a subscription. When a router fails or shuts down,
// Subscribe continues with another router. It ends without an error when ctx ends. An
// error is always the last value, and means that the subscription is invalid or not
// allowed. If the loop is too slow, the subscription is interrupted and started again.
func (c *Client) Subscribe(ctx context.Context, s Subscription) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		s := s
		s.Since = maps.Clone(s.Since) // listen changes it
		err := c.follow(ctx, s.OnInterrupted, func(r router) (bool, error) { return listen(ctx, r, s, yield) })
		if err != nil {
			yield(Message{}, fmt.Errorf("subscribe %w", err))
		}
	}
}

// follow keeps a stream open, at one router after the other. listen runs the stream until
// it fails, and reports whether it was active. follow returns an error if further attempts
// would fail as well, and nil when ctx ends or the caller left the range loop.
func (c *Client) follow(ctx context.Context, interrupted func(error), listen func(router) (active bool, err error)) error {
	for failures := 0; ; {
		current := c.current.Load()
		active, err := listen(c.router(current))
		switch {
		case errors.Is(err, errStopped) || ctx.Err() != nil:
			return nil //nolint:nilerr // the caller ended it
		case final(err):
			return fmt.Errorf("through %s: %w", c.router(current).address, err)
		}
		if interrupted != nil {
			interrupted(err)
		}
		if !active || !again(err) {
			c.failover(current)
		}
		failures++
		if active {
			failures = 0
		}
		if (active || failures >= len(c.routers)) && !pause(ctx, failures/len(c.routers)) {
			return nil
		}
	}
}

// errStopped means that the caller left the range loop.
var errStopped = errors.New("stopped")

// listen subscribes once. active reports whether the router confirmed the subscription.
// listen updates the cursors in s.
func listen(ctx context.Context, r router, s Subscription, yield func(Message, error) bool) (active bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := r.Subscribe(ctx, s.request())
	if err != nil {
		return false, err
	}
	for {
		step, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return active, status.Error(codes.Unavailable, "the router ended the subscription")
		}
		if err != nil {
			return active, err
		}
		switch kind := step.GetKind().(type) {
		case *routerv1.SubscribeResponse_Subscribed:
			active = true
			if s.OnSubscribed != nil {
				s.OnSubscribed(kind.Subscribed.GetRouter())
			}
		case *routerv1.SubscribeResponse_Resumed:
			topic := kind.Resumed.GetTopic()
			s.Since[topic] = kind.Resumed.GetCursor()
			if !kind.Resumed.GetRecovered() && s.OnGap != nil {
				s.OnGap(topic)
			}
		case *routerv1.SubscribeResponse_Message:
			m := decode(kind.Message)
			if !yield(m, nil) {
				return active, errStopped
			}
			if _, resumes := s.Since[m.Topic]; resumes {
				s.Since[m.Topic] = m.Cursor
			}
		}
	}
}

// again reports whether to subscribe to the same router again: it ended the subscription
// only because messages were lost.
func again(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || status.Code(err) == codes.Aborted
}

// final reports whether another attempt would fail as well.
func final(err error) bool {
	switch status.Code(err) { //nolint:exhaustive // the other errors are temporary
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return true
	}
	return false
}
