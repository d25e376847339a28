package monitor

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// storeSpans shows the history store in traces, by OpenTelemetry's conventions for databases. One call of
// Redis can carry messages of many traces, so each message has a span of its own. It implements [topiclog.Trace].
type storeSpans struct {
	tracer telemetry.Tracer
	store  []attribute.KeyValue
}

// StoreAttributes describes the store at an address. name has only its hosts and its path, without credentials.
func StoreAttributes(address, name string) []attribute.KeyValue {
	all := []attribute.KeyValue{semconv.DBCollectionName("history")}
	scheme, _, isURL := strings.Cut(address, "://")
	if !isURL { // the store is in memory, or a dependency of the router
		return all
	}

	hosts, database, _ := strings.Cut(name, "/")
	if strings.HasSuffix(scheme, "+sentinel") {
		_, database, _ = strings.Cut(database, "/")
	}
	all = append(all, semconv.DBSystemNameRedis, semconv.DBNamespace(cmp.Or(database, "0")))
	if strings.Contains(scheme, "+") { // the hosts of Sentinel or a cluster only lead to the server of a topic
		return all
	}

	server := url.URL{Host: hosts}
	port, _ := strconv.Atoi(cmp.Or(server.Port(), "6379")) // the store has checked the address
	return append(all, semconv.ServerAddress(server.Hostname()), semconv.ServerPort(port))
}

// Append implements [topiclog.Trace].
func (s storeSpans) Append(b *meshv1.Broadcast) func(publish.Outcome) {
	_, span := s.tracer.Continue(b.GetTrace(), b.GetTopic(), "append history", trace.SpanKindClient)
	if span == nil {
		return nil
	}
	s.describe(span, "append")
	return func(o publish.Outcome) { endStored(span, o) }
}

// Await implements [topiclog.Trace].
func (s storeSpans) Await(b *meshv1.Broadcast) func(publish.Outcome) {
	_, span := s.tracer.Continue(b.GetTrace(), b.GetTopic(), "router await history", trace.SpanKindInternal)
	if span == nil {
		return nil
	}
	return func(o publish.Outcome) { endStored(span, o) }
}

func endStored(span trace.Span, o publish.Outcome) {
	failWith(span, o)
	if o.Repeated {
		span.SetAttributes(telemetry.Repeated.Bool(true))
	}
	telemetry.SetPosition(span, telemetry.MessageID, o.Position)
	span.End()
}

// Read implements [topiclog.Trace]. It begins no trace.
func (s storeSpans) Read(ctx context.Context, req *meshv1.ReadHistoryRequest) func(*meshv1.ReadHistoryResponse, error) {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return nil
	}
	_, span := s.tracer.Begin(ctx, req.GetTopic(), "read history", trace.SpanKindClient)
	if span == nil {
		return nil
	}

	s.describe(span, "read")
	telemetry.SetPosition(span, telemetry.Since, channel.Position{Epoch: req.GetEpoch(), Offset: req.GetOffset()})
	return func(page *meshv1.ReadHistoryResponse, err error) {
		switch {
		case err == nil:
			span.SetAttributes(semconv.DBResponseReturnedRows(len(page.GetMessages())))
		case errors.Is(ctx.Err(), context.Canceled):
			telemetry.Fail(span, "Canceled", err.Error())
		default:
			telemetry.Fail(span, "Unavailable", err.Error())
		}
		span.End()
	}
}

func (s storeSpans) describe(span trace.Span, operation string) {
	span.SetAttributes(s.store...)
	span.SetAttributes(semconv.DBOperationName(operation))
}
