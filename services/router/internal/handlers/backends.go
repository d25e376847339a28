package handlers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// backends has one backend for each target. It is separate from the routes, so that a reload keeps the connections,
// the health, and the calls that are open or wait.
//
// A configured backend stays, and has health checks. After a reload has removed its target, it loses the checks, but
// is closed only after a round of followRoutes without calls. When run ends, all backends are closed, and later
// ones are created closed.
type backends struct {
	deps     Deps // with Routes
	mistakes *recentMistakes

	mu       sync.Mutex // guards the fields below
	byTarget map[string]*heldBackend
	closed   bool
}

// heldBackend is a backend with the reasons to keep it. Guarded by the mutex of backends.
type heldBackend struct {
	*backend

	calls      int                // holds that have not been released
	used       bool               // a hold was released since the last round of followRoutes
	stopChecks context.CancelFunc // ends its health checks; nil without them
}

// hold returns the backend of a target. It stays open until release is called.
func (bs *backends) hold(target string) (_ *backend, release func()) {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	h := bs.getOrAdd(target)
	h.calls++
	return h.backend, func() {
		bs.mu.Lock()
		defer bs.mu.Unlock()
		h.calls--
		h.used = true
	}
}

// getOrAdd returns the entry of a target. The caller holds mu.
func (bs *backends) getOrAdd(target string) *heldBackend {
	if bs.byTarget[target] == nil {
		bs.byTarget[target] = &heldBackend{backend: bs.newBackend(target)}
	}
	return bs.byTarget[target]
}

func (bs *backends) newBackend(target string) *backend {
	deps := bs.deps
	shown := conf.Redact(target)
	routes := func() *Routes { return deps.Routes().forTarget(target) }
	base, overHTTP := httpURL(target)

	dial := func() (transport, error) {
		if overHTTP {
			return webhook.New(base, webhook.Config{
				Settings:    func() *webhook.Settings { return &routes().requests },
				TLS:         deps.TLS,
				Dial:        deps.Limiter.Dial,
				MaxResponse: MaxResponse,
				Log:         deps.Log.With("handler", shown),
				Ignored: func(ctx context.Context, kind *callstream.Kind, body []byte) {
					bs.mistakes.add(ctx, mistakeInBody(kind, body), source{kind: kind, target: target})
				},
			}), nil
		}
		conn, err := deps.dial(target, routes)
		return grpcTransport{conn, routes}, err
	}

	return &backend{
		target:   shown,
		overHTTP: overHTTP,
		dial:     dial,
		queue:    newQueue(func() schedule.Limits { return routes().limitsOf(target) }),
		closed:   bs.closed,
		health:   &backendHealth{target: shown, topics: func() []string { return routes().uses[target] }, log: deps.Log},
	}
}

// run follows the routes until ctx ends, and then closes all connections.
func (bs *backends) run(ctx context.Context) {
	var watches sync.WaitGroup
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	for ctx.Err() == nil {
		removed := bs.followRoutes(ctx, &watches)
		for _, b := range removed {
			b.close()
		}
		wait.For(ctx, ticker.C)
	}

	watches.Wait()
	bs.mu.Lock()
	bs.closed = true
	all := slices.Collect(maps.Values(bs.byTarget))
	bs.mu.Unlock()

	for _, h := range all {
		h.close()
	}
}

// followRoutes starts and stops health checks, so that exactly the configured backends have them. It removes the
// other backends once they are idle, and returns them for the caller to close outside the lock.
func (bs *backends) followRoutes(ctx context.Context, watches *sync.WaitGroup) (removed []*backend) {
	uses := bs.deps.Routes().uses
	bs.mu.Lock()
	defer bs.mu.Unlock()

	for target := range uses {
		h := bs.getOrAdd(target)
		if h.stopChecks == nil {
			watching, stopChecks := context.WithCancel(ctx)
			h.stopChecks = stopChecks
			watches.Go(func() { h.watch(watching) })
		}
	}

	for target, h := range bs.byTarget {
		if uses[target] == nil && h.stopChecks != nil {
			h.stopChecks()
			h.stopChecks = nil
		}

		obsolete := h.stopChecks == nil && h.calls == 0 && !h.used
		if obsolete {
			delete(bs.byTarget, target)
			removed = append(removed, h.backend)
		}
		h.used = false
	}
	return removed
}

// configured returns the backend of a target of the routes.
func (bs *backends) configured(target string) *backend {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return bs.getOrAdd(target).backend
}

// has reports whether a backend is open whose target is shown like this.
func (bs *backends) has(shown string) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	if bs.byTarget[shown] != nil { // most targets have nothing to hide
		return true
	}
	for _, h := range bs.byTarget {
		if h.target == shown {
			return true
		}
	}
	return false
}

// findings describes the configured backends that fail or are saturated.
func (bs *backends) findings() (all []*adminv1.Finding) {
	for _, target := range slices.Sorted(maps.Keys(bs.deps.Routes().uses)) {
		b := bs.configured(target)
		all = append(all, b.health.findings()...)
		all = append(all, b.limitFindings()...)
		all = append(all, b.slow.findings(b.target)...)
		all = append(all, b.losses.findings(b.target)...)
		all = append(all, b.gatewayFindings()...)
	}
	return all
}
