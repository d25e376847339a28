package router

import (
	"context"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// awaitSlowProcesses extends a join that has already waited for some time.
// It waits only while other routers serve the topics, so that it delays no message.
func (r *Router) awaitSlowProcesses(ctx context.Context, waited time.Duration) {
	needed := func() bool { return r.exchange.View().GetHash() == 0 }
	missing := func() []string {
		if needed() {
			return nil
		}
		return r.exchange.SlowEdges().Missing
	}

	// A paused router cannot say which edges it has.
	began := time.Now()
	r.await(ctx, r.timeout.Extend(0), func() bool { return needed() || !r.exchange.SlowEdges().Unreported })
	r.awaitSlowEdges(ctx, r.timeout.PlannedWait()-waited-time.Since(began), missing)
}

// awaitSlowEdges waits until slow returns no edge, but at most for limit. It reports whether none is left.
func (r *Router) awaitSlowEdges(ctx context.Context, limit time.Duration, slow func() []string) bool {
	log := r.deps.Telemetry.Log
	var edges []string
	none := func() bool {
		edges = slow()
		return len(edges) == 0
	}

	caughtUp := r.await(ctx, knowTime, none)
	if caughtUp {
		return true
	}

	log.InfoContext(ctx, "waiting for slow edges", "edges", edges)
	caughtUp = r.await(ctx, limit-knowTime, none)
	if caughtUp {
		return true
	}
	if ctx.Err() == nil {
		log.WarnContext(ctx, "continuing without slow edges, whose clients will have to rejoin", "edges", edges)
	}
	return false
}

// edgesBehind returns the edges that may lack deliveries of this leaving router.
func (r *Router) edgesBehind() []string { return r.exchange.SlowEdges().Behind }

// awaitResponses lets the last router keep serving until each edge has responded, which it does behind its backlog.
// It reports whether all have.
func (r *Router) awaitResponses(ctx context.Context) bool {
	limit := r.timeout.PlannedWait()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	responded := map[string]bool{}
	var silent []string
	r.await(ctx, limit, func() bool {
		silent = nil
		for _, id := range r.exchange.SlowEdges().Awaited {
			if !responded[id] {
				responded[id] = r.responds(ctx, id)
			}
			if !responded[id] {
				silent = append(silent, id)
			}
		}
		return len(silent) == 0
	})

	if len(silent) > 0 {
		r.deps.Telemetry.Log.WarnContext(ctx, "stopping although some edges do not respond", "edges", silent)
	}
	return len(silent) == 0
}

func (r *Router) responds(ctx context.Context, edge string) bool {
	_, err := r.edges.Call(ctx, edge, &meshv1.EdgeCall{Call: &meshv1.EdgeCall_Describe{Describe: true}})
	return err == nil
}
