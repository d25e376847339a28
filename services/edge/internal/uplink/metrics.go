package uplink

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/edge/internal/latency"
)

// counters count messages. The counters are read when metrics are collected, so a
// message costs only an atomic addition.
type counters struct {
	published                         atomic.Uint64
	accepted, unavailable, overloaded atomic.Int64 // publishes by result
	deliveries                        atomic.Int64
	latency                           latency.Histogram // of deliveries

	// Static after construction.
	publishing, delivering metric.Float64Histogram
	histogramErr           error // error from creating the histograms
}

// createHistograms creates the histograms. Unlike counters, they must exist before the first
// message.
func (m *counters) createHistograms(meter metric.Meter) {
	var err1, err2 error
	m.publishing, err1 = meter.Float64Histogram("skein.edge.publish.duration", metric.WithUnit("s"),
		metric.WithDescription("Time until the owner of the topic accepted a publish from a client of this edge"))
	m.delivering, err2 = meter.Float64Histogram("skein.edge.delivery.duration", metric.WithUnit("s"),
		metric.WithDescription("Time from the publish of a broadcast until it reached this edge, "+
			"measured with the clocks of two machines"))
	m.histogramErr = errors.Join(err1, err2)
}

// recordPublish counts the result of a publish. If it was accepted, it also records the time since publishedUs.
func (m *counters) recordPublish(err error, publishedUs uint64) {
	switch {
	case err == nil:
		m.accepted.Add(1)
		record(m.publishing, since(publishedUs))
	case errors.Is(err, channel.ErrOverloaded):
		m.overloaded.Add(1)
	default:
		m.unavailable.Add(1)
	}
}

// recordDelivery records a broadcast with its publish time. Another machine may have measured
// this time. The difference of the two clocks is not subtracted, because the edge cannot
// distinguish it from a constant delay. Instead, skein doctor reports clocks that differ.
func (m *counters) recordDelivery(publishedUs uint64) {
	m.deliveries.Add(1)
	if publishedUs != 0 {
		took := since(publishedUs)
		m.latency.Record(took)
		record(m.delivering, took)
	}
}

func record(h metric.Float64Histogram, took time.Duration) {
	h.Record(context.Background(), took.Seconds()) //nolint:forbidigo // the record needs no context
}

func microseconds(t time.Time) uint64 { return uint64(max(t.UnixMicro(), 0)) }

// since returns the duration since publishedUs, or 0 if publishedUs is in the future because the clocks
// differ.
func since(publishedUs uint64) time.Duration {
	now := microseconds(time.Now())
	if now <= publishedUs {
		return 0
	}
	return time.Duration(now-publishedUs) * time.Microsecond //nolint:gosec // a difference of times
}

// observe creates the metrics for the counters and the state of c.
func (m *counters) observe(meter metric.Meter, c *core) (unregister func(), _ error) {
	all := metrics.New(meter)
	publishes := all.Counter("skein.edge.uplink.publishes", "", "Publishes of clients, by result")
	deliveries := all.Counter("skein.edge.uplink.deliveries", "", "Broadcasts received from routers")
	routers := all.Gauge("skein.edge.uplink.routers", "", "Routers that the edge is connected to")
	topics := all.Gauge("skein.edge.uplink.topics", "", "Topics with subscribers on the edge")
	buffered := all.Gauge("skein.edge.uplink.buffered", "", "Publishes that wait for an owner")
	ready := all.Gauge("skein.edge.uplink.ready", "",
		"1 while the edge can reach a router that owns topics, otherwise 0")
	views := all.Gauge("skein.edge.uplink.view.routers", "", "Routers that own topics in the view of the edge")
	agreeing := all.Gauge("skein.edge.uplink.view.agreeing", "", "Connected routers with the same view as the edge")
	queued := all.Gauge("skein.edge.uplink.queue", "By", "Bytes of publishes that wait for a router or for an owner")
	unreachable := all.Gauge("skein.edge.uplink.unreachable", "",
		"For each router that owns topics: 1 if the edge could not reach it for 5 s "+
			"and closes the channels of its topics, otherwise 0")
	if m.histogramErr != nil {
		return nil, m.histogramErr
	}

	return all.Start(func(o metric.Observer) {
		metrics.Int(o, publishes, m.accepted.Load(), "reason", "accepted")
		metrics.Int(o, publishes, m.unavailable.Load(), "reason", "unavailable")
		metrics.Int(o, publishes, m.overloaded.Load(), "reason", "overloaded")
		metrics.Int(o, deliveries, m.deliveries.Load())

		s := c.snapshot()
		metrics.Int(o, routers, s.routers)
		metrics.Int(o, topics, s.topics)
		metrics.Int(o, buffered, s.buffered)
		metrics.Int(o, ready, s.ready)
		metrics.Int(o, views, s.view)
		metrics.Int(o, agreeing, s.agreeing)
		metrics.Int(o, queued, s.queued)
		for _, m := range s.owners {
			metrics.Bool(o, unreachable, slices.Contains(s.unreachable, m.ID), "router", m.ID)
		}
	})
}

// snapshot has the values of the gauges, copied at one moment so that they can be reported without the core's lock.
type snapshot struct {
	routers, topics, buffered, ready, view, agreeing, queued int64
	owners                                                   []ring.Member // immutable
	unreachable                                              []string      // ids of owners; immutable
}

func (c *core) snapshot() snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()

	s := snapshot{
		routers:     int64(len(c.fleet.streams)),
		topics:      int64(c.interests.topics.count),
		buffered:    int64(c.publisher.buffered),
		view:        int64(len(c.fleet.adopted.ring.Members())),
		queued:      int64(c.publisher.bufferedBytes),
		owners:      c.fleet.adopted.ring.Members(),
		unreachable: c.reach.unreachable,
	}

	for _, stream := range c.fleet.streams {
		s.queued += int64(stream.out.Cost())
		if stream.view.hash == c.fleet.adopted.hash {
			s.agreeing++
		}
	}
	if c.reach.ready {
		s.ready = 1
	}
	return s
}
