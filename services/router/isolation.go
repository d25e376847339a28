package router

import (
	"context"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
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
	return []*adminv1.Finding{{
		Check: "router-cut-off", Subject: r.deps.Membership.Self().ID, Text: "the router has lost all edges and at least half of the routers",
		Meaning: "It refuses publishes and reads of histories, because the fleet may continue without it.",
		Advice:  "Repair its network. If the other processes have ended, start an edge or another router.",
	}}
}

// unknownToPeers reports whether a fleet is serving, and fewer of its routers have a stream to this
// router than it reaches.
func (r *Router) unknownToPeers() bool {
	view, self, unreachable := r.exchange.View(), r.deps.Membership.Self().ID, r.exchange.Suspects()
	var reached int64
	for _, m := range view.GetMembers() {
		stays := m.GetRole() == meshv1.Role_ROLE_ROUTER && m.GetState() != meshv1.State_STATE_LEAVING
		if stays && m.GetId() != self && !slices.Contains(unreachable, m.GetId()) {
			reached++
		}
	}
	return view.GetHash() != 0 && r.inbound.Load() < reached
}

// unknownFindings describes a router that cannot finish joining for that reason.
func (r *Router) unknownFindings() []*adminv1.Finding {
	if !r.unknown.Load() {
		return nil
	}
	self := r.deps.Membership.Self()
	return []*adminv1.Finding{{
		Check: "router-unknown", Subject: self.ID, Text: "other routers have not connected to the new router " + self.ID + " at " + self.Address,
		Meaning: "It owns no topics until they do, and forwards publishes to them.",
		Advice:  "Check that all routers reach this address (grpc-advertise), and that the gossip ports allow UDP and TCP.",
	}}
}
