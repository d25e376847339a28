package uplink

import (
	"net/http"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// three is a hub that reports three subscribers.
type three struct{ got []channel.Broadcast }

func (*three) Confirm(string, error)        {}
func (*three) Fail(func(topic string) bool) {}

func (*three) Interrupt(func(topic string) bool, time.Time, bool) {}
func (*three) Doubt()                                             {}

func (*three) AwaitRoom(string) bool { return false }

func (h *three) Deliver(b channel.Broadcast) int {
	h.got = append(h.got, b)
	return 3
}

func traced(t *testing.T, ratio float64) (*Uplink, *tracetest.SpanRecorder) {
	t.Helper()
	sampling, err := telemetry.NewSampling(ratio)
	if err != nil {
		t.Fatal(err)
	}
	spans, tel := tracetest.NewSpanRecorder(), telemetry.Nop()
	return New(Config{ID: "e1", QueueBytes: 1 << 20}, Deps{
		Log: tel.Log, Meter: tel.Meter, Tracer: telemetry.NewTracer(sampling, spans),
	}), spans
}

var sampled = http.Header{"Traceparent": {"00-0102030405060708090a0b0c0d0e0f10-1112131415161718-01"}}

func TestDeliveryContinuesTheTraceOfItsMessage(t *testing.T) {
	u, spans := traced(t, 0)
	parent := telemetry.FromHeader(t.Context(), sampled)
	u.deliver(&three{}, &meshv1.Broadcast{Topic: "room:1", Trace: telemetry.Bytes(parent), Epoch: 1, Offset: 2})
	ended := spans.Ended()
	if len(ended) != 1 || ended[0].Name() != "edge deliver" || ended[0].Parent().SpanID().String() != "1112131415161718" {
		t.Fatalf("spans: %v", ended)
	}
	attributes := attribute.NewSet(ended[0].Attributes()...)
	if n, _ := attributes.Value("skein.subscribers"); n.AsInt64() != 3 {
		t.Errorf("subscribers: %v", n)
	}
	if id, _ := attributes.Value("messaging.message.id"); id.AsString() != "s:1:2" {
		t.Errorf("cursor: %v", id)
	}
}

func TestUnsampledMessageHasNoTrace(t *testing.T) {
	u, spans := traced(t, 1)
	h := &three{}
	u.deliver(h, &meshv1.Broadcast{Topic: "room:1"})
	if len(spans.Ended()) != 0 || len(h.got) != 1 {
		t.Errorf("%d spans, %d deliveries", len(spans.Ended()), len(h.got))
	}
}

func BenchmarkPublish(b *testing.B) {
	w := newBench(b)
	s := w.attach("a", viewOf("a"))
	message := channel.Broadcast{Topic: "room:1", Event: "e", Payload: make([]byte, 200)}
	acks := make([]*meshv1.PublishAck, 100)
	done := func(error) {}
	var items []item
	b.ReportAllocs()
	for seq := uint64(1); b.Loop(); {
		for i := range acks {
			if err := w.core.publish(message, done); err != nil {
				b.Fatal(err)
			}
			acks[i] = &meshv1.PublishAck{Seq: seq}
			seq++
		}
		items = s.stream.out.Take(items)
		w.core.publisher.handleAcks(s.stream, acks, &w.fx)
		w.fx = effects{}
	}
}
