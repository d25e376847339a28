package router

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/redis"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/services/router/internal/historyrules"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// MemoryStore is the history-store that keeps histories in the memory of the routers.
const MemoryStore = "memory"

// Redis executes no append after its timeout. This compiles only while the router waits for longer.
const _ = uint64(topiclog.LateTime - redis.CallTimeout)

// openStore returns nil for [MemoryStore].
func (c Config) openStore(log *slog.Logger, dialer redis.Dialer) (*historyrules.Keeper, error) {
	if c.HistoryStore == MemoryStore || c.HistoryStore == "" {
		return nil, nil
	}

	options := redisstore.Options{Address: c.HistoryStore, Replicas: c.HistoryWait, Log: log, Fleet: c.Fleet, Shared: c.Site != "", Dialer: dialer}
	if c.Fleet == "" && c.Site == "" { // the sites of one fleet can have different clusters
		options.Cluster = c.Cluster
	}
	options.Writers = history.NewWriters(c.Site)

	store, err := redisstore.Open(options)
	if err != nil {
		return nil, fmt.Errorf("history-store: %w", err)
	}
	return historyrules.New(store, c.Site, log), nil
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

// keepRules records in the store which topics have a history, until ctx ends.
func (r *Router) keepRules(ctx context.Context) error {
	r.deps.keeper.Keep(ctx, historyrules.Router{Topics: r.topics, Agreed: r.exchange.Histories.RulesAgree, Started: r.started})
	return nil
}
