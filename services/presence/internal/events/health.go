package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/metrics"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/presence/internal/events/census"
)

// usualDelay is how long events may wait during a change of the fleet.
const usualDelay = 10 * time.Second

// delay follows the errors of a repeated step.
type delay struct {
	mu      sync.Mutex // guards the fields below
	since   time.Time  // of the first error in a row
	latest  error      // of these
	problem error      // the latest error, after they have lasted for usualDelay
}

func (d *delay) record(ctx context.Context, log *slog.Logger, err error) {
	d.mu.Lock()
	if d.latest == nil {
		d.since = time.Now()
	}
	d.latest = err
	d.mu.Unlock()

	d.age(ctx, log)
}

// age reports an error that has lasted. It does not wait for the next one, because a patient request takes a minute.
func (d *delay) age(ctx context.Context, log *slog.Logger) {
	d.mu.Lock()
	before, err := d.problem, d.latest
	if time.Since(d.since) < usualDelay {
		err = nil
	}
	d.problem = err
	d.mu.Unlock()

	if before == nil && err != nil {
		log.WarnContext(ctx, "events are delayed", "error", err)
	}
}

func (d *delay) err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.problem
}

// Findings reports events that do not reach the backend, for operators.
func (s *Sender) Findings() []*adminv1.Finding {
	err := cmp.Or(s.deciding.err(), s.sending.err())
	if err == nil {
		return nil
	}
	return checks.EventsDelayed.Findings(checks.Details{
		Subject: s.deps.Self.ID,
		Text: fmt.Sprintf("presence instance %s cannot deliver some events, %d are queued: %v",
			s.deps.Self.ID, s.stats().Queued, err),
		Meaning: "The backend learns later which users are online and which topics are occupied. Clients are not affected.",
		Advice:  "Check the option events-handler, and that the backend responds to every event with success within 10 s.",
	})
}

// Skipped returns the number of changes since the start that have no events because of a limit.
func (s *Sender) Skipped() uint64 {
	stats := s.stats()
	return stats.QueueFull + stats.KeysFull
}

func (s *Sender) stats() (stats census.Stats) {
	s.Do(func(c *census.Census, _ time.Time) { stats = c.Stats() })
	return stats
}

func (s *Sender) observe() error {
	all := metrics.New(s.deps.Meter)
	queued := all.Gauge("skein.presence.events.queued", "", "Events that the backend has not acknowledged yet.")
	delivered := all.Counter("skein.presence.events.delivered", "", "Events that the backend has acknowledged.")
	skipped := all.Counter("skein.presence.events.skipped", "", "Changes of users and topics that have no events because of a limit, by reason.")

	return all.Observe(func(o metric.Observer) {
		stats := s.stats()
		metrics.Int(o, queued, stats.Queued)
		metrics.Int(o, delivered, stats.Delivered)
		metrics.Int(o, skipped, stats.QueueFull, "reason", "queue_full")
		metrics.Int(o, skipped, stats.KeysFull, "reason", "keys_full")
	})
}
