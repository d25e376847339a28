package router

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/monitor"
	"github.com/skein-mesh/skein/services/router/internal/peers"
)

// exchangeOptions returns the options of the exchange that follow from the namespaces.
func (c Config) exchangeOptions(topics *namespace.Set, stored bool) exchange.Options {
	return exchange.Options{
		Parallel:     true,
		History:      topics.HistoryLimits(),
		HistoryBytes: cmp.Or(int64(c.HistoryMemory), int64(proc.MemoryLimit()/2)), //nolint:gosec // half of it fits
		HistoryRules: c.historyRules(topics, stored),
	}
}

// historyRules returns the summary that routers compare.
//
// Routers of neighbouring releases compare it too, so the hashed texts must not change.
func (c Config) historyRules(topics *namespace.Set, stored bool) *meshv1.HistoryRules {
	if !stored {
		return &meshv1.HistoryRules{Topics: xxhash.Sum64String(topics.HistoryTopics())}
	}
	return &meshv1.HistoryRules{Topics: xxhash.Sum64String("reloads: " + topics.HistoryTopics()), Store: xxhash.Sum64String(c.storeName())}
}

const (
	// invalidateTime is the maximum time for which a reload searches the store.
	invalidateTime = time.Minute
	// rulesTime is the time in which the rules of a peer arrive after it has reloaded.
	rulesTime = time.Second
)

// invalidateLeftovers ends the cursors of the topics that are about to get a history. The store may
// have one from an earlier configuration, which lacks the messages since then.
//
// A history that its owner already uses with the new rules must not end. The first pass therefore ends only those of
// this router's own topics. Another owner may have reloaded before its rules have arrived here, so a second pass after
// rulesTime ends the histories of the owners that still have the old rules. In a fleet with sites, nothing is ended,
// because other sites may share the store, and their rules are unknown.
func (r *Router) invalidateLeftovers(ctx context.Context, next *namespace.Set) error {
	current := r.topics()
	store := r.deps.store
	if store == nil || r.sites != nil || next.HistoryLimits() == nil || next.HistoryTopics() == current.HistoryTopics() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, invalidateTime)
	defer cancel()
	ofOthers := map[string]bool{}
	err := store.Invalidate(ctx, func(topic string) bool {
		if current.History(topic) != nil || next.History(topic) == nil {
			return false
		}
		own, agrees := r.exchange.Histories.OwnerAgrees(topic)
		if agrees && !own {
			ofOthers[topic] = true
		}
		return own
	})

	if err == nil && len(ofOthers) > 0 {
		wait.Sleep(ctx, rulesTime) // if ctx ends, the next call fails
		err = store.Invalidate(ctx, func(topic string) bool {
			_, agrees := r.exchange.Histories.OwnerAgrees(topic)
			return agrees && ofOthers[topic]
		})
	}
	if err != nil {
		return fmt.Errorf("history-store: topics cannot get a history while the store fails; reload again when it works: %w", err)
	}
	return nil
}

// invalidateRemoved ends the cursors of the topics that have just lost their history. Otherwise a router that
// restarts with that history would continue these cursors, although the messages in between were not stored.
func (r *Router) invalidateRemoved(ctx context.Context, before *namespace.Set) {
	current := r.topics()
	store := r.deps.store
	if store == nil || before.HistoryLimits() == nil || before.HistoryTopics() == current.HistoryTopics() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, invalidateTime)
	defer cancel()
	removed := func(topic string) bool { return before.History(topic) != nil && current.History(topic) == nil }
	// Appends that are still running must end first, or they would issue valid cursors after the invalidation.
	for r.exchange.Histories.Appends(removed) {
		if !wait.Sleep(ctx, pollInterval) {
			break
		}
	}

	err := store.Invalidate(ctx, func(topic string) bool {
		_, agrees := r.exchange.Histories.OwnerAgrees(topic)
		return agrees && removed(topic)
	})
	if err != nil {
		r.deps.Telemetry.Log.WarnContext(ctx, "cursors of removed histories stay valid in the store; before you add them again, read docs/reload.md#histories", "error", err)
	}
}

// storeName returns history-store without credentials and parameters, which may differ between
// the routers of a fleet.
func (c Config) storeName() string {
	_, address, _ := strings.Cut(conf.Redact(c.HistoryStore), "://")
	address, _, _ = strings.Cut(address[strings.LastIndex(address, "@")+1:], "?")
	return cmp.Or(strings.TrimSuffix(address, "/0"), MemoryStore)
}

// awaitHistories waits until this leaving router has handed over its histories. It needs no
// timeout, because the exchange deletes them when the transfer stalls.
func (r *Router) awaitHistories(ctx context.Context) {
	for r.stateInView() == meshv1.State_STATE_LEAVING {
		s := r.exchange.Stats()
		if s.Histories > 0 && s.Routers == 0 {
			r.deps.Telemetry.Log.InfoContext(ctx, "discarding the histories in memory, because no other router is ready",
				"histories", s.Histories)
		}

		nothingToHandOver := s.Histories == 0 || s.Routers == 0
		if nothingToHandOver || !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// historyReader reads histories at the routers that own their topics.
type historyReader struct {
	*monitor.Counts // of the subscriptions that resume

	mesh *peers.Mesh
	has  func(topic string) bool
}

// Has implements [api.Histories].
func (r *historyReader) Has(topic string) bool { return r.has(topic) }

// Read implements [api.Histories].
func (r *historyReader) Read(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	return r.mesh.ReadHistory(ctx, req, r.has)
}
