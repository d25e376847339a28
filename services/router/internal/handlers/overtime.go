package handlers

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
)

// overtime is how long a push stays open after its timeout. Many backends finish a push whose caller has left, so
// closing it would only lose the broadcasts. With the default timeout, the call still ends before the 60 s at which
// many proxies give up.
const overtime = 53 * time.Second

var errNoResponse = status.Error(codes.DeadlineExceeded, "no response in time")

// withOvertime makes an attempt that can outlast its timeout. It stays on the caller's goroutine, because nearly
// all calls end in time.
func (f *flight) withOvertime(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	f.request.Connected.Store(false)
	sending := ctx
	if !f.backend.overHTTP { // gRPC passes the deadline on
		var stop context.CancelFunc
		sending, stop = context.WithTimeout(ctx, f.timeout+overtime)
		defer stop()
	}

	// At the timeout, the timer cancels the attempt, but outlast can delay that.
	var watch sync.WaitGroup
	watch.Add(1)
	timer := time.AfterFunc(f.timeout, func() {
		defer watch.Done()
		defer cancel(context.DeadlineExceeded)
		if !f.backend.overHTTP || f.request.Connected.Load() { // otherwise the backend certainly lacks the push
			f.outlast(ctx)
		}
	})

	err := f.conn.Do(sending, &f.request)
	if timer.Stop() {
		return err
	}

	// The timer has fired. It changes the flight, so it must end before the caller continues.
	cancel(nil)
	watch.Wait()
	if status.Code(err) == codes.Canceled && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return errNoResponse // gRPC ignores the cause
	}
	return err
}

// outlast runs at the timeout, and blocks for as long as the call may stay open. For the edge and for the backend's
// health, the call ends here.
func (f *flight) outlast(ctx context.Context) {
	mayStayOpen := f.backend.queue.outlast(&f.ticket)
	if !mayStayOpen {
		return
	}

	f.gate.late.Add(1)
	defer f.gate.late.Add(-1)

	f.stayedOpen = true
	f.metrics.count(ctx, f.kind.Label, f.backend.target, timeout)
	f.edge.FailEarly(ctx, f.recordHealth(ctx, errNoResponse, 0))

	select {
	case <-ctx.Done():
	case <-f.gate.stopping:
	case <-time.After(overtime):
	}
}

// lateError returns the error of a call that has stayed open. Every such failure counts as a timeout: the handler has
// probably given up on something that it has waited for, so a retry can succeed.
func (f *flight) lateError(ctx context.Context, err error) error {
	if f.outcome == timeout { // the backend's health has already counted it
		return timeout.edgeError(f.backend.target, err, callstream.RetryAfter(err))
	}

	err = f.recordHealth(ctx, err, 0)
	if err == nil {
		return nil
	}
	asTimeout := status.New(codes.DeadlineExceeded, status.Convert(err).Message())
	return callstream.WithRetry(asTimeout, callstream.RetryAfter(err))
}
