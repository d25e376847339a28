package router

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/redis"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/services/router/internal/historystore"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// MemoryStore is the history-store that keeps histories in the memory of the routers.
const MemoryStore = "memory"

// Redis executes no append after its timeout. This compiles only while the router waits for longer.
const _ = uint64(topiclog.LateTime - redis.CallTimeout)

// openStore returns nil for [MemoryStore].
func (c Config) openStore(log *slog.Logger, dialer redis.Dialer) (*historystore.Store, error) {
	if c.HistoryStore == MemoryStore || c.HistoryStore == "" {
		return nil, nil
	}
	options := redisstore.Options{Address: c.HistoryStore, Replicas: c.HistoryWait, Log: log, Fleet: c.Fleet, Shared: c.Site != "", Dialer: dialer}
	if c.Fleet == "" && c.Site == "" { // the sites of one fleet can have different clusters
		options.Cluster = c.Cluster
	}
	options.Writers = historystore.NewWriters(c.Site)
	store, err := redisstore.Open(options)
	if err != nil {
		return nil, fmt.Errorf("history-store: %w", err)
	}
	return &historystore.Store{
		Store: store, AppendGathering: store.AppendGathering, Identity: store.Identity, Invalidator: store,
		Failover: store, Writers: options.Writers,
		Reach: store.Reach, SetupFindings: store.SetupFindings, Certificates: store.Certificates,
	}, nil
}

// redisWarnings lists the options that have no effect without Redis.
func (c Config) redisWarnings() (warnings []conf.Warning) {
	if c.HistoryStore != MemoryStore && c.HistoryStore != "" {
		return nil
	}
	if c.HistoryWait > 0 {
		warnings = append(warnings, conf.Warning{Option: "history-wait", Text: "histories in memory have no replicas", Fix: "Set history-store, or remove history-wait."})
	}
	if c.Fleet != "" && c.Bridge == "" {
		warnings = append(warnings, conf.Warning{Option: "redis-fleet", Text: "this process uses no Redis", Fix: "Set history-store or bridge, or remove redis-fleet.", Minor: true})
	}
	return warnings
}

type dialFunc func(ctx context.Context, address string) (net.Conn, error)

// DialContext implements [redis.Dialer].
func (f dialFunc) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return f(ctx, address)
}

func (d Deps) redisDialer() redis.Dialer {
	if d.DialRedis == nil {
		return nil
	}
	return dialFunc(d.DialRedis)
}

// invalidator returns nil for histories in memory, and for a store that cannot invalidate cursors.
func (d Deps) invalidator() historystore.Invalidator {
	if d.store == nil {
		return nil
	}
	return d.store.Invalidator
}

// storeFindings describes the problem and the unsafe settings of a store for skein doctor.
func storeFindings(s *historystore.Store) (findings []*adminv1.Finding) {
	text := "the history store is unusable: "
	findings = s.SetupFindings()
	if reached, primaries := s.Reach(); 0 < reached && reached < primaries {
		text = fmt.Sprintf("the history store is unusable for the topics of %d of its %d primaries: ",
			primaries-reached, primaries)
	}
	problem := s.Problem()
	if problem == "" {
		return findings
	}
	return append(findings, checks.HistoryStoreDown.Finding(checks.Details{
		Subject: "history-store", Text: text + problem,
		Meaning: "Publishes to topics with a history fail, and clients that resume may be unable to join them. Other topics are not affected. " +
			"Routers that can use Redis take over the topics of the others after about 10 s.",
		Advice: "Check that the Redis server runs, has memory left, permits the commands in docs/redis.md, and has as " +
			"many replicas as history_wait. Skein connects again within seconds.",
	}))
}

// writerFindings names the routers that write to the same histories, although gossip does not list them.
func writerFindings(s *historystore.Store) []*adminv1.Finding {
	strangers := s.Writers.Strangers()
	if len(strangers) == 0 {
		return nil
	}
	return checks.HistoryStoreShared.Findings(checks.Details{
		Subject: "history-store",
		Text:    fmt.Sprintf("routers outside this fleet write to the same histories: %q", strangers),
		Meaning: "In topics with a history, the clients of this fleet also receive the messages of these routers.",
		Advice: "If they belong to another fleet, give that fleet its own name in redis-fleet. " +
			"If they belong to this one, repair the network between the routers, or correct their option join.",
	})
}

func observeStore(meter metric.Meter, s history.Store) error {
	all := metrics.New(meter)
	available := all.Gauge("skein.router.history.available", "", "1 while the history store works")
	return all.Observe(func(o metric.Observer) { metrics.Bool(o, available, s.Problem() == "") })
}
