package monitor

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/metrics"
)

// Counts has the events that show whether histories keep their promise. The exchange and the API
// for backends report them.
type Counts struct{ repetitions, recovered, gaps atomic.Uint64 }

// NewCounts registers their metrics.
func NewCounts(meter metric.Meter) (*Counts, error) {
	c, all := &Counts{}, metrics.New(meter)
	repetitions := all.Counter("skein.router.repetitions", "", "publishes that were acknowledged and not delivered again, because the history has their key")
	resumes := all.Counter("skein.router.resumes", "", "topics that subscribing backends resumed at a cursor, by result: recovered, or gap if messages are lost")

	return c, all.Observe(func(o metric.Observer) {
		metrics.Int(o, repetitions, c.repetitions.Load())
		metrics.Int(o, resumes, c.recovered.Load(), "result", "recovered")
		metrics.Int(o, resumes, c.gaps.Load(), "result", "gap")
	})
}

// Resumed counts a topic of a subscription with a cursor.
func (c *Counts) Resumed(recovered bool) {
	if recovered {
		c.recovered.Add(1)
	} else {
		c.gaps.Add(1)
	}
}
