package hub

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/metrics"
)

// reason is the reason why the hub dropped a broadcast.
type reason int

const (
	reasonNoSubscriber reason = iota // the topic has no subscriber on this edge
	reasonInvalid                    // the topic or event is invalid for clients
	reasons
)

func (r reason) String() string {
	return [reasons]string{"no_subscriber", "invalid"}[r]
}

type counts struct {
	topics    atomic.Int64
	vacancies atomic.Int64
	members   atomic.Int64
	backlogs  atomic.Int64
	visits    atomic.Int64 // of the passes in all backlogs
	delivered atomic.Uint64
	repairs   atomic.Uint64
	dropped   [reasons]atomic.Uint64
}

// Stats are the metrics of a hub.
type Stats struct {
	Topics       int64  // topics that the hub has subscribed to
	Subscribers  int64  // including those that wait for the confirmation of their topic
	Delivered    uint64 // number of broadcasts times their subscribers
	NoSubscriber uint64 // broadcasts without a subscriber on this edge
	Invalid      uint64 // broadcasts with an invalid topic or event
	Repairs      uint64 // reads of missing broadcasts from a history
}

// Stats returns the current metrics. They are not read at the same time.
func (h *Hub) Stats() Stats {
	return Stats{
		Topics:       h.counts.topics.Load(),
		Subscribers:  h.counts.members.Load(),
		Delivered:    h.counts.delivered.Load(),
		NoSubscriber: h.counts.dropped[reasonNoSubscriber].Load(),
		Invalid:      h.counts.dropped[reasonInvalid].Load(),
		Repairs:      h.counts.repairs.Load(),
	}
}

// observe registers the metrics. They are read on request, so that a broadcast costs only
// atomic additions.
func (h *Hub) observe(meter metric.Meter) error {
	all := metrics.New(meter)
	topics := all.Gauge("skein.edge.topics", "{topic}", "Topics that this edge has subscribed to.")
	members := all.Gauge("skein.edge.subscribers", "{channel}", "Channels that are joined or joining.")
	delivered := all.Counter("skein.edge.deliveries", "{delivery}",
		"Broadcasts delivered to subscribers, counted once for each subscriber.")
	dropped := all.Counter("skein.edge.broadcasts.dropped", "{broadcast}",
		"Broadcasts from routers that were not delivered to any subscriber, by reason.")
	repairs := all.Counter("skein.edge.history.repairs", "{read}",
		"Reads of missing broadcasts from the history of a topic.")
	backlog := all.Gauge("skein.edge.backlog", "By",
		"Broadcasts of large topics that have reached this edge, and wait for their delivery.")

	return all.Observe(func(o metric.Observer) {
		metrics.Int(o, backlog, h.backlogBytes())
		metrics.Int(o, topics, h.counts.topics.Load())
		metrics.Int(o, members, h.counts.members.Load())
		metrics.Int(o, repairs, h.counts.repairs.Load())
		metrics.Int(o, delivered, h.counts.delivered.Load())
		for r := range reasons {
			metrics.Int(o, dropped, h.counts.dropped[r].Load(), "reason", r.String())
		}
	})
}
