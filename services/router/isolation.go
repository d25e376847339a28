package router

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// isolationInterval is the time between two checks whether this router is cut off.
const isolationInterval = time.Second

// logIsolation logs when this router begins and ends to refuse publishes, until ctx ends.
func (r *Router) logIsolation(ctx context.Context) error {
	log := r.deps.Telemetry.Log
	for isolated := false; wait.Sleep(ctx, isolationInterval); {
		if r.exchange.Isolated() == isolated {
			continue
		}
		if isolated = !isolated; isolated {
			log.WarnContext(ctx, "router lost all edges and at least half of the routers, refusing publishes until one connects")
		} else {
			log.InfoContext(ctx, "router is connected again, accepting publishes")
		}
	}
	return nil
}

// isolationFindings describes the same for skein doctor.
func (r *Router) isolationFindings() []*adminv1.Finding {
	if !r.exchange.Isolated() {
		return nil
	}
	return checks.RouterCutOff.Findings(checks.Details{
		Subject: r.deps.Membership.Self().ID, Text: "the router has lost all edges and at least half of the routers",
		Meaning: "It refuses publishes and reads of histories, because the fleet may continue without it.",
		Advice:  "Repair its network. If the other processes have ended, start an edge or another router.",
	})
}
