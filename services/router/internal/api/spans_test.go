package api

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/telemetry/spantest"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestSpanOfEachMessageNamesItsKey(t *testing.T) {
	recorder, ctx := spantest.New(t)
	s := alone(oneHistory{}, meshv1.State_STATE_READY, nil)
	s.tracer = recorder.Tracer
	key, hash := apikey.Make()
	keys, err := apikey.Load(apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: hash, Scopes: []string{"admin"}}}})
	if err != nil {
		t.Fatal(err)
	}
	messages := []*routerv1.PublishRequest{{Event: "bad"}, {Topic: "t", Event: "good"}}
	batch := &routerv1.PublishBatchRequest{Messages: messages}
	publish := func(ctx context.Context, _ any) (any, error) { return s.PublishBatch(ctx, batch) }
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("authorization", "Bearer "+key))
	var current apikey.Current
	current.Replace(keys)
	gate := current.Gate(nil, false, apikey.Fleet{}, nil)
	if _, err := gate.Unary(ctx, batch, &grpc.UnaryServerInfo{}, publish); err != nil {
		t.Fatal(err)
	}
	recorder.Expect(t,
		"router publish, skein.event=bad, skein.api_key.name=chat, error.type=InvalidArgument",
		"router publish, skein.event=good, skein.api_key.name=chat, !error.type")
}

// The rows of an outbox are unrelated, but the messages of an HTTP request belong to its trace.
func TestOnlyOrderedMessagesShareTheTraceOfTheirCall(t *testing.T) {
	_, ctx := spantest.New(t)
	sampling, err := telemetry.NewSampling(1)
	if err != nil {
		t.Fatal(err)
	}
	spans := tracetest.NewSpanRecorder()
	s := alone(oneHistory{}, meshv1.State_STATE_READY, nil)
	s.tracer = telemetry.NewTracer(sampling, spans)

	req := &routerv1.PublishInOrderRequest{Messages: []*routerv1.PublishRequest{{Topic: "t", Event: "e"}}}
	for want, service := range map[bool]routerv1.OutboxServiceServer{false: s.Outbox(), true: s.Ordered()} {
		spans.Reset()
		if _, err := service.PublishInOrder(ctx, req); err != nil {
			t.Fatal(err)
		}
		shares := spans.Ended()[0].SpanContext().TraceID() == trace.SpanContextFromContext(ctx).TraceID()
		if shares != want {
			t.Errorf("shares the trace: %v, want %v", shares, want)
		}
	}
}
