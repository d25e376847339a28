package webhook

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry/spantest"
	"github.com/skein-mesh/skein/internal/testkit"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// answering responds to one request of each connection. An empty response refuses the connection.
type answering struct {
	responses []string
	parent    trace.SpanContext // of the last request
}

func (a *answering) dial(context.Context, string, string) (net.Conn, error) {
	response := a.responses[0]
	if a.responses = a.responses[1:]; response == "" {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if req, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			ctx := propagation.TraceContext{}.Extract(req.Context(), propagation.HeaderCarrier(req.Header))
			a.parent = trace.SpanContextFromContext(ctx)
			_, _ = io.Copy(io.Discard, req.Body)
			_, _ = io.WriteString(server, "HTTP/1.1 "+response)
		}
	}()
	return client, nil
}

func TestEachRequestHasASpan(t *testing.T) {
	const ok = "200 OK\r\nContent-Length: 2\r\n\r\n{}"
	for name, tc := range map[string]struct{ responses, want []string }{
		"success": {[]string{ok}, []string{
			"POST /join, url.full=http://app.test/join, server.port=80, http.response.status_code=200, " +
				"network.protocol.version=1.1, !error.type, !http.request.resend_count",
		}},
		"status": {[]string{"300 Multiple Choices\r\n\r\n"}, []string{"POST /join, error.type=300"}},
		"invalid response": {
			[]string{"200 OK\r\nContent-Length: 1\r\n\r\n{"}, []string{"POST /join, error.type=invalid_response"},
		},
		"retry": {[]string{"", ok}, []string{
			"POST /join, error.type=Unavailable, !http.response.status_code",
			"POST /join, http.request.resend_count=1, !error.type",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				recorder, ctx := spantest.New(t)
				server := &answering{responses: tc.responses}
				conn := New(&url.URL{Scheme: "http", Host: "app.test"}, Config{
					Dial: server.dial, Settings: func() *Settings { return &Settings{} },
					MaxResponse: 100, Log: slog.New(slog.DiscardHandler),
				})
				join := &Call{Kind: callstream.Join, Request: &handlerv1.JoinRequest{}, Response: &handlerv1.JoinResponse{}}
				_ = conn.Do(ctx, join) // the spans have the result
				conn.Close()
				time.Sleep(time.Minute) // virtual time
				recorder.Expect(t, tc.want...)
				caller := trace.SpanContextFromContext(ctx)
				if server.parent.TraceID() != caller.TraceID() || server.parent.SpanID() == caller.SpanID() {
					t.Errorf("the handler got the parent %v, want a child of %v", server.parent, caller)
				}
			})
		})
	}
}
