package handlers

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/internal/webhook"
)

// Pauses between the attempts of a push.
const (
	firstResend = 10 * time.Millisecond
	maxResend   = 250 * time.Millisecond
)

// resending repeats a push for as long as it was not sent, so that a restart of the backend loses
// none. Clients repeat their other calls themselves.
type resending struct {
	grpc.ClientConnInterface

	timeout time.Duration // of the namespace; the push may have spent a part of it in queues
	unsent  *atomic.Bool  // is set to whether an attempt found no connection
	resent  bool
}

// Invoke implements [grpc.ClientConnInterface]. ctx must have a deadline. No push is repeated in the
// last tenth of its timeout. Otherwise the edge would report a timeout, which leaves open whether it arrived.
func (r *resending) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	deadline, _ := ctx.Deadline()
	last := deadline.Add(-r.timeout / 10)
	for backoff := firstResend; ; backoff = min(2*backoff, maxResend) {
		err := r.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
		unsent := errors.As(err, new(webhook.UnsentError))
		r.unsent.Store(unsent)
		pause := backoff/2 + rand.N(backoff/2) //nolint:gosec // spreads the attempts
		if method != handlerv1.ChannelHandler_Push_FullMethodName || !unsent || time.Until(last) < pause {
			return err
		}
		r.resent = true
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}
