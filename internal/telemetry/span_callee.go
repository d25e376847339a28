package telemetry

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// Callee describes the server of a gRPC call for the spans of its attempts.
type Callee struct {
	Target string              // in canonical form, such as dns:///chat:50051
	Hide   func(string) string // removes secrets from an error, which may quote the request
}

type calleeKey struct{}

// WithCallee returns the context for a call of a client with [ClientSpans].
func WithCallee(ctx context.Context, c Callee) context.Context {
	return context.WithValue(ctx, calleeKey{}, c)
}

// ClientSpans adds to the spans of [GRPC] what the conventions require of a failed call: the type of
// the error, and the server even if it could not be reached.
func ClientSpans(spans stats.Handler) stats.Handler { return clients{spans} }

type clients struct{ stats.Handler }

type attemptKey struct{}

// TagRPC implements [stats.Handler].
func (c clients) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	caller := trace.SpanContextFromContext(ctx).SpanID()
	ctx = c.Handler.TagRPC(ctx, info)
	// For a method that the filter rejects, ctx still has the caller's span, which HandleRPC must not change.
	if span := trace.SpanFromContext(ctx); span.IsRecording() && span.SpanContext().SpanID() != caller {
		return context.WithValue(ctx, attemptKey{}, span)
	}
	return ctx
}

// HandleRPC implements [stats.Handler].
func (c clients) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok {
		if span := trace.SpanFromContext(ctx); span.IsRecording() && ctx.Value(attemptKey{}) == span {
			callee, _ := ctx.Value(calleeKey{}).(Callee)
			event = callee.describe(span, *end)
		}
	}
	c.Handler.HandleRPC(ctx, event)
}

// describe adds the server and the type of the error to the span. It returns a copy of end whose error is valid UTF-8
// and has passed through Hide.
func (c Callee) describe(span trace.Span, end stats.End) *stats.End {
	if target, err := url.Parse(c.Target); err == nil && c.Target != "" {
		describeServer(span, target)
	}
	if end.Error == nil {
		return &end
	}

	s := status.Convert(end.Error)
	span.SetAttributes(ErrorType.String(code.Code(s.Code()).String())) //nolint:gosec // a small number

	text := s.Message()
	if c.Hide != nil {
		text = c.Hide(text)
	}
	end.Error = status.Error(s.Code(), strings.ToValidUTF8(text, "\uFFFD"))
	return &end
}

// describeServer names the server as it is configured, where gRPC reports at most its IP address.
func describeServer(span trace.Span, target *url.URL) {
	if strings.HasPrefix(target.Scheme, "unix") {
		span.SetAttributes(semconv.ServerAddress(target.Path))
		return
	}

	server := url.URL{Host: strings.TrimPrefix(target.Path, "/")}
	span.SetAttributes(semconv.ServerAddress(server.Hostname()))
	if port, err := strconv.Atoi(server.Port()); err == nil {
		span.SetAttributes(semconv.ServerPort(port))
	}
}
