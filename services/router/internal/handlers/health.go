package handlers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Times of health checks, and of the calls that decide whether a backend fails.
const (
	checkInterval = 2 * time.Second
	checkTimeout  = 1500 * time.Millisecond
	countPeriod   = 5 * time.Second // a failure counts for one to two times this
	crashTime     = 2 * time.Minute // for which a crash is reported
)

// callCounts counts calls by whether the backend returned a usable response.
type callCounts struct{ succeeded, failed int }

// backendHealth decides whether a backend fails: at least half of its latest calls did.
// A failed health check counts as a failed call, so that the failure of a backend
// without calls is detected, too. A successful one does not count as a call, because a
// backend can respond to health checks while its handlers hang.
//
// A backend is in one of three states:
//   - Healthy: failingSince and outageBegan are zero.
//   - Failing: both are set, and the failure has been logged.
//   - Unconfirmed: only outageBegan is set. The failures no longer prevail, but they also expire when the calls
//     merely stop, so the recovery is not logged until works is set.
type backendHealth struct {
	// Static after construction.
	target string
	topics func() []string // of the namespaces that use the backend, as configured
	log    *slog.Logger

	mu           sync.Mutex // guards the fields below
	current      callCounts // the calls until periodEnds
	previous     callCounts // the calls of the period before; both periods count
	periodEnds   time.Time
	checkFailed  bool      // the latest health check failed
	failingSince time.Time // when the backend began to fail; zero while it does not
	problem      string    // of the latest failed call
	cause        outcome   // of that call
	ownError     bool      // that call has reached a gRPC backend that knows its method

	// These fields decide when a recovery is logged.
	outageBegan time.Time // when the first failure since the last recovery was logged
	works       bool      // a call has succeeded since the latest failure, or a backend that was only unreachable is back
	faulty      bool      // the latest response was an error or invalid, which a health check cannot disprove

	// A crash repeats with the same input, so it is reported however many other calls succeed.
	crashes     int       // since the last pause of crashTime
	crashedAt   time.Time // of the latest crash
	crashReason string    // of the latest crash
}

// recordCall records the result of a call.
func (h *backendHealth) recordCall(ctx context.Context, o outcome, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.advance(time.Now())
	switch o {
	case answered:
		h.current.succeeded++
		h.works = true
		h.faulty = false
	case timeout, unavailable, overloaded, crashed, invalidResponse:
		h.current.failed++
		h.problem = reasonOf(err)
		h.cause = o
		h.ownError = errors.As(err, new(reachedError)) && status.Code(err) != codes.Unimplemented
		h.works = false
		if o == crashed || o == invalidResponse {
			h.faulty = true
		}
	case cancelled, unconfigured, skipped, refused:
		return
	}

	h.update(ctx)
}

// recordCrash records an error or an invalid response that a client noticed.
func (h *backendHealth) recordCrash(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if time.Since(h.crashedAt) >= crashTime {
		h.crashes = 0
	}
	h.crashes++
	h.crashedAt = time.Now()
	h.crashReason = reasonOf(err)
}

// recordCheck records the result of a health check.
func (h *backendHealth) recordCheck(ctx context.Context, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.advance(time.Now())
	switch {
	case err != nil:
		h.current.failed++
		h.problem = reasonOf(err)
		h.cause = unavailable
		h.works = false
		h.ownError = false
	case h.checkFailed: // earlier calls failed because the backend was unreachable
		h.current, h.previous = callCounts{}, callCounts{}
		h.works = !h.faulty
	}
	h.checkFailed = err != nil

	h.update(ctx)
}

// advance forgets calls that are too old to count. The caller holds mu.
func (h *backendHealth) advance(now time.Time) {
	if now.Before(h.periodEnds) {
		return
	}

	h.previous = h.current
	if now.Sub(h.periodEnds) >= countPeriod {
		h.previous = callCounts{}
	}
	h.current = callCounts{}
	h.periodEnds = now.Add(countPeriod)
}

// update derives the state from the counts, and logs a new failure or a recovery. The caller holds mu.
func (h *backendHealth) update(ctx context.Context) {
	failed := h.current.failed + h.previous.failed
	succeeded := h.current.succeeded + h.previous.succeeded
	fails := failed > 0 && failed >= succeeded
	recovered := !fails && h.works && !h.outageBegan.IsZero()

	switch {
	case fails && h.failingSince.IsZero():
		h.failingSince = time.Now()
		h.outageBegan = cmp.Or(h.outageBegan, h.failingSince)
		h.log.WarnContext(ctx, "handler fails", "handler", h.target, "topics", h.topics(), "error", h.problem)
	case recovered:
		h.log.WarnContext(ctx, "handler recovered", "handler", h.target, "topics", h.topics(),
			"after", time.Since(h.outageBegan))
		h.failingSince = time.Time{}
		h.outageBegan = time.Time{}
	case !fails:
		h.failingSince = time.Time{}
	}
}

// failing reports whether the backend fails, and whether it says that its load is the reason.
func (h *backendHealth) failing() (fails, busy bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.failingSince.IsZero() {
		return false, false
	}
	if h.cause != overloaded {
		return true, false
	}

	// Only a call or a health check updates failingSince, so an overload must also expire without them.
	recent := time.Since(h.periodEnds) < countPeriod
	return recent, recent
}

// findings describes the failure of the backend, or else its latest crashes.
func (h *backendHealth) findings() []*adminv1.Finding {
	h.mu.Lock()
	defer h.mu.Unlock()

	switch {
	case !h.failingSince.IsZero() && h.cause != overloaded:
		return []*adminv1.Finding{h.downFinding()}
	case time.Since(h.crashedAt) >= crashTime:
		return nil
	}

	return checks.HandlerCrashes.Findings(checks.Details{
		Subject: h.target,
		Text: fmt.Sprintf("handler %s for %s returned errors or invalid responses (%d, the latest %s ago): %s",
			h.target, strings.Join(h.topics(), ", "), h.crashes, time.Since(h.crashedAt).Round(time.Second), h.crashReason),
		Meaning: "Such a response rejects a join or crashes a channel. Its client joins again, and may cause the same response.",
		Advice:  cmp.Or(adviceForResponse(h.crashReason), "Correct the handler. Skein logs each of these calls."),
	})
}

// downFinding describes the failure of the backend. The caller holds mu.
func (h *backendHealth) downFinding() *adminv1.Finding {
	return checks.HandlerDown.Finding(checks.Details{
		Subject: h.target,
		Text: fmt.Sprintf("handler %s for %s has failed for %s: %s",
			h.target, strings.Join(h.topics(), ", "), time.Since(h.failingSince).Round(time.Second), h.problem),
		Meaning: "Clients cannot connect or join these topics, or their pushes fail. Joined channels still receive broadcasts, unless an error in response to a push has crashed them.",
		Advice:  h.advice(),
	})
}

// advice returns what to do about the latest failure. The caller holds mu.
func (h *backendHealth) advice() string {
	switch {
	case h.cause == timeout && !h.checkFailed: // otherwise the call may not have reached the backend
		return adviceForTimeout(h.problem, h.topics())
	case h.cause == invalidResponse:
		return cmp.Or(adviceForResponse(h.problem),
			"Correct the response; docs/reference/handler-fields.md lists its fields. If it does not come from "+
				"your handler, check the URL, or set the Host in handler_headers.")
	case h.ownError && !h.checkFailed: // otherwise a proxy may have responded
		return readItsLog
	}
	return adviceFor(h.problem)
}

// reasonOf returns the text of a backend's error for logs, with a limited length.
func reasonOf(err error) string {
	if s, ok := status.FromError(err); ok {
		return s.Code().String() + ": " + quoted(rpc.Message(s))
	}
	return quoted(err.Error())
}

// watch checks the backend periodically until ctx ends. A backend of several
// instances gets two checks in a row before one counts as failed, because one
// instance alone may be down.
func (b *backend) watch(ctx context.Context) {
	for range wait.Ticks(ctx, checkInterval) {
		err := b.check(ctx)
		if err != nil && ctx.Err() == nil {
			err = b.check(ctx)
		}
		if ctx.Err() == nil {
			b.health.recordCheck(ctx, err)
		}
	}
}

// check sends one health check.
func (b *backend) check(ctx context.Context) error {
	conn, err := b.connection()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return conn.Check(ctx)
}
