package exchange

import (
	"errors"
	"slices"

	"github.com/skein-mesh/skein/internal/tally"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// ErrCutOff rejects a disconnect, because the clients are with routers that this one does not reach.
var ErrCutOff = errors.New("it is cut off from the edges and the other routers; use another router or try again")

// Tallies returns the successful disconnects of all routers that this one has heard of.
func (x *Exchange) Tallies() *tally.List { return &x.tallies }

// LearnTallies adopts the tallies of a peer or an edge. An edge that has served another site knows the tallies of that
// site too, whose disconnects were never meant for the edges here.
func (x *Exchange) LearnTallies(tallies []*meshv1.Tally) {
	for _, t := range tallies {
		if t.GetSite() == x.opts.Site {
			x.tallies.Merge(t, x.opts.Now())
		}
	}
}

// DisconnectTargets returns the edges that must confirm a disconnect.
func (x *Exchange) DisconnectTargets() ([]fanout.Target, error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.disconnectTargets()
}

func (x *Exchange) disconnectTargets() ([]fanout.Target, error) {
	targets := x.audience.Edges.Targets()
	hasFoundNobody := len(targets) == 0 && len(x.owners.Ring.Members()) == 0
	if x.owners.Isolated || hasFoundNobody {
		return nil, ErrCutOff
	}
	return targets, nil
}

// CompleteDisconnect returns the edges that have yet to confirm a disconnect. If there are none, the disconnect has
// succeeded, and t becomes the tally of this router.
//
// Both happen under one lock, so an edge that attaches is either among the results, or receives t before any delivery.
func (x *Exchange) CompleteDisconnect(t *meshv1.Tally, confirmed publish.Edges) (remaining []fanout.Target, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()

	remaining, err = x.disconnectTargets()
	remaining = slices.DeleteFunc(remaining, func(e fanout.Target) bool {
		incarnation, ok := confirmed[e.ID]
		return ok && incarnation == e.Incarnation
	})
	if err != nil || len(remaining) > 0 {
		return remaining, err
	}

	// The peers get the tally at once, because this router may crash right after its response.
	x.tallies.Merge(t, x.opts.Now())
	x.peers.SendAll(&meshv1.PeerRequest{Tallies: []*meshv1.Tally{t}})
	return nil, nil
}
