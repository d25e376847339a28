package handler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Reject returns an error that rejects a socket, a join or a push, even if it is wrapped. The client receives the
// reason. Avoid Skein's own temporary reasons, such as "unavailable" and "timeout", because clients retry after them.
func Reject(reason string) error { return rejectionError(reason) }

type rejectionError string

func (e rejectionError) Error() string { return string(e) }

// rejectionIn returns nil if err is no rejection.
func rejectionIn(err error) *handlerv1.Rejection {
	reason, ok := errors.AsType[rejectionError](err)
	if !ok {
		return nil
	}
	return &handlerv1.Rejection{Reason: strings.ToValidUTF8(string(reason), "\uFFFD")}
}

// panicError describes a recovered panic. gRPC would let it end the process.
func panicError(cause any) error { return fmt.Errorf("panic: %v\n%s", cause, debug.Stack()) }

// messageID is the same for all attempts of a message.
type messageID struct{ topic, user, event, key string }

func identify(caller *handlerv1.Caller, event, key string) messageID {
	return messageID{topic: caller.GetTopic(), user: caller.GetUser(), event: event, key: key}
}

// fail logs an error, and returns a status for the router. It never passes on a status from another service, because
// the router would show the text of PERMISSION_DENIED to the user.
func (s *service) fail(ctx context.Context, id messageID, err error) error {
	code := s.codeOf(ctx, id, err)
	trace.SpanFromContext(ctx).RecordError(err)
	log := slog.Default().With("topic", id.topic, "event", id.event, "user", id.user, "error", err)

	if code == codes.Internal {
		log.ErrorContext(ctx, "skein handler failed")
		return status.Error(code, "the handler has failed; the backend's log has the error")
	}

	log.WarnContext(ctx, "skein handler failed temporarily")
	return status.Error(code, "the handler has failed temporarily; the backend's log has the error")
}

func (s *service) codeOf(ctx context.Context, id messageID, err error) codes.Code {
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case isOverload(err):
		return codes.ResourceExhausted
	case ctx.Err() != nil, anyCause(err, isTemporary):
		return codes.Unavailable
	case anyCause(err, isAmbiguous), wasCutShort(err):
		allowed := s.ambiguous.allowRetry(id)
		if allowed {
			return codes.Unavailable
		}
	}
	return codes.Internal
}

const (
	// ambiguousRetryTime outlasts a restart or a failover of a database. A number of attempts would not, because
	// each client chooses its own pauses.
	ambiguousRetryTime   = 2 * time.Minute
	maxAmbiguousFailures = 10_000 // messages
)

// ambiguousFailures records when each message first failed with an error that may or may not be temporary.
type ambiguousFailures struct {
	mu    sync.Mutex // guards since
	since map[messageID]time.Time
}

// allowRetry records such a failure, and reports whether the client should try again.
func (a *ambiguousFailures) allowRetry(id messageID) bool {
	if id.key == "" { // a join or a plain push holds up no later message
		return true
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	first, known := a.since[id]
	if known {
		return time.Since(first) < ambiguousRetryTime
	}

	if a.since == nil || len(a.since) >= maxAmbiguousFailures { // forgetting only allows more retries
		a.since = map[messageID]time.Time{}
	}
	a.since[id] = time.Now()
	return true
}
