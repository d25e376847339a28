package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/subscription"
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
	// A planned stop of a router is no interruption if another router takes over.
	// OnGap, if set, is called when messages of such a topic are lost, because its history
	// does not have them any more, or when messages of any topic were erased before they
	// arrived. All later messages are delivered, so reload the state of the topic in this
	// function. All functions run on the goroutine that ranges over
	// the messages. Without OnInterrupted, a subscription that keeps failing logs a warning
	// with the default logger of package slog.
	OnSubscribed  func(router string)
	OnInterrupted func(err error)
	OnGap         func(topic string)
}

func (s Subscription) topics() (topics []*routerv1.TopicSubscription) {
	for _, pattern := range s.Topics {
		topics = append(topics, &routerv1.TopicSubscription{Pattern: pattern})
	}
	for topic, cursor := range s.Since {
		topics = append(topics, &routerv1.TopicSubscription{Pattern: topic, Since: &cursor})
	}
	return topics
}

// Subscribe returns the messages of a subscription. When a router fails or shuts down,
// Subscribe continues with another router; after a planned stop, no message is lost or
// repeated. It ends without an error when ctx ends. An error is always the last value, and
// means that the subscription is invalid or not allowed. If the loop is too slow, the
// subscription is interrupted and started again.
func (c *Client) Subscribe(ctx context.Context, s Subscription) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		h := handler{s, yield}
		l := subscription.New(s.topics(), c.patience.Extend(movePatience), c.patience, h)
		interrupted := func(err error, failures int) {
			for _, err := range l.Failed(err) {
				h.report(err)
			}
			if s.OnInterrupted == nil {
				c.warnOnce(ctx, failures, err)
			}
		}

		err := c.follow(ctx, interrupted, func(r router) (bool, error) { return l.Listen(ctx, r.open) })
		if err != nil {
			yield(Message{}, fmt.Errorf("subscribe %w", err))
		}
	}
}

// open is a [subscription.Opener].
func (r router) open(ctx context.Context, request *routerv1.SubscribeRequest) (subscription.Stream, error) {
	return r.Subscribe(ctx, request)
}

// follow keeps a stream open, at one router after the other. listen runs the stream until
// it fails, and reports whether it was active. follow returns an error if further attempts
// would fail as well, and nil when ctx ends or the caller left the range loop.
// interrupted receives each error, and the number of attempts that have failed in a row.
func (c *Client) follow(
	ctx context.Context, interrupted func(err error, failures int), listen func(router) (active bool, err error),
) error {
	failures := 0
	brief := 0 // confirmed streams in a row that failed before steadyTime
	for {
		current := c.current.Load()
		began := time.Now()
		active, err := listen(c.router(current))
		awaitPassedDeadline(ctx)
		switch {
		case errors.Is(err, errStopped) || ctx.Err() != nil:
			return nil //nolint:nilerr // the caller ended it
		case final(err):
			return fmt.Errorf("through %s: %w", c.router(current).address, err)
		}

		// A router can confirm each attempt and then fail, as when it cannot read the history of one topic.
		if subscription.Lost(err) || time.Since(began) >= steadyTime {
			brief = 0
		}
		failures++
		if active {
			failures = brief
			brief++
		}
		interrupted(err, failures)

		keepRouter := active && subscription.Lost(err)
		if !keepRouter {
			c.failover(current)
		}

		othersUntried := !active && failures < len(c.routers)
		if othersUntried {
			continue
		}
		slept := pause(ctx, failures/len(c.routers))
		if !slept {
			return nil
		}
	}
}

const (
	// steadyTime is how long a confirmed stream must last to end the backoff of such streams.
	steadyTime = time.Second
	// quietRounds is how often all routers may fail before a warning. That takes a few seconds.
	quietRounds = 6
)

// warnOnce logs one warning for a series of failures about which no callback tells the application.
func (c *Client) warnOnce(ctx context.Context, failures int, err error) {
	if failures == quietRounds*len(c.routers) {
		//nolint:sloglint // a library has no other logger
		slog.WarnContext(ctx, "stream from skein keeps failing, retrying", "error", err)
	}
}

// errStopped means that the caller left the range loop.
var errStopped = errors.New("stopped")

// movePatience is how long a subscription that has moved may look for a router before that counts as an interruption.
const movePatience = 10 * time.Second

// handler passes the responses of a subscription to its caller.
type handler struct {
	Subscription

	yield func(Message, error) bool
}

func (h handler) report(err error) {
	if err != nil && h.OnInterrupted != nil {
		h.OnInterrupted(err)
	}
}

// Subscribed implements [subscription.Handler].
func (h handler) Subscribed(router string, lost error) error {
	h.report(lost)
	if h.OnSubscribed != nil {
		h.OnSubscribed(router)
	}
	return nil
}

// Gap implements [subscription.Handler].
func (h handler) Gap(topic string) {
	if h.OnGap != nil {
		h.OnGap(topic)
	}
}

// Message implements [subscription.Handler].
func (h handler) Message(m *routerv1.Message) error {
	wantsMore := h.yield(decode(m), nil)
	if !wantsMore {
		return errStopped
	}
	return nil
}

// final reports whether another attempt would fail as well.
func final(err error) bool {
	switch status.Code(err) { //nolint:exhaustive // the other errors are temporary
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return true
	}
	return false
}
