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

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/metrics"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/edge/internal/latency"
)

// instruments counts the calls. Its counters are also part of load reports.
type instruments struct {
	duration     metric.Float64Histogram
	hasNamespace func(topics string) bool

	mu        sync.Mutex // guards the fields below, and the tallies
	kinds     map[kind]*callCounts
	durations map[string]*latency.Histogram // by namespace
}

// kind has the attributes of all metrics of calls.
type kind struct{ method, namespace string }

// callCounts counts the calls of one kind.
type callCounts struct {
	kind

	labels            []metric.RecordOption // building them costs more than a measurement
	waiting, inFlight int
	ended             map[outcome]uint64
}

func newInstruments(meter metric.Meter, hasNamespace func(topics string) bool) (*instruments, error) {
	if hasNamespace == nil {
		hasNamespace = func(string) bool { return true }
	}

	meter = telemetry.ForgettingMeter(meter, "namespace", hasNamespace)
	calls, err1 := meter.Int64ObservableCounter("skein.edge.handler.calls", metric.WithDescription("calls to handlers, by outcome"))
	duration, err2 := meter.Float64Histogram("skein.edge.handler.duration", metric.WithUnit("s"),
		metric.WithDescription("duration of calls to handlers, including the time in the queue"))
	waiting, err3 := meter.Int64ObservableUpDownCounter("skein.edge.handler.waiting",
		metric.WithDescription("calls to handlers in the queue"))
	inFlight, err4 := meter.Int64ObservableUpDownCounter("skein.edge.handler.in_flight",
		metric.WithDescription("calls to handlers in progress"))

	m := &instruments{
		duration: duration, hasNamespace: hasNamespace,
		kinds: map[kind]*callCounts{}, durations: map[string]*latency.Histogram{},
	}
	_, err5 := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		for k, t := range m.kinds {
			metrics.Int(o, waiting, t.waiting, "method", k.method, "namespace", k.namespace)
			metrics.Int(o, inFlight, t.inFlight, "method", k.method, "namespace", k.namespace)
			for outcome, n := range t.ended {
				metrics.Int(o, calls, n, "method", k.method, "namespace", k.namespace, "outcome", string(outcome))
			}
		}
		return nil
	}, calls, waiting, inFlight)

	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return nil, fmt.Errorf("handler metrics: %w", err)
	}
	return m, nil
}

// sweep forgets the namespaces that a reload has removed, once their calls have ended.
func (m *instruments) sweep() {
	m.mu.Lock()
	defer m.mu.Unlock()

	for k, t := range m.kinds {
		removed := k.namespace != "" && !m.hasNamespace(k.namespace)
		if removed && t.waiting+t.inFlight == 0 {
			delete(m.kinds, k)
			delete(m.durations, k.namespace)
		}
	}
}

// Activity returns the calls of handlers for each namespace with calls, sorted by name.
// Durations are those since the last call of Activity.
func (c *Callout) Activity() []*fleetv1.HandlerCalls {
	m := c.metrics
	m.mu.Lock()
	defer m.mu.Unlock()

	byName := map[string]*fleetv1.HandlerCalls{}
	for k, t := range m.kinds {
		if k.method == historyMethod || len(t.ended) == 0 {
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

		for outcome, n := range t.ended {
			h.Calls += n
			if outcome != answered {
				h.Failed += n
			}
		}
	}

	return slices.SortedFunc(maps.Values(byName), func(a, b *fleetv1.HandlerCalls) int {
		return strings.Compare(a.GetNamespace(), b.GetNamespace())
	})
}

// watch records the metrics of one call: queued, in progress, and completed.
type watch struct {
	*instruments
	*callCounts

	began time.Time
}

func (m *instruments) begin(o callSpec) watch {
	k := kind{o.Label, o.namespace}
	m.mu.Lock()
	defer m.mu.Unlock()

	t := m.kinds[k]
	if t == nil {
		labels := metric.WithAttributes(attribute.String("method", k.method), attribute.String("namespace", k.namespace))
		t = &callCounts{kind: k, labels: []metric.RecordOption{labels}, ended: map[outcome]uint64{}}
		m.kinds[k] = t
	}

	t.waiting++
	return watch{m, t, time.Now()}
}

// starts records the end of the wait in the queue.
func (w watch) starts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
	w.inFlight++
}

// ends records the outcome of a call.
func (w watch) ends(ctx context.Context, o outcome) {
	took := time.Since(w.began)
	w.duration.Record(ctx, took.Seconds(), w.labels...)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight--
	w.ended[o]++

	if w.method == historyMethod {
		return
	}
	if w.durations[w.namespace] == nil {
		w.durations[w.namespace] = &latency.Histogram{}
	}
	w.durations[w.namespace].Record(took)
}

// held ends a call without an outcome, because the router has held the push back and the session will ask again; see
// [Callout.isHeld]. Otherwise one slow push would count as a timeout every few seconds.
func (w watch) held() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight--
}

// refused records the outcome of a call that was never made.
func (w watch) refused(o outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
	w.ended[o]++
}
