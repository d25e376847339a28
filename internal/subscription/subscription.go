// Package subscription follows the subscription of a backend from one stream to the next. Package client and skein tail
// choose the routers, and decide what an interruption means.
package subscription

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/failure"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	// silence is the time without a heartbeat after which a stream counts as broken. The pings of gRPC end
	// at a proxy. The time doubles until a message arrives, because a large one may need longer.
	silence    = 15 * time.Second
	maxSilence = 4 * time.Minute
)

// KeepTime is how long routers keep a subscription that has moved.
const KeepTime = time.Minute

// Errors of streams that end without an error of the router.
var (
	ErrSilent = status.Error(codes.Unavailable, "the router has stopped responding")
	ErrEnded  = status.Error(codes.Unavailable, "the router ended the subscription")
)

// Handler receives the responses of a subscription. Its errors end the stream.
type Handler interface {
	// Subscribed begins each stream. If messages may be lost, lost is the error that was withheld.
	Subscribed(router string, lost error) error
	// Gap reports that a history no longer has the messages after the cursor, or that missed ones were erased.
	Gap(topic string) error
	Message(m *routerv1.Message) error
}

// Stream has the responses of one call.
type Stream = routerv1.RouterService_SubscribeClient

// Opener calls the method Subscribe of a router.
type Opener func(context.Context, *routerv1.SubscribeRequest) (Stream, error)

// Listener is the state of a subscription across its streams.
//
// It is in one of three states:
//
//   - It is active from a router's confirmation until [Listener.Failed].
//   - It withholds an error while another router may still continue the subscription without a loss.
//   - Otherwise it is only looking for a router, and reports each failure at once.
//
// The handler receives a confirmation before the first message or gap of an active stream. A Listener must not be
// used concurrently.
type Listener struct {
	handler  Handler
	patience time.Duration
	timeout  *failure.Timeout
	topics   []*routerv1.TopicSubscription
	cursors  map[string]*routerv1.TopicSubscription // the topics that have one
	token    string                                 // the resume token of the last response
	silence  time.Duration                          // the current limit for the wait for a heartbeat

	// A router confirms each stream with the response Subscribed. An empty cursor means "from now on", and receives its
	// position in a later response. The handler gets the first confirmation only after these positions: if the stream
	// broke before they arrive, the next one would begin later, and skip messages that the application was promised.
	empty     int    // cursors without a position
	router    string // of the current stream
	confirmed bool   // the handler has received a confirmation

	active   bool      // a router has confirmed the current stream
	moving   bool      // that router has announced that another one keeps the subscription
	withheld error     // the error of the last active stream, while the subscription may still continue
	ended    time.Time // when that stream ended
}

// New returns a listener that advances the cursors in topics. patience is how long a subscription that has moved may
// look for a router before that counts as an interruption. timeout extends the wait for a heartbeat.
func New(topics []*routerv1.TopicSubscription, patience time.Duration, timeout *failure.Timeout, h Handler) *Listener {
	l := &Listener{handler: h, patience: patience, timeout: timeout, topics: topics, silence: timeout.Extend(silence)}
	l.cursors = map[string]*routerv1.TopicSubscription{}
	for _, t := range topics {
		if t.Since != nil {
			l.cursors[t.GetPattern()] = t
		}
	}

	for _, t := range l.cursors {
		if t.GetSince() == "" {
			l.empty++
		}
	}
	return l
}

// Moving reports whether the last router has announced that another one keeps the subscription.
func (l *Listener) Moving() bool { return l.moving }

// CanMiss reports whether an interruption can cost messages without a call of [Handler.Gap]. That needs a topic without
// a cursor, and a confirmation, before which the application was promised nothing.
func (l *Listener) CanMiss() bool {
	lacksCursor := func(t *routerv1.TopicSubscription) bool { return l.cursors[t.GetPattern()] == nil }
	return l.confirmed && slices.ContainsFunc(l.topics, lacksCursor)
}

// Failed takes the error of each attempt, and returns the errors to report, the oldest first. It withholds them while
// the subscription may continue without a loss. After the announcement of a move, that lasts for l.patience. Without
// the announcement, which a slow reader can miss, it lasts only until the next attempt fails.
func (l *Listener) Failed(err error) (interruptions []error) {
	wasActive := l.active
	l.active = false
	mayContinue := wasActive && l.confirmed && l.token != "" && !Lost(err)
	switch {
	case mayContinue:
		l.withheld, l.ended = err, time.Now()
		return nil
	case l.withheld == nil:
		return []error{err}
	case l.moving && time.Since(l.ended) < l.patience:
		return nil
	}
	interruptions = []error{l.withheld, err}
	l.withheld = nil
	return interruptions
}

// Lost reports whether a router has ended a subscription only because messages were lost.
func Lost(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || status.Code(err) == codes.Aborted
}

// Listen subscribes once, and returns when the stream fails. active reports whether the router has confirmed it.
func (l *Listener) Listen(ctx context.Context, open Opener) (active bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := newWatchdog(ctx, l.silence, func() { cancel(ErrSilent) })
	defer watchdog.stop()

	stream, err := open(ctx, &routerv1.SubscribeRequest{Topics: l.topics, ResumeToken: new(l.token)})
	for err == nil {
		if l.active {
			watchdog.await(l.silence)
		}

		var response *routerv1.SubscribeResponse
		response, err = stream.Recv()
		watchdog.stop()
		if err == nil {
			err = l.handle(response)
		} else if errors.Is(err, io.EOF) {
			err = ErrEnded
		}
	}

	if status.Code(err) == codes.Canceled && errors.Is(context.Cause(ctx), ErrSilent) {
		err = ErrSilent
		l.silence = min(2*l.silence, maxSilence)
	}
	return l.active, err
}

func (l *Listener) handle(response *routerv1.SubscribeResponse) error {
	l.token = response.GetResumeToken()
	switch kind := response.GetKind().(type) {
	case *routerv1.SubscribeResponse_Subscribed:
		if kind.Subscribed.GetContinued() {
			l.withheld = nil
		}

		var err error
		l.router = kind.Subscribed.GetRouter()
		if l.confirmed || l.empty == 0 {
			l.confirmed = true
			err = l.handler.Subscribed(l.router, l.withheld)
		}

		l.active, l.moving, l.withheld = true, false, nil
		return err
	case *routerv1.SubscribeResponse_Moving:
		l.moving = true
	case *routerv1.SubscribeResponse_Resumed:
		return l.resumed(kind.Resumed)
	case *routerv1.SubscribeResponse_Erased:
		if err := l.confirm(); err != nil {
			return err
		}
		return l.handler.Gap(kind.Erased.GetTopic())
	case *routerv1.SubscribeResponse_Message:
		l.silence = l.timeout.Extend(silence)
		if cursor := kind.Message.GetCursor(); cursor != "" { // a message can skip the history
			l.advance(kind.Message.GetTopic(), cursor)
		}

		if err := l.confirm(); err != nil {
			return err
		}
		return l.handler.Message(kind.Message)
	}
	return nil
}

// resumed takes the position of a topic.
func (l *Listener) resumed(r *routerv1.Resumed) error {
	l.advance(r.GetTopic(), r.GetCursor())
	gap := !r.GetRecovered()
	if !gap && l.empty > 0 {
		return nil
	}

	err := l.confirm()
	if gap && err == nil {
		return l.handler.Gap(r.GetTopic())
	}
	return err
}

// confirm passes on the first confirmation, if it is still waiting.
func (l *Listener) confirm() error {
	if l.confirmed || !l.active {
		return nil
	}
	l.confirmed = true
	return l.handler.Subscribed(l.router, nil)
}

// advance moves the cursor of a topic that has one, so that a new subscription repeats nothing.
func (l *Listener) advance(topic, cursor string) {
	t := l.cursors[topic]
	if t == nil {
		return
	}

	if t.GetSince() == "" {
		l.empty--
	}
	t.Since = new(cursor)
}
