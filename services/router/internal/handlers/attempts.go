package handlers

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// flight is a call on its way to a backend. It has a place of the scheduler from [flight.send] until [flight.end].
//
// The goroutine of the call owns the flight. While an attempt is blocked, the timer of [flight.withOvertime] may
// change it, and that method waits for the timer before it returns.
type flight struct {
	call
	ending

	repeats bool // see [schedule.Call.Repeats]
	backend *backend
	conn    transport
	request webhook.Call
	ticket  schedule.Call
	counts  *counts
	sent    time.Time // when the first attempt began
	resent  bool      // an attempt found no connection, and another one followed
}

// ending says how a call has ended. It is zero for one that was not sent.
type ending struct {
	outcome    outcome
	took       time.Duration
	late       bool // it has used its whole timeout
	stayedOpen bool // it has continued after that, although the edge has received the timeout
}

// unanswered reports whether the call was closed without a response. The backend may still finish it.
func (e ending) unanswered() bool { return e.late && e.outcome == timeout }

// Pauses between the attempts of a call that finds no connection.
const (
	firstResend = 10 * time.Millisecond
	maxResend   = 250 * time.Millisecond
)

// send makes the attempts of a call. A push that finds no connection is sent again, so that a restart of the backend
// does not lose it. That ends at ticket.Latest, the deadline of its wait in the queue. Each attempt has the whole
// timeout.
func (f *flight) send(ctx context.Context) error {
	f.sent = time.Now()
	f.counts = f.metrics.begin(f.kind.Label, f.backend.target)

	backoff := wait.Backoff{First: firstResend, Max: maxResend, Shorter: 0.5}
	for {
		err := f.timed(ctx)
		unsent := err != nil && errors.As(err, new(webhook.UnsentError))
		f.backend.unreachable.Store(unsent)

		pause := backoff.Next()
		mayResend := unsent && f.kind.Resent && !f.stayedOpen
		if !mayResend || time.Until(f.ticket.Latest) < pause {
			return err
		}
		if !wait.Sleep(ctx, pause) {
			return err
		}

		f.resent = true
		f.extendWait()
	}
}

// timed makes one attempt within its time limit. A push has the timeout of its namespace even if the edge has less
// time, because its broadcasts are published in any case.
func (f *flight) timed(ctx context.Context) error {
	limit := f.edgeTimeout()
	if f.kind == callstream.Push {
		if !f.routes().endAtTimeout {
			return f.withOvertime(ctx)
		}
		limit = f.timeout
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if f.kind == callstream.Leave {
		return f.attemptLeave(ctx)
	}
	return f.conn.Do(ctx, &f.request)
}

// end records how the call has ended, frees its place, and returns the error for the edge.
func (f *flight) end(ctx context.Context, err error) error {
	f.outcome = outcomeOf(ctx, err)
	f.took = time.Since(f.sent)
	f.late = f.stayedOpen || f.outcome == timeout && f.took >= f.timeout

	load := f.outcome.load(err)
	if f.resent { // the wait for a connection is not the backend's duration
		load = schedule.Failed
	}
	retryAfter := f.backend.queue.done(&f.ticket, load)
	f.metrics.end(ctx, f.counts, f.took)

	if f.stayedOpen {
		return f.lateError(ctx, err)
	}
	f.metrics.count(ctx, f.kind.Label, f.backend.target, f.outcome)
	return f.recordHealth(ctx, err, retryAfter)
}

// recordHealth records what a result says about the health of the backend, and returns the error for the edge.
// retryAfter applies if the backend was busy.
func (f *flight) recordHealth(ctx context.Context, err error, retryAfter time.Duration) error {
	b := f.backend
	outcome := outcomeOf(ctx, err)
	class := f.kind.Class

	hasClientPayload := class == turns.Push || class == turns.Join
	if hasClientPayload && b.foundTooLarge(f.ticket.Bytes-callOverhead, err) {
		// The client has chosen the size, so the failure says nothing about the health of the backend.
		return status.Errorf(codes.OutOfRange, "handler %s: %s", b.target, reasonOf(err))
	}

	b.outage.recordCall(outcome)
	b.health.recordCall(ctx, outcome, err)
	faulty := outcome == crashed || outcome == invalidResponse
	if faulty && class != turns.Background {
		b.health.recordCrash(err)
	}

	if err == nil || outcome == skipped {
		return nil
	}
	if outcome != overloaded {
		retryAfter = 0
	}
	return outcome.edgeError(b.target, err, max(retryAfter, callstream.RetryAfter(err)))
}

// load returns what the outcome of a call says about the load of its backend.
func (o outcome) load(err error) schedule.Outcome {
	switch {
	case o == answered:
		return schedule.Answered
	case errors.As(err, new(webhook.UnsentError)):
		return schedule.Failed
	case o == unavailable && brokenConnection.MatchString(status.Convert(err).Message()):
		return schedule.Dropped
	case o == overloaded, o == unavailable:
		return schedule.Busy
	}
	return schedule.Failed
}
