package exchange

import (
	"errors"
	"slices"

	"github.com/skein-mesh/skein/internal/tally"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// ErrCutOff rejects a disconnect, because the clients are with routers that this one does not reach.
var ErrCutOff = errors.New("it is cut off from the edges and the other routers; use another router or try again")

// Disconnects finds the edges that must confirm a disconnect, and records the disconnects that have succeeded.
type Disconnects struct {
	// Latest has the sequence number of the latest successful disconnect of each router. It lists only routers of this
	// site, and needs no lock.
	Latest tally.List

	*locks
	site   string
	edges  *fanout.Edges
	owners *ownership.Owners
	peers  publish.Peers
}

// Learn adopts the sequence numbers that a peer or an edge knows. An edge that has served another site knows those of
// that site too, whose disconnects were never meant for the edges here.
func (d *Disconnects) Learn(latest []*meshv1.Tally) {
	for _, t := range latest {
		if t.GetSite() == d.site {
			d.Latest.Merge(t, d.now())
		}
	}
}

// Targets returns the edges that must confirm a disconnect.
func (d *Disconnects) Targets() ([]fanout.Target, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.targets()
}

func (d *Disconnects) targets() ([]fanout.Target, error) {
	targets := d.edges.Targets()
	hasFoundNobody := len(targets) == 0 && len(d.owners.Ring.Members()) == 0
	if d.owners.Isolated || hasFoundNobody {
		return nil, ErrCutOff
	}
	return targets, nil
}

// Complete returns the edges that have yet to confirm a disconnect. If there are none, the disconnect has
// succeeded, and t becomes the latest one of this router.
//
// Both happen under one lock, so an edge that attaches is either among the results, or receives t before any delivery.
func (d *Disconnects) Complete(t *meshv1.Tally, confirmed publish.Edges) (remaining []fanout.Target, err error) {
	d.mu.RLock()
	defer d.mu.RUnlock()

	remaining, err = d.targets()
	remaining = slices.DeleteFunc(remaining, func(e fanout.Target) bool {
		incarnation, ok := confirmed[e.ID]
		return ok && incarnation == e.Incarnation
	})
	if err != nil || len(remaining) > 0 {
		return remaining, err
	}

	// The peers get t at once, because this router may crash right after its response.
	d.Latest.Merge(t, d.now())
	d.peers.SendAll(&meshv1.PeerRequest{Tallies: []*meshv1.Tally{t}})
	return nil, nil
}
