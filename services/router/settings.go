package router

import (
	"context"
	"strconv"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/services/router/internal/handlers"
)

// settings is what follows from the reloadable options. It is immutable, and a reload replaces it.
type settings struct {
	topics *namespace.Set
	events namespace.BackendEvents
	routes *handlers.Routes

	summary string // of topics, for other sites
}

// newSettings reads the files of a valid configuration. previous is nil at the start.
func newSettings(cfg Config, previous *handlers.Routes) (*settings, error) {
	topics, err := namespace.NewSet(cfg.Effective())
	if err != nil {
		return nil, err
	}
	routes, err := handlers.NewRoutes(cfg.proxy(), topics, previous)
	if err != nil {
		return nil, err
	}
	return &settings{
		topics: topics, events: cfg.BackendEvents, routes: routes,
		summary: namespace.Summary(topics.All()),
	}, nil
}

func (r *Router) topics() *namespace.Set { return r.settings.Load().topics }

func (r *Router) routes() *handlers.Routes { return r.settings.Load().routes }

func (r *Router) hasHistory(topic string) bool { return r.topics().History(topic) != nil }

func (r *Router) presenceRules() (*namespace.Set, namespace.BackendEvents) {
	s := r.settings.Load()
	return s.topics, s.events
}

// Node returns what this router reports about itself to operators.
func (r *Router) Node() *node.Node { return r.node }

// Reload applies the namespaces, the handlers, the events and the API keys, and reads the files of
// their secrets again. All other options must have their running values. After an error, nothing
// has changed. Calls must not overlap.
func (r *Router) Reload(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	next, err := newSettings(cfg, r.routes())
	if err != nil {
		return err
	}
	replaceKeys, err := r.deps.Security.PrepareKeys(ctx, cfg.List)
	if err != nil {
		return err
	}
	if err := r.invalidateLeftovers(ctx, next.topics); err != nil {
		return err
	}

	before := r.settings.Swap(next)
	r.exchange.Histories.Reload(next.topics.HistoryLimits(), cfg.historyRules(next.topics, r.deps.store != nil))
	replaceKeys()

	r.node.Share(sharedHistories, next.topics.HistoryTopics())
	r.node.Share("supabase", strconv.FormatBool(cfg.Supabase))
	r.invalidateRemoved(ctx, before.topics)
	return nil
}
