package monitor

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
)

// Queues is implemented by the parts of a router that have send queues.
type Queues interface{ Queued() map[string]int } // bytes by receiver

func sum(bytes map[string]int) (total int) {
	for _, n := range bytes {
		total += n
	}
	return total
}

// Observe registers the metrics of the exchange and its send queues.
func Observe(meter metric.Meter, x *exchange.Exchange, edges, peers Queues) error {
	all := metrics.New(meter)
	publishes := all.Counter("skein.router.publishes", "", "received publishes, by source")
	deliveries := all.Counter("skein.router.deliveries", "", "messages queued for edges, routers and backends, by reason")
	forwards := all.Counter("skein.router.forwards", "", "publishes forwarded to their owner")
	buffered := all.Counter("skein.router.buffered", "", "buffered publishes, by what they waited for")
	drops := all.Counter("skein.router.drops", "", "dropped messages and rejected publishes, by reason")
	views := all.Counter("skein.router.view.changes", "", "changes of the set of ready routers")

	attached := all.Gauge("skein.router.edges", "", "attached edges")
	interests := all.Gauge("skein.router.interests", "", "interest entries of all attached edges")
	registrations := all.Counter("skein.router.registrations", "", "topics that edges have registered, for their first subscriber or with a new owner")
	bufferedBytes := all.Gauge("skein.router.buffered.bytes", "", "bytes of buffered publishes")
	outstanding := all.Gauge("skein.router.pending.topics", "", "topics with buffered publishes or unacknowledged forwards")
	routers := all.Gauge("skein.router.view.routers", "", "ready routers in the view of this router")
	queue := all.Gauge("skein.router.queue.bytes", "", "bytes in send queues, by receiver")

	epochs := all.Counter("skein.router.history.epochs", "", "histories that began; clients that resume an earlier one of the same topic have to refetch their state")
	lostHistories := all.Counter("skein.router.history.lost", "", "histories that were discarded: no router took them over in time, they may have lacked messages, or memory was full")
	histories := all.Gauge("skein.router.histories", "", "topics whose history this router keeps")
	historyBytes := all.Gauge("skein.router.history.bytes", "", "memory of these histories, with their keys and positions")
	evicted := all.Counter("skein.router.history.evicted", "", "messages that were removed early, because the histories reached history-memory")

	return all.Observe(func(o metric.Observer) {
		s := x.Stats()
		for source, n := range s.Publishes {
			metrics.Int(o, publishes, n, "source", exchange.Source(source).String())
		}
		metrics.Int(o, deliveries, s.Interests, "reason", "interest")
		metrics.Int(o, deliveries, s.Floods, "reason", "flood")
		metrics.Int(o, deliveries, s.Subscriptions, "reason", "subscription")
		metrics.Int(o, forwards, s.Forwards)
		metrics.Int(o, buffered, s.Buffered-s.Parked, "for", "turn")
		metrics.Int(o, buffered, s.Parked, "for", "owner")
		for reason, n := range s.Drops {
			metrics.Int(o, drops, n, "reason", exchange.Drop(reason).String())
		}
		metrics.Int(o, drops, s.Congested, "reason", "congested")
		metrics.Int(o, views, s.Views)

		metrics.Int(o, attached, s.Edges)
		metrics.Int(o, interests, s.EdgeInterests)
		metrics.Int(o, registrations, s.Registrations)
		metrics.Int(o, bufferedBytes, s.BufferedBytes)
		metrics.Int(o, outstanding, s.Outstanding)
		metrics.Int(o, routers, s.Routers)
		metrics.Int(o, queue, sum(edges.Queued()), "to", "edge")
		metrics.Int(o, queue, sum(peers.Queued()), "to", "router")

		metrics.Int(o, epochs, s.Epochs)
		metrics.Int(o, lostHistories, s.LostHistories)
		metrics.Int(o, evicted, s.Evicted)
		metrics.Int(o, histories, s.Histories)
		metrics.Int(o, historyBytes, s.HistoryBytes)
	})
}

// ObserveStore registers the metric of a history store.
func ObserveStore(meter metric.Meter, s history.Store) error {
	all := metrics.New(meter)
	available := all.Gauge("skein.router.history.available", "", "1 while the history store works")
	return all.Observe(func(o metric.Observer) { metrics.Bool(o, available, s.Problem() == "") })
}
