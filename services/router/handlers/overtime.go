package handlers

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/services/router/handlers/internal/webhook"
)

// usualOvertime is the time for which a router awaits the response to a push after its timeout.
const usualOvertime = time.Minute

// overtime keeps a push open after its timeout. Most backends finish a request whose caller has left, and store
// its message, so closing it would only lose the broadcasts. For the edge, the scheduler and the metrics, the call
// still ends with its timeout.
type overtime struct {
	limit    time.Duration   // after the timeout
	repeated bool            // an earlier call of the same push has timed out, or is still under way
	settled  <-chan struct{} // is closed when another call has made this one needless; may be nil
	timedOut func(error)     // receives the error for the edge if the call stays open
	entry    *entry          // nil for a push

	// Set when the call has ended.
	late    bool // it has had its whole timeout
	expired bool // and its whole limit
	alone   bool // the backend has served later calls in time
}

// needless returns the channel that ends the wait of a call in the queue. o may be nil.
func (o *overtime) needless() <-chan struct{} {
	if o == nil {
		return nil
	}
	return o.settled
}

// withOvertime makes an attempt that can outlast its timeout. It stays on the caller's goroutine, because nearly
// all calls end in time.
func (f *flight) withOvertime(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var request *webhook.Progress
	var sending context.Context
	if f.backend.overHTTP {
		sending, request = webhook.WithProgress(ctx)
	} else {
		var stop context.CancelFunc
		sending, stop = context.WithTimeout(ctx, f.ticket.Timeout+f.overtime.limit)
		defer stop()
	}
	var watch sync.WaitGroup
	watch.Add(1)
	timer := time.AfterFunc(f.ticket.Timeout, func() {
		defer watch.Done()
		defer cancel(context.DeadlineExceeded)
		if request == nil || request.Connected() { // otherwise the backend certainly lacks the push
			f.outlast(ctx, request)
		}
	})
	err := attempt(sending)
	if timer.Stop() {
		return err
	}
	cancel(nil)
	watch.Wait()
	if status.Code(err) == codes.Canceled && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return errNoResponse // gRPC ignores the cause
	}
	return err
}

var errNoResponse = status.Error(codes.DeadlineExceeded, "no response in time")

// outlast is called at the timeout, and returns when the call has ended or has to end. request may be nil.
func (f *flight) outlast(ctx context.Context, request *webhook.Progress) {
	// If the whole backend hangs, no caller is to blame, and each must get in as soon as it recovers.
	if e := f.overtime.entry; e != nil && (!f.backend.queue.overtaken(f.ticket) || !e.stay()) {
		return
	}
	// A late call keeps its descriptor, so these calls together leave as many free as they take.
	if !f.backend.queue.outlast(f.ticket, f.backends.deps.Limiter.Spare()) {
		return
	}
	err := errNoResponse
	if request != nil {
		err = request.Detach()
	}
	began := time.Now()
	err = f.end(ctx, err)
	f.open = true
	f.overtime.timedOut(err)
	f.calls.late.Add(1)
	defer f.calls.late.Add(-1)
	select {
	case <-ctx.Done():
	case <-f.calls.stopping:
	case <-time.After(f.overtime.limit):
	}
	f.overtime.expired = time.Since(began) >= f.overtime.limit-time.Second // a gRPC backend can end it a little earlier
}

// endLate is [flight.end] for a call that has stayed open.
func (f *flight) endLate(ctx context.Context, err error) error {
	outcome := outcomeOf(ctx, err)
	f.backend.queue.ended(f.ticket, outcome == answered)
	f.noteLate()
	if outcome == timeout { // its health has counted that
		return outcome.explain(f.backend.target, err, callstream.RetryAfter(err))
	}
	return f.judge(ctx, err, 0)
}

// noteLate is called at the end of a call that has had its whole timeout.
func (f *flight) noteLate() {
	if f.overtime != nil {
		f.overtime.late, f.overtime.alone = true, f.backend.queue.overtaken(f.ticket)
	}
}
