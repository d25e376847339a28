package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/skein-mesh/skein/internal/conf"
)

// The exporters of the SDK read the variables for headers, certificates, compression and timeouts. Those for
// gRPC do not look for a TXT record with a service config: without public DNS, that delays the first export by 20 s.

func newSpanExporter(ctx context.Context, to target) (sdktrace.SpanExporter, error) {
	e, err := otlptrace.New(ctx, newSpanClient(to))
	if err != nil {
		return nil, fmt.Errorf("traces to %s: %w", conf.Redact(to.url), err)
	}
	return e, nil
}

func newSpanClient(to target) otlptrace.Client {
	if to.http {
		return newHTTPClient(to)
	}
	return otlptracegrpc.NewClient(spansOverGRPC(to)...)
}

// dialOptions shorten the pause between two connection attempts, which would grow to two minutes. Exports would fail
// for that long after the collector has returned.
func dialOptions() []grpc.DialOption {
	retries := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	retries.Backoff.MaxDelay = 2 * time.Second
	return []grpc.DialOption{grpc.WithDisableServiceConfig(), grpc.WithConnectParams(retries)}
}

func spansOverHTTP(to target) []otlptracehttp.Option {
	options := []otlptracehttp.Option{
		otlptracehttp.WithEndpointURL(to.url), otlptracehttp.WithEncoding(otlptracehttp.EncodingProtobuf),
	}
	if to.plaintext() {
		options = append(options, otlptracehttp.WithTLSClientConfig(nil)) // the SDK rejects certificates here
	}
	return options
}

func spansOverGRPC(to target) []otlptracegrpc.Option {
	options := []otlptracegrpc.Option{otlptracegrpc.WithDialOption(dialOptions()...)}
	if to.unix() {
		options = append(options, otlptracegrpc.WithEndpoint(to.url), otlptracegrpc.WithInsecure())
	} else {
		options = append(options, otlptracegrpc.WithEndpointURL(to.url))
	}
	return options
}

func newMetricExporter(ctx context.Context, to target) (e sdkmetric.Exporter, err error) {
	if to.http {
		e, err = otlpmetrichttp.New(ctx, metricsOverHTTP(to)...)
	} else {
		e, err = otlpmetricgrpc.New(ctx, metricsOverGRPC(to)...)
	}
	if err != nil {
		return nil, fmt.Errorf("metrics to %s: %w", conf.Redact(to.url), err)
	}
	return e, nil
}

func metricsOverHTTP(to target) []otlpmetrichttp.Option {
	options := []otlpmetrichttp.Option{otlpmetrichttp.WithEndpointURL(to.url)}
	if to.plaintext() {
		options = append(options, otlpmetrichttp.WithTLSClientConfig(nil)) // the SDK rejects certificates here
	}
	return options
}

func metricsOverGRPC(to target) []otlpmetricgrpc.Option {
	options := []otlpmetricgrpc.Option{otlpmetricgrpc.WithDialOption(dialOptions()...)}
	if to.unix() {
		options = append(options, otlpmetricgrpc.WithEndpoint(to.url), otlpmetricgrpc.WithInsecure())
	} else {
		options = append(options, otlpmetricgrpc.WithEndpointURL(to.url))
	}
	return options
}

// rejectedItems returns how many items a collector has rejected, if it has accepted the export itself.
// Each exporter has an internal type of its own for this error, so only reflection reaches the number.
func rejectedItems(err error) (n int, partly bool) {
	var typed interface {
		error
		ErrorType() string
	}
	if !errors.As(err, &typed) || reflect.TypeOf(typed).Kind() != reflect.Struct {
		return 0, false
	}

	items := reflect.ValueOf(typed).FieldByName("RejectedItems")
	if !items.CanInt() {
		return 0, false
	}
	return int(items.Int()), true
}

// metricExporter logs errors with a remedy, which the SDK's global handler does not know.
type metricExporter struct {
	sdkmetric.Exporter

	to  *collector
	log *slog.Logger
}

// Export implements [sdkmetric.Exporter].
func (e metricExporter) Export(ctx context.Context, data *metricdata.ResourceMetrics) error {
	if e.to.optional.absent() {
		return nil
	}

	err := e.to.send(ctx, func(ctx context.Context) error { return e.Exporter.Export(ctx, data) })
	if err != nil {
		e.log.WarnContext(ctx, "metrics were not exported, set OTEL_METRICS_EXPORTER=none if the collector takes only traces", "error", err)
	}
	return nil
}
