package handlers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	calls    metric.Int64Counter
	duration metric.Float64Histogram
	inFlight metric.Int64UpDownCounter

	mu     sync.Mutex // guards labels
	labels map[series]metric.MeasurementOption
}

// series has the attributes of a measurement. Only completed calls have an outcome.
type series struct {
	method, target string
	outcome        outcome
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	calls, err1 := meter.Int64Counter("skein.router.handler.calls",
		metric.WithDescription("calls to handlers, by outcome"))
	duration, err2 := meter.Float64Histogram("skein.router.handler.duration", metric.WithUnit("s"),
		metric.WithDescription("duration of calls to handlers, including retries"))
	inFlight, err3 := meter.Int64UpDownCounter("skein.router.handler.in_flight",
		metric.WithDescription("calls to handlers in flight"))
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("handler metrics: %w", err)
	}
	return &metrics{calls: calls, duration: duration, inFlight: inFlight, labels: map[series]metric.MeasurementOption{}}, nil
}

// cached returns the attributes of a series. Building them costs more than a measurement.
func (m *metrics) cached(s series, build func() metric.MeasurementOption) metric.MeasurementOption {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.labels[s]
	if known == nil {
		known = build()
		m.labels[s] = known
	}
	return known
}

func (m *metrics) count(ctx context.Context, method, target string, o outcome) {
	m.calls.Add(ctx, 1, m.cached(series{method, target, o}, func() metric.MeasurementOption {
		return metric.WithAttributes(attribute.String("method", method), attribute.String("target", target), attribute.String("outcome", string(o)))
	}))
}

// begin counts a call as in flight until the returned function is called with the
// outcome.
func (m *metrics) begin(ctx context.Context, method, target string) func(outcome) {
	of := m.cached(series{method, target, ""}, func() metric.MeasurementOption {
		return metric.WithAttributes(attribute.String("method", method), attribute.String("target", target))
	})
	began := time.Now()
	m.inFlight.Add(ctx, 1, of)
	return func(o outcome) {
		m.inFlight.Add(ctx, -1, of)
		m.duration.Record(ctx, time.Since(began).Seconds(), of)
		m.count(ctx, method, target, o)
	}
}
