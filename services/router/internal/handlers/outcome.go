package handlers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// outcome is the result of a call, and a metric label.
type outcome string

const (
	answered        outcome = "answered"
	timeout         outcome = "timeout"      // no response within the timeout
	unavailable     outcome = "unavailable"  // no instance accepted the call, or its connection broke
	overloaded      outcome = "overloaded"   // the backend has refused it because of its load
	refused         outcome = "refused"      // the scheduler has not sent it
	skipped         outcome = "skipped"      // the backend has no route for it
	crashed         outcome = "crashed"      // the backend failed
	invalidResponse outcome = "invalid"      // the response was invalid
	cancelled       outcome = "cancelled"    // the edge cancelled the call
	unconfigured    outcome = "unconfigured" // no backend is configured
)

// outcomeOf returns the outcome of a call. ctx is the context of the edge's call.
func outcomeOf(ctx context.Context, err error) outcome {
	if errors.As(err, new(responseError)) {
		return invalidResponse
	}
	if errors.Is(err, errSkipped) {
		return skipped
	}
	switch status.Code(err) { //nolint:exhaustive // all other codes are failures of the backend
	case codes.OK:
		return answered
	case codes.DeadlineExceeded:
		return timeout
	case codes.Unavailable:
		return unavailable
	case codes.ResourceExhausted:
		if tooLarge(err) {
			return invalidResponse
		}
		return overloaded
	case codes.Canceled:
		if ctx.Err() != nil {
			return cancelled
		}
	}
	return crashed
}

// tooLarge reports whether the response exceeded the size limit of gRPC. Only the
// message of the error distinguishes this case.
func tooLarge(err error) bool {
	message := status.Convert(err).Message()
	return strings.HasPrefix(message, "grpc: ") && strings.Contains(message, "larger than max")
}

// explain returns the error that the edge receives for a failed call to target. retryAfter may be 0.
func (o outcome) explain(target string, err error, retryAfter time.Duration) error {
	code := codes.Internal
	switch o {
	case timeout:
		code = codes.DeadlineExceeded
	case unavailable:
		code = codes.Unavailable
	case overloaded, refused:
		code = codes.ResourceExhausted
	case cancelled:
		code = codes.Canceled
	case answered, crashed, invalidResponse, unconfigured, skipped:
	}
	if bad := (responseError{}); errors.As(err, &bad) {
		return status.Errorf(code, "handler %s: invalid response: %v", target, bad)
	}
	s := status.Convert(err)
	return withRetry(status.Newf(code, "handler %s: %s: %s", target, s.Code(), quoted(s.Message())), retryAfter)
}

// withRetry adds the time after which the caller should try again, unless it is 0.
func withRetry(s *status.Status, after time.Duration) error {
	if detailed, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)}); err == nil && after > 0 {
		return detailed.Err()
	}
	return s.Err()
}

// askedPause returns the pause that the error of a backend asks for, or 0.
func askedPause(err error) time.Duration {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			return max(info.GetRetryDelay().AsDuration(), 0)
		}
	}
	return 0
}

// maxQuote is the maximum length of a backend's message in errors and logs, in bytes.
const maxQuote = 256

// quoted shortens and escapes a text of a backend, because it can contain anything.
func quoted(text string) string {
	if len(text) > maxQuote {
		text = text[:maxQuote] + "..."
	}
	return fmt.Sprintf("%q", text)
}

type metrics struct {
	calls    metric.Int64Counter
	duration metric.Float64Histogram
	inFlight metric.Int64UpDownCounter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	calls, err1 := meter.Int64Counter("skein.router.handler.calls",
		metric.WithDescription("calls to handlers, by outcome"))
	duration, err2 := meter.Float64Histogram("skein.router.handler.duration", metric.WithUnit("s"),
		metric.WithDescription("duration of calls to handlers, including retries"))
	inFlight, err3 := meter.Int64UpDownCounter("skein.router.handler.in_flight",
		metric.WithDescription("calls to handlers in flight"))
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("handler metrics: %w", err)
	}
	return &metrics{calls, duration, inFlight}, nil
}

func (m *metrics) count(ctx context.Context, method, target string, o outcome) {
	m.calls.Add(ctx, 1, metric.WithAttributes(attribute.String("method", method),
		attribute.String("target", target), attribute.String("outcome", string(o))))
}

// begin counts a call as in flight until the returned function is called with the
// outcome.
func (m *metrics) begin(ctx context.Context, method, target string) func(outcome) {
	of := metric.WithAttributes(attribute.String("method", method), attribute.String("target", target))
	began := time.Now()
	m.inFlight.Add(ctx, 1, of)
	return func(o outcome) {
		m.inFlight.Add(ctx, -1, of)
		m.duration.Record(ctx, time.Since(began).Seconds(), of)
		m.count(ctx, method, target, o)
	}
}
