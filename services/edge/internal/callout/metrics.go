package callout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/latency"
	"github.com/skein-mesh/skein/pkg/metrics"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// instruments counts the calls. Its counters are also part of load reports.
type instruments struct {
	duration          metric.Float64Histogram
	waiting, inFlight metric.Int64UpDownCounter

	mu        sync.Mutex // guards the fields below
	calls     map[kind]uint64
	durations map[string]*latency.Histogram     // by namespace
	labels    map[kind]metric.MeasurementOption // without an outcome; building them costs more than a measurement
}

// kind has the attributes of the metric of completed calls.
type kind struct {
	method, namespace string
	outcome           outcome
}

func newInstruments(meter metric.Meter) (*instruments, error) {
	all := metrics.New(meter)
	calls := all.Counter("skein.edge.handler.calls", "", "calls to handlers, by outcome")
	duration, err1 := meter.Float64Histogram("skein.edge.handler.duration", metric.WithUnit("s"),
		metric.WithDescription("duration of calls to handlers, including the time in the queue"))
	waiting, err2 := meter.Int64UpDownCounter("skein.edge.handler.waiting",
		metric.WithDescription("calls to handlers in the queue"))
	inFlight, err3 := meter.Int64UpDownCounter("skein.edge.handler.in_flight",
		metric.WithDescription("calls to handlers in progress"))
	m := &instruments{
		duration: duration, waiting: waiting, inFlight: inFlight, calls: map[kind]uint64{}, durations: map[string]*latency.Histogram{},
		labels: map[kind]metric.MeasurementOption{},
	}
	err4 := all.Observe(func(o metric.Observer) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for k, n := range m.calls {
			metrics.Int(o, calls, n, "method", k.method, "namespace", k.namespace, "outcome", string(k.outcome))
		}
	})
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, fmt.Errorf("handler metrics: %w", err)
	}
	return m, nil
}

func (m *instruments) cached(k kind, build func() metric.MeasurementOption) metric.MeasurementOption {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.labels[k]
	if known == nil {
		known = build()
		m.labels[k] = known
	}
	return known
}

// count counts a completed or rejected call.
func (m *instruments) count(k kind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[k]++
}

// record records the duration of a call.
func (m *instruments) record(namespace string, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.durations[namespace]
	if h == nil {
		h = &latency.Histogram{}
		m.durations[namespace] = h
	}
	h.Record(took)
}

// Activity returns the calls of handlers for each namespace with calls, sorted by name.
// Durations are those since the last call of Activity.
func (c *Callout) Activity() []*fleetv1.HandlerCalls {
	m := c.metrics
	m.mu.Lock()
	defer m.mu.Unlock()
	byName := map[string]*fleetv1.HandlerCalls{}
	for k, n := range m.calls {
		if k.method == historyMethod {
			continue
		}
		h := byName[k.namespace]
		if h == nil {
			h = &fleetv1.HandlerCalls{Namespace: k.namespace}
			if durations := m.durations[k.namespace]; durations != nil {
				took := durations.Take()
				h.P99Ms = took.Quantile(0.99)
			}
			byName[k.namespace] = h
		}
		h.Calls += n
		if k.outcome != answered {
			h.Failed += n
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *fleetv1.HandlerCalls) int {
		return strings.Compare(a.GetNamespace(), b.GetNamespace())
	})
}

// watch records the metrics of one call: queued, in progress, and completed.
type watch struct {
	*instruments

	kind  kind // without an outcome
	of    metric.MeasurementOption
	began time.Time
	ctx   context.Context
}

func (m *instruments) begin(ctx context.Context, o callSpec) *watch {
	k := kind{method: o.method, namespace: o.namespace}
	w := &watch{instruments: m, kind: k, began: time.Now(), ctx: ctx}
	w.of = m.cached(k, func() metric.MeasurementOption {
		return metric.WithAttributes(attribute.String("method", k.method), attribute.String("namespace", k.namespace))
	})
	w.waiting.Add(ctx, 1, w.of)
	return w
}

// starts records the end of the wait in the queue.
func (w *watch) starts() {
	w.waiting.Add(w.ctx, -1, w.of)
	w.inFlight.Add(w.ctx, 1, w.of)
}

// ends records the outcome of a call.
func (w *watch) ends(o outcome) {
	w.inFlight.Add(w.ctx, -1, w.of)
	took := time.Since(w.began)
	w.duration.Record(w.ctx, took.Seconds(), w.of)
	if w.kind.method != historyMethod {
		w.record(w.kind.namespace, took)
	}
	w.kind.outcome = o
	w.count(w.kind)
}

// refused records the outcome of a call that was never made.
func (w *watch) refused(o outcome) {
	w.waiting.Add(w.ctx, -1, w.of)
	w.kind.outcome = o
	w.count(w.kind)
}
