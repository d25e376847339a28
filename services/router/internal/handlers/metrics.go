package handlers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/telemetry"
	gauges "github.com/skein-mesh/skein/pkg/metrics"
)

// metrics records the calls to backends. A series is created at its first use, and removed with its backend. All
// methods except countsOf may be called concurrently.
type metrics struct {
	calls    metric.Int64Counter
	duration metric.Float64Histogram
	dropped  metric.Int64Counter

	mu     sync.Mutex // guards series and its values
	series map[series]*counts
}

// series has the attributes of all metrics of calls.
type series struct{ method, target string }

// counts is the state of one series. It caches the labels, because building them costs more than a measurement.
// labels never changes once begin has set it, so end reads it without the lock.
type counts struct {
	labels   []metric.RecordOption // nil before the first call is sent
	outcomes map[outcome][]metric.AddOption
	inFlight int
}

func newMetrics(meter metric.Meter, hasBackend func(target string) bool) (*metrics, error) {
	meter = telemetry.ForgettingMeter(meter, "target", hasBackend)
	calls, err1 := meter.Int64Counter("skein.router.handler.calls",
		metric.WithDescription("calls to handlers, by outcome"))
	duration, err2 := meter.Float64Histogram("skein.router.handler.duration", metric.WithUnit("s"),
		metric.WithDescription("duration of calls to handlers, including retries"))
	inFlight, err3 := meter.Int64ObservableUpDownCounter("skein.router.handler.in_flight",
		metric.WithDescription("calls to handlers in flight, including pushes that have timed out"))
	dropped, err4 := meter.Int64Counter("skein.router.handler.results.dropped",
		metric.WithDescription("results of slow pushes that were lost, by target and reason: "+
			"plain_push, no_retry, unpublished or memory"))

	m := &metrics{calls: calls, duration: duration, dropped: dropped, series: map[series]*counts{}}
	_, err5 := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		for s, c := range m.series {
			if c.inFlight == 0 && !hasBackend(s.target) {
				delete(m.series, s)
			} else if c.labels != nil {
				gauges.Int(o, inFlight, c.inFlight, "method", s.method, "target", s.target)
			}
		}
		return nil
	}, inFlight)

	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return nil, fmt.Errorf("handler metrics: %w", err)
	}
	return m, nil
}

// countsOf returns the state of a series, and creates it if necessary. The caller holds mu.
func (m *metrics) countsOf(s series) *counts {
	c := m.series[s]
	if c == nil {
		c = &counts{outcomes: map[outcome][]metric.AddOption{}}
		m.series[s] = c
	}
	return c
}

// count counts a call that has ended, whether it was sent or not.
func (m *metrics) count(ctx context.Context, method, target string, o outcome) {
	m.mu.Lock()
	c := m.countsOf(series{method, target})
	ended := c.outcomes[o]
	if ended == nil {
		ended = []metric.AddOption{
			metric.WithAttributes(attribute.String("method", method), attribute.String("target", target),
				attribute.String("outcome", string(o))),
		}
		c.outcomes[o] = ended
	}
	m.mu.Unlock()

	m.calls.Add(ctx, 1, ended...)
}

// begin counts a call as in flight until end is called.
func (m *metrics) begin(method, target string) *counts {
	m.mu.Lock()
	defer m.mu.Unlock()

	c := m.countsOf(series{method, target})
	if c.labels == nil {
		c.labels = []metric.RecordOption{
			metric.WithAttributes(attribute.String("method", method), attribute.String("target", target)),
		}
	}
	c.inFlight++
	return c
}

func (m *metrics) end(ctx context.Context, c *counts, took time.Duration) {
	m.mu.Lock()
	c.inFlight--
	m.mu.Unlock()

	m.duration.Record(ctx, took.Seconds(), c.labels...)
}
