package server

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/doctor"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// refused is the reason why a report was rejected.
type refused string

const (
	refusedMalformed          refused = "malformed"           // a field is invalid
	refusedEarlierIncarnation refused = "earlier_incarnation" // another process with the same id started later
	refusedReplaced           refused = "replaced"            // the edge has opened a newer stream
	refusedFull               refused = "full"                // the maximum number of edges is reached
)

// cut is the kind of client whose stream was closed because it reads too slowly.
type cut string

const (
	cutEdge    cut = "edge"
	cutBackend cut = "backend"
)

type instruments struct {
	refused  metric.Int64Counter
	cuts     metric.Int64Counter
	watchers metric.Int64UpDownCounter
	moved    metric.Int64Counter
}

func newInstruments(meter metric.Meter, b *fleetState) (*instruments, error) {
	refused, err1 := meter.Int64Counter("skein.presence.refused",
		metric.WithDescription("Rejected load reports, by reason."))
	watchers, err2 := meter.Int64UpDownCounter("skein.presence.watchers",
		metric.WithDescription("Streams that watch the fleet."))
	cuts, err3 := meter.Int64Counter("skein.presence.slow_streams",
		metric.WithDescription("Presence streams closed because the client reads too slowly, by kind of client."))
	moved, err4 := meter.Int64Counter("skein.rebalance.moves",
		metric.WithDescription("Connections moved by the planner of this instance."))

	all := metrics.New(meter)
	edges := all.Gauge("skein.fleet.edges", "", "Edges with a valid lease.")
	connections := all.Gauge("skein.fleet.connections", "", "Client connections of all edges with a valid lease.")
	err5 := all.Observe(func(o metric.Observer) {
		reports, _, _ := b.snapshot()
		metrics.Int(o, edges, len(reports))
		metrics.Int(o, connections, balance.Connections(reports))
	})

	return &instruments{refused, cuts, watchers, moved}, errors.Join(err1, err2, err3, err4, err5)
}

// observeRules exports the comparison of doctor for alerts. It names only one key of each
// process, so that the number of series does not depend on the namespaces.
func observeRules(meter metric.Meter, overviews *overviews) error {
	all := metrics.New(meter)
	differences := all.Gauge("skein.fleet.rule_differences", "", "Keys in which a process differs from most others, by process and the first such key.")
	return all.Observe(func(o metric.Observer) {
		overviews.mu.Lock()
		rules := overviews.rules
		overviews.mu.Unlock()

		for _, c := range doctor.Compare(rules) {
			key := ""
			if len(c.Keys) > 0 {
				key = c.Keys[0]
			}
			for _, id := range c.IDs {
				metrics.Int(o, differences, len(c.Keys), "process", id, "key", key)
			}
		}
	})
}

func (m *instruments) cutOff(ctx context.Context, client cut) {
	m.cuts.Add(context.WithoutCancel(ctx), 1, metric.WithAttributes(attribute.String("client", string(client))))
}

func (m *instruments) refuse(ctx context.Context, reason refused) {
	m.refused.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", string(reason))))
}
