package handlers

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/telemetry/spantest"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

func TestSpanNamesAHandlerThatCannotBeReached(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		recorder, ctx := spantest.New(t)
		spans := otelgrpc.NewClientHandler(otelgrpc.WithTracerProvider(trace.SpanFromContext(ctx).TracerProvider()))
		conn, err := rpc.Dial("passthrough:///chat:1",
			grpc.WithContextDialer(w.dial), grpc.WithStatsHandler(telemetry.ClientSpans(spans)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		transport := grpcTransport{ClientConn: conn, routes: func() *Routes { return &Routes{} }}
		push := &webhook.Call{Kind: callstream.Push, Request: &handlerv1.PushRequest{}, Response: &handlerv1.PushResponse{}}
		err = transport.Do(ctx, push)
		w.expect(err, codes.Unavailable)
		recorder.Expect(t, "skein.handler.v1.ChannelHandler/Push, server.address=chat, error.type=UNAVAILABLE")
	})
}

func TestSpanShowsTheWaitForAHandler(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		recorder, ctx := spantest.New(t)
		release := make(chan struct{})
		w.serve("chat:1", &fake{before: func(context.Context, string) error { <-release; return nil }})
		go func() { w.expect(w.call(t.Context(), "join", "room:1"), codes.OK) }()
		synctest.Wait()
		canceled, cancel := context.WithCancel(ctx)
		go func() { w.expect(w.call(canceled, "join", "room:2"), codes.Canceled) }()
		go func() { w.expect(w.call(ctx, "join", "room:3"), codes.OK) }()
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(release)
		time.Sleep(time.Second) // virtual time
		recorder.Expect(t, "router await handler, error.type=Canceled", "router await handler, !error.type")
	})
}

func TestTheRetryOfASlowPushLinksToTheCallThatPublishedIt(t *testing.T) {
	retries := map[string]time.Duration{"it waits for the call": 6 * second, "it finds the result": 9 * second}
	for name, after := range retries {
		t.Run(name, func(t *testing.T) {
			withSlowApp(t, "http", 8, takes(7*second), func(t *testing.T, a *slowApp) {
				spans := tracetest.NewSpanRecorder()
				tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
				push := func() {
					ctx, span := tracer.Start(t.Context(), "push")
					defer span.End()
					req := &handlerv1.PushRequest{Caller: as("ann", 1), Event: "slow", Key: "k"}
					a.Serve(ctx, &callstream.Call{Request: req, Terms: callstream.Terms{Key: "k"}}, func() {})
				}
				go push()
				time.Sleep(after) // virtual time
				push()
				synctest.Wait()
				pushes := slices.DeleteFunc(spans.Started(), func(s sdktrace.ReadWriteSpan) bool { return s.Name() != "push" })
				first, retry := pushes[0], pushes[1]
				if links := retry.Links(); len(links) != 1 || !links[0].SpanContext.Equal(first.SpanContext()) {
					t.Errorf("got the links %v, want one to the first call", links)
				}
				cursor := telemetry.MessageID.String(channel.Position{Epoch: 1, Offset: 1}.String())
				got := retry.Attributes()
				if !slices.Contains(got, telemetry.Repeated.Bool(true)) || !slices.Contains(got, cursor) {
					t.Errorf("got the attributes %v, want skein.repeated and the cursor", got)
				}
				if len(first.Links())+len(first.Attributes()) > 0 {
					t.Errorf("the first call has %v and %v, want neither", first.Links(), first.Attributes())
				}
			})
		})
	}
}
