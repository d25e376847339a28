package router

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/redis"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/services/router/internal/historystore"
	"github.com/skein-mesh/skein/services/router/internal/sites"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// MemoryStore is the history-store that keeps histories in the memory of the routers.
const MemoryStore = "memory"

// certified is a store that connects with certificates.
type certified interface{ Certificates() []tlsfiles.Expiry }

// completeStore has all methods that the router looks for, so that Redis cannot lose one unnoticed.
type completeStore interface {
	history.Store
	topiclog.Failover
	topiclog.Registry
	topiclog.Gatherer
	sites.Store
	certified
}

var _ completeStore = redisStore{}

// redisStore is a store with the data that it shares with the rest of the router.
type redisStore struct {
	*redisstore.Store
	writers *historystore.Writers
	link    *historystore.Link
	wait    int // the option history-wait
}

// Writers implements [topiclog.Registry].
func (s redisStore) Writers() *historystore.Writers { return s.writers }

// AppendGathering implements [topiclog.Gatherer].
func (s redisStore) AppendGathering(
	topic string, limits namespace.History, publishes []*meshv1.Publish,
	joined func() []*meshv1.Publish, done func([]history.Appended, error),
) {
	s.link.Append(topic, limits, publishes, joined, done)
}

// Reach returns how many primaries of Redis this router can use.
func (s redisStore) Reach() (reached, primaries int) { return s.link.Health.Reach() }

// Redis executes no append after its timeout. This compiles only while the router waits for longer.
const _ = uint64(topiclog.LateTime - redis.CallTimeout)

// openStore returns nil for [MemoryStore].
func (c Config) openStore(log *slog.Logger, dialer redis.Dialer) (history.Store, error) {
	if c.HistoryStore == MemoryStore || c.HistoryStore == "" {
		return nil, nil
	}
	options := redisstore.Options{Address: c.HistoryStore, Replicas: c.HistoryWait, Log: log, Fleet: c.Fleet, Shared: c.Site != "", Dialer: dialer}
	if c.Fleet == "" && c.Site == "" { // the sites of one fleet can have different clusters
		options.Cluster = c.Cluster
	}
	options.Writers, options.Link = historystore.NewWriters(c.Site), new(historystore.Link)
	store, err := redisstore.Open(options)
	if err != nil {
		return nil, fmt.Errorf("history-store: %w", err)
	}
	return redisStore{store, options.Writers, options.Link, c.HistoryWait}, nil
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

// storeFindings describes the problem and the unsafe settings of a store for skein doctor.
func storeFindings(s history.Store) (findings []*adminv1.Finding) {
	text := "the history store is unusable: "
	if r, ok := s.(redisStore); ok {
		findings = r.link.Health.Findings(r.wait)
		if reached, primaries := r.Reach(); 0 < reached && reached < primaries {
			text = fmt.Sprintf("the history store is unusable for the topics of %d of its %d primaries: ",
				primaries-reached, primaries)
		}
	}
	problem := s.Problem()
	if problem == "" {
		return findings
	}
	return append(findings, &adminv1.Finding{
		Check: "history-store-down", Subject: "history-store", Text: text + problem,
		Meaning: "Publishes to topics with a history fail, and clients that resume may be unable to join them. Other topics are not affected. " +
			"Routers that can use Redis take over the topics of the others after about 10 s.",
		Advice: "Check that the Redis server runs, has memory left, permits the commands in docs/redis.md, and has as " +
			"many replicas as history_wait. Skein connects again within seconds.",
	})
}

// writerFindings names the routers that write to the same histories, although gossip does not list them.
func writerFindings(s history.Store) []*adminv1.Finding {
	registry, ok := s.(topiclog.Registry)
	if !ok {
		return nil
	}
	strangers := registry.Writers().Strangers()
	if len(strangers) == 0 {
		return nil
	}
	return []*adminv1.Finding{{
		Check: "history-store-shared", Subject: "history-store",
		Text:    fmt.Sprintf("routers outside this fleet write to the same histories: %q", strangers),
		Meaning: "In topics with a history, the clients of this fleet also receive the messages of these routers.",
		Advice: "If they belong to another fleet, give that fleet its own name in redis-fleet. " +
			"If they belong to this one, repair the network between the routers, or correct their option join.",
	}}
}

func observeStore(meter metric.Meter, s history.Store) error {
	all := metrics.New(meter)
	available := all.Gauge("skein.router.history.available", "", "1 while the history store works")
	return all.Observe(func(o metric.Observer) { metrics.Bool(o, available, s.Problem() == "") })
}
