package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	observed "github.com/skein-mesh/skein/pkg/metrics"
)

const (
	// slotBytes is the memory of a usual span, with up to slotText bytes of text.
	slotBytes = 2 << 10
	slotText  = slotBytes / 2
	// maxSlots holds the spans of several batches of 1,000 messages, which end faster than any collector
	// takes them. A process with little memory gives the queue only 1/memoryShare of it.
	maxSlots    = 1 << 15
	memoryShare = 16
	// overflowTime is how long a full queue is reported.
	overflowTime = 30 * time.Second
)

var errQueueFull = errors.New("spans end faster than the collector takes them: " +
	"check the collector, record fewer traces, or raise OTEL_BSP_MAX_QUEUE_SIZE")

// defaultQueueSize returns the number of slots for a memory limit, which is 0 if it is unknown.
func defaultQueueSize(memory uint64) int {
	if memory == 0 {
		return maxSlots
	}
	return max(sdktrace.DefaultMaxQueueSize, int(min(memory/memoryShare/slotBytes, maxSlots)))
}

// slotsOf returns the room that a span takes in the queue. Callers choose some texts, such as URLs.
func slotsOf(s sdktrace.ReadOnlySpan) int64 {
	text := len(s.Name()) + len(s.Status().Description) + textOf(s.Attributes())
	for _, event := range s.Events() {
		text += textOf(event.Attributes)
	}
	return 1 + int64(text/slotText)
}

func textOf(attributes []attribute.KeyValue) (bytes int) {
	for _, a := range attributes {
		if a.Value.Type() == attribute.STRING {
			bytes += len(a.Value.AsString())
		}
	}
	return bytes
}

// spanQueue is the SDK's batch processor with a limit on memory. That processor counts only spans, whatever their size.
type spanQueue struct {
	sdktrace.SpanProcessor

	// Static after construction.
	size int64
	to   *collector
	log  *slog.Logger

	used atomic.Int64              // slots of the spans whose export has not begun
	full atomic.Pointer[time.Time] // when a batch last left the queue after an overflow

	// The lost spans: those that found the queue full, those of failed exports, and those that a collector has
	// rejected while it accepted the rest of their batch.
	dropped, failed, rejected atomic.Int64
}

func newSpanQueue(size, batch int, exporter sdktrace.SpanExporter, to *collector, log *slog.Logger) *spanQueue {
	q := &spanQueue{size: int64(size), to: to, log: log}
	q.SpanProcessor = sdktrace.NewBatchSpanProcessor(&spanBatches{SpanExporter: exporter, queue: q},
		sdktrace.WithMaxQueueSize(size), sdktrace.WithMaxExportBatchSize(min(batch, size)))
	return q
}

// OnEnd implements [sdktrace.SpanProcessor]. It neither waits nor logs, because spans end under the locks of the
// services.
func (q *spanQueue) OnEnd(s sdktrace.ReadOnlySpan) {
	if !s.SpanContext().IsSampled() || q.to.optional.absent() {
		return
	}

	if slots := slotsOf(s); q.used.Add(slots) > q.size {
		q.used.Add(-slots)
		q.dropped.Add(1)
		return
	}

	q.SpanProcessor.OnEnd(s)
}

// overflows reports whether the queue has dropped a span lately.
func (q *spanQueue) overflows() bool {
	full := q.full.Load()
	return full != nil && time.Since(*full) < overflowTime
}

func (q *spanQueue) observe(meter metric.Meter) error {
	all := observed.New(meter)
	dropped := all.Counter("skein.spans.dropped", "", "Recorded spans that did not reach the collector, by reason.")

	return all.Observe(func(o metric.Observer) {
		observed.Int(o, dropped, q.dropped.Load(), "reason", "queue_full")
		observed.Int(o, dropped, q.failed.Load(), "reason", "export_failed")
		observed.Int(o, dropped, q.rejected.Load(), "reason", "rejected")
	})
}

// spanBatches exports the batches that leave a queue, one at a time.
type spanBatches struct {
	sdktrace.SpanExporter

	queue  *spanQueue
	logged int64 // of the dropped spans
}

// ExportSpans implements [sdktrace.SpanExporter]. It reports its errors itself.
func (b *spanBatches) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	q := b.queue
	for _, s := range spans {
		q.used.Add(-slotsOf(s))
	}

	if n := q.dropped.Load() - b.logged; n > 0 {
		b.logged += n
		q.full.Store(new(time.Now()))
		q.log.WarnContext(ctx, "spans were not exported", "spans", n, "reason", "queue_full", "error", errQueueFull)
	}

	err := q.to.send(ctx, func(ctx context.Context) error { return b.SpanExporter.ExportSpans(ctx, spans) })
	switch n, partly := rejectedItems(err); {
	case partly && n <= 0:
		q.log.WarnContext(ctx, "the collector has accepted spans with a warning", "error", quote(err))
	case partly:
		q.rejected.Add(int64(min(n, len(spans))))
		q.log.WarnContext(ctx, "spans were not exported", "spans", n, "reason", "rejected", "error", quote(err))
	case err != nil:
		q.failed.Add(int64(len(spans)))
		q.log.WarnContext(ctx, "spans were not exported", "spans", len(spans), "reason", "export_failed", "error", quote(err))
	}
	return nil
}
