package handlers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/skein-mesh/skein/internal/spantest"
	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/pkg/rpc"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

func TestSpanNamesAHandlerThatCannotBeReached(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		recorder, ctx := spantest.New(t)
		spans := otelgrpc.NewClientHandler(otelgrpc.WithTracerProvider(trace.SpanFromContext(ctx).TracerProvider()))
		conn, err := rpc.Dial("passthrough:///chat:1",
			grpc.WithContextDialer(w.dial), grpc.WithStatsHandler(tracing.Clients(spans)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		transport := grpcTransport{ClientConn: conn, routes: func() *Routes { return &Routes{} }}
		_, err = handlerv1.NewChannelHandlerClient(transport).Push(ctx, &handlerv1.PushRequest{})
		w.expect(err, codes.Unavailable)
		recorder.Expect(t, "skein.handler.v1.ChannelHandler/Push, server.address=chat, error.type=UNAVAILABLE")
	})
}

func TestSpanShowsTheWaitForAHandler(t *testing.T) {
	inWorld(t, 1, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		recorder, ctx := spantest.New(t)
		release := make(chan struct{})
		w.serve("chat:1", &fake{before: func(context.Context, string) error { <-release; return nil }})
		go func() { w.expect(w.call(t.Context(), "push", "room:1"), codes.OK) }()
		synctest.Wait()
		canceled, cancel := context.WithCancel(ctx)
		go func() { w.expect(w.call(canceled, "push", "room:2"), codes.Canceled) }()
		go func() { w.expect(w.call(ctx, "push", "room:3"), codes.OK) }()
		synctest.Wait()
		cancel()
		synctest.Wait()
		close(release)
		time.Sleep(time.Second) // virtual time
		recorder.Expect(t, "router await handler, error.type=Canceled", "router await handler, !error.type")
	})
}
