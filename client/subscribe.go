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

// ErrLost is in the error that ends a subscription whose messages may be lost, if [Subscription] has no function for
// that case.
var ErrLost = errors.New("messages may be lost")

// Subscription selects the messages to receive. Its functions run on the goroutine that ranges over the messages.
type Subscription struct {
	Topics []string // topics, prefixes followed by *, such as "room:*", or "*" for all topics

	// Since selects further topics, which must have a history. The values are cursors: the
	// subscription begins after this message, or now if the cursor is empty. After an
	// interruption, it continues after the last message that it has delivered.
	Since map[string]string

	// OnSubscribed, if set, is called with the id of the router each time the subscription becomes active. All later
	// messages are delivered.
	OnSubscribed func(router string)

	// OnInterrupted is called when the subscription is interrupted, and when a further attempt fails. Messages until it
	// is active again may be lost, except those of topics in Since. A planned stop of a router is no interruption if
	// another router takes over.
	//
	// Without it, an interruption that can cost messages ends the subscription with [ErrLost]. If other attempts keep
	// failing, the default logger of package slog gets a warning.
	OnInterrupted func(err error)

	// OnGap is called when messages of a topic in Since are lost, because its history does not have them any more, or
	// when messages of any topic were erased before they arrived. All later messages are delivered, so reload the state
	// of the topic in this function.
	//
	// Without it, a gap in a topic of Since ends the subscription with [ErrLost].
	OnGap func(topic string)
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
// means that the subscription is invalid or not allowed, or it is [ErrLost]. A loop that is
// too slow interrupts the subscription.
func (c *Client) Subscribe(ctx context.Context, s Subscription) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		patience := c.patience.Extend(movePatience)
		if s.OnInterrupted == nil { // giving up is final, so it waits for as long as a router can continue it
			patience = subscription.KeepTime
		}

		h := &handler{Subscription: s, yield: yield}
		l := subscription.New(s.topics(), patience, c.patience, h)
		h.listener = l
		interrupted := func(err error, failures int) error {
			for _, cause := range l.Failed(err) {
				if err := h.interrupted(cause); err != nil {
					return err
				}
			}
			if s.OnInterrupted == nil {
				c.warnOnce(ctx, failures, err)
			}
			return nil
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
// An error that it returns ends the stream for good.
func (c *Client) follow(
	ctx context.Context, interrupted func(err error, failures int) error, listen func(router) (active bool, err error),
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

		// A confirmed stream normally resets failures to 0. But a router can confirm each attempt and then fail, as
		// when it cannot read the history of one topic. So failures continues from the number of such brief streams.
		if subscription.Lost(err) || time.Since(began) >= steadyTime {
			brief = 0
		}
		failures++
		if active {
			failures = brief
			brief++
		}
		if err := interrupted(err, failures); err != nil {
			return fmt.Errorf("through %s: %w", c.router(current).address, err)
		}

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

	yield    func(Message, error) bool
	listener *subscription.Listener
}

// interrupted returns an error if the caller would miss messages without learning of it.
func (h *handler) interrupted(cause error) error {
	switch {
	case h.OnInterrupted != nil:
		h.OnInterrupted(cause)
	case h.listener.CanMiss():
		return fmt.Errorf("%w after an interruption (%w); to continue after one, set OnInterrupted", ErrLost, cause)
	}
	return nil
}

// Subscribed implements [subscription.Handler].
func (h *handler) Subscribed(router string, lost error) error {
	if lost != nil {
		if err := h.interrupted(lost); err != nil {
			return err
		}
	}

	if h.OnSubscribed != nil {
		h.OnSubscribed(router)
	}
	return nil
}

// Gap implements [subscription.Handler].
func (h *handler) Gap(topic string) error {
	if h.OnGap != nil {
		h.OnGap(topic)
		return nil
	}

	_, hasCursor := h.Since[topic]
	if !hasCursor && h.OnInterrupted != nil { // a router reports an erasure as an interruption too
		return nil
	}
	return fmt.Errorf("%w, because the history of %q has a gap; to continue after one, set OnGap", ErrLost, topic)
}

// Message implements [subscription.Handler].
func (h *handler) Message(m *routerv1.Message) error {
	wantsMore := h.yield(decode(m), nil)
	if !wantsMore {
		return errStopped
	}
	return nil
}

// final reports whether a stream must not be opened again, because it would fail as well or hide a loss.
func final(err error) bool {
	switch status.Code(err) { //nolint:exhaustive // the other errors are temporary
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return true
	}
	return errors.Is(err, ErrLost)
}
