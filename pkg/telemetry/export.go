package telemetry

import (
	"context"
	"fmt"
	"log/slog"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/skein-mesh/skein/pkg/conf"
)

// The exporters of the SDK read the variables for headers, certificates, compression and
// timeouts. The types below log their errors with the signal and a remedy, which the SDK's global
// handler does not know.

type spanExporter struct {
	sdktrace.SpanExporter
	log *slog.Logger
}

func newSpanExporter(ctx context.Context, to target, log *slog.Logger) (e spanExporter, err error) {
	e.log = log
	switch {
	case to.http:
		options := []otlptracehttp.Option{otlptracehttp.WithEndpointURL(to.url), otlptracehttp.WithEncoding(otlptracehttp.EncodingProtobuf)}
		if to.plaintext() {
			options = append(options, otlptracehttp.WithTLSClientConfig(nil)) // the SDK rejects certificates here
		}
		e.SpanExporter, err = otlptracehttp.New(ctx, options...)
	case to.unix():
		e.SpanExporter, err = otlptracegrpc.New(ctx, otlptracegrpc.WithEndpoint(to.url), otlptracegrpc.WithInsecure())
	default:
		e.SpanExporter, err = otlptracegrpc.New(ctx, otlptracegrpc.WithEndpointURL(to.url))
	}
	if err != nil {
		return e, fmt.Errorf("traces to %s: %w", conf.Redact(to.url), err)
	}
	return e, nil
}

// ExportSpans implements [sdktrace.SpanExporter].
func (e spanExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil {
		e.log.WarnContext(ctx, "spans were not exported", "spans", len(spans), "error", err)
	}
	return nil
}

type metricExporter struct {
	sdkmetric.Exporter
	log *slog.Logger
}

func newMetricExporter(ctx context.Context, to target, log *slog.Logger) (e metricExporter, err error) {
	e.log = log
	switch {
	case to.http:
		options := []otlpmetrichttp.Option{otlpmetrichttp.WithEndpointURL(to.url)}
		if to.plaintext() {
			options = append(options, otlpmetrichttp.WithTLSClientConfig(nil)) // the SDK rejects certificates here
		}
		e.Exporter, err = otlpmetrichttp.New(ctx, options...)
	case to.unix():
		e.Exporter, err = otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithEndpoint(to.url), otlpmetricgrpc.WithInsecure())
	default:
		e.Exporter, err = otlpmetricgrpc.New(ctx, otlpmetricgrpc.WithEndpointURL(to.url))
	}
	if err != nil {
		return e, fmt.Errorf("metrics to %s: %w", conf.Redact(to.url), err)
	}
	return e, nil
}

// Export implements [sdkmetric.Exporter].
func (e metricExporter) Export(ctx context.Context, data *metricdata.ResourceMetrics) error {
	if err := e.Exporter.Export(ctx, data); err != nil {
		e.log.WarnContext(ctx, "metrics were not exported, set OTEL_METRICS_EXPORTER=none if the collector takes only traces", "error", err)
	}
	return nil
}
