package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/client"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func parent(n int) string { return fmt.Sprintf("00-%032x-%016x-01", n, n) }

func TestBatchKeepsTheTracesOfItsCallersApart(t *testing.T) {
	letGo, got := make(chan struct{}), map[string]string{}
	router := &fake{batch: func(ctx context.Context, req *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
		<-letGo
		if call := metadata.ValueFromIncomingContext(ctx, "traceparent"); call != nil {
			t.Errorf("the call belongs to the trace %s", call)
		}
		resp := &routerv1.PublishBatchResponse{}
		for _, m := range req.GetMessages() {
			got[m.GetEvent()] = m.GetTraceparent() + m.GetTracestate()
			resp.Results = append(resp.Results, &routerv1.PublishResult{})
		}
		return resp, nil
	}}
	withFakes(t, map[string]*fake{"a": router}, func(t *testing.T, n *network) {
		letGo = make(chan struct{}) // of the bubble
		c := n.client(t, client.Options{Batch: true}, "a")
		defer c.Close()
		var publishing sync.WaitGroup
		publish := func(ctx context.Context, m client.Message) {
			publishing.Go(func() {
				if _, err := c.PublishMessage(ctx, m); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		span := client.Message{Traceparent: parent(1), Tracestate: "a=1"}.Context(t.Context())
		publish(span, client.Message{Event: "span"})
		publish(t.Context(), client.Message{Event: "none"})
		publish(metadata.AppendToOutgoingContext(t.Context(), "traceparent", parent(2)), client.Message{Event: "metadata"})
		publish(span, client.Message{Event: "field", Traceparent: parent(3)})
		close(letGo)
		publishing.Wait()
		if want := map[string]string{"span": parent(1) + "a=1", "none": "", "metadata": parent(2), "field": parent(3)}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestPublishPassesOnTheSpanOfItsContext(t *testing.T) {
	var got []string
	router := &fake{batch: func(ctx context.Context, _ *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
		got = metadata.ValueFromIncomingContext(ctx, "traceparent")
		return &routerv1.PublishBatchResponse{Results: []*routerv1.PublishResult{{}}}, nil
	}}
	withFakes(t, map[string]*fake{"a": router}, func(t *testing.T, n *network) {
		c := n.client(t, client.Options{}, "a")
		defer c.Close()
		ctx := client.Message{Traceparent: parent(1)}.Context(t.Context())
		if _, err := c.PublishBatch(ctx, []client.Message{{}}); err != nil || len(got) != 1 || got[0] != parent(1) {
			t.Errorf("got %q, %v", got, err)
		}
		if trace.SpanContextFromContext(client.Message{Traceparent: "undefined"}.Context(t.Context())).IsValid() {
			t.Error("a malformed traceparent is a parent")
		}
	})
}

func TestTextThatIsNotUTF8DoesNotFailOtherMessages(t *testing.T) {
	const bad = "a=\xff"
	router := &fake{batch: func(_ context.Context, req *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
		resp := &routerv1.PublishBatchResponse{}
		for range req.GetMessages() {
			resp.Results = append(resp.Results, &routerv1.PublishResult{})
		}
		return resp, nil
	}}
	withFakes(t, map[string]*fake{"a": router}, func(t *testing.T, n *network) {
		c := n.client(t, client.Options{Batch: true}, "a")
		defer c.Close()
		published := []client.Message{{}, {Traceparent: bad}, {Traceparent: parent(1), Tracestate: bad}}
		invalid := []client.Message{
			{Topic: bad}, {Event: bad}, {IdempotencyKey: bad}, {LatestKey: bad}, {ExcludeUser: bad}, {ExcludeConnectionID: bad},
			{Payload: json.RawMessage(`{"a":"` + bad + `"}`)},
		}
		results, _ := c.PublishBatch(t.Context(), slices.Concat(published, invalid))
		for i, r := range results {
			if (r.Err == nil) != (i < len(published)) || errors.Is(r.Err, client.ErrUncertain) {
				t.Errorf("message %d: %v", i, r.Err)
			}
		}
		ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", parent(1), "tracestate", bad)
		if _, err := c.PublishMessage(ctx, client.Message{}); err != nil {
			t.Errorf("with the trace in the metadata: %v", err)
		}
	})
}
