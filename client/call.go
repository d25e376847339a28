package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/wait"
)

// ErrUncertain is wrapped by the errors of calls that a router may have executed although
// they failed. After all other errors, nothing was executed. [status.Code] returns the
// gRPC status of both.
var ErrUncertain = errors.New("the router may have executed the call")

// Pauses between attempts. The pause doubles after each attempt, and half of it is
// random.
const (
	firstPause = 50 * time.Millisecond
	maxPause   = 2 * time.Second
)

// maxBroken limits how often a call is repeated after an error that need not be temporary.
// Proxies report a router that fails during a call with several such codes.
const maxBroken = 3

// safety describes whether a call may be executed twice. A higher value allows more retries.
type safety int

const (
	atMostOnce safety = iota // it is repeated only if it certainly was not executed
	tolerated                // it is also repeated after a failure with an unknown result
	idempotent               // it is also sent to another router while the first one is silent
)

// call calls the current router. If the call fails and was not executed, call tries the
// next routers in turn until ctx ends. If its safety allows that, it also tries again if the call
// may have been executed, and for an idempotent call if it gets no response.
func call[Req, Resp any](
	ctx context.Context, c *Client, s safety,
	method func(router, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) (Resp, error) {
	ctx, cancel := c.bounded(withTrace(ctx), DefaultTimeout)
	defer cancel()

	repeat := s >= tolerated
	attempts := hedging[Resp]{client: c, safe: s == idempotent, try: func(ctx context.Context, at uint64) outcome[Resp] {
		a := &attempt{}
		resp, err := method(c.router(at), context.WithValue(ctx, attemptKey{}, a), req)
		return outcome[Resp]{resp, err, at, a.sent.Load() != nil && uncertain(err)}
	}}
	defer attempts.end()

	maybeExecuted := false // by any attempt so far
	broken := 0
	for tries := 1; ; tries++ {
		o := attempts.next(ctx)
		if o.err == nil {
			return o.resp, nil
		}

		maybeExecuted = maybeExecuted || o.uncertain || attempts.open > 0
		unavailable := status.Code(o.err) == codes.Unavailable
		if !unavailable {
			broken++
		}

		worthRepeating := repeat && o.uncertain && broken <= maxBroken
		retryable := unavailable || worthRepeating
		if ctx.Err() != nil || !retryable {
			return o.resp, conclude(withContextError(ctx, o.err), maybeExecuted)
		}

		// Later calls avoid this router too, even if this call must not be repeated.
		c.failover(o.at)
		if maybeExecuted && !repeat {
			return o.resp, conclude(withContextError(ctx, o.err), maybeExecuted)
		}

		allRoutersFailed := tries%len(c.routers) == 0
		if !allRoutersFailed {
			continue
		}
		slept := pause(ctx, tries/len(c.routers))
		if !slept {
			return o.resp, conclude(withContextError(ctx, o.err), maybeExecuted)
		}
	}
}

func (c *Client) router(current uint64) router {
	return c.routers[current%uint64(len(c.routers))]
}

// failover switches to the next router, unless another call already did.
func (c *Client) failover(from uint64) { c.current.CompareAndSwap(from, from+1) }

// bounded adds a timeout to a context without a deadline: that of the options, or else usual, which
// FailureTimeout extends.
func (c *Client) bounded(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc) {
	if _, set := ctx.Deadline(); set {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, cmp.Or(c.options.Timeout, c.patience.Extend(usual)))
}

// conclude adds [ErrUncertain] to err if the call may have been executed.
func conclude(err error, uncertain bool) error {
	if uncertain && !errors.Is(err, ErrUncertain) {
		return fmt.Errorf("%w (%w)", err, ErrUncertain)
	}
	return err
}

// uncertain reports whether a call that was sent and failed with err may have been
// executed.
func uncertain(err error) bool {
	switch status.Code(err) { //nolint:exhaustive // with the other codes, nothing was executed
	case codes.Unavailable:
		return !notPublished(err)
	case codes.Canceled, codes.DeadlineExceeded, codes.Unknown, codes.Internal, codes.Aborted, codes.DataLoss:
		return true
	}
	return false
}

// notPublished reports whether the router states that no subscriber received the message,
// so that another router can be called.
func notPublished(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(d any) bool {
		info, ok := d.(*errdetails.ErrorInfo)
		return ok && info.GetDomain() == "skein" && info.GetReason() == "NOT_PUBLISHED"
	})
}

// pause waits before the next attempt, longer after more attempts. It returns false if
// ctx ends first.
func pause(ctx context.Context, times int) bool {
	backoff := wait.Backoff{First: firstPause, Max: maxPause, Shorter: 0.5, Failures: times}
	return wait.Sleep(ctx, backoff.Next())
}

// attempt is one call at one router.
type attempt struct {
	sent atomic.Pointer[time.Time] // nil while no router can have received it
}

type attemptKey struct{}

// sentWatcher marks an attempt when gRPC sends its call over a connection. Before that,
// no router can have executed it. It implements [stats.Handler].
type sentWatcher struct{}

// HandleRPC implements [stats.Handler].
func (sentWatcher) HandleRPC(ctx context.Context, s stats.RPCStats) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return
	}

	switch s := s.(type) {
	case *stats.OutHeader:
		a.sent.Store(new(time.Now()))
	case *stats.Begin:
		if s.IsTransparentRetryAttempt { // the router has declined the call, as it does while it stops
			a.sent.Store(nil)
		}
	}
}

// TagRPC implements [stats.Handler].
func (sentWatcher) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// TagConn implements [stats.Handler].
func (sentWatcher) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements [stats.Handler].
func (sentWatcher) HandleConn(context.Context, stats.ConnStats) {}
