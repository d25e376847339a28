package uplink

import (
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// A router that returns after a short absence causes no refetch, because it repeats its deliveries to the edges. It
// cannot do that for an edge that it has never served, whose deliveries it has dropped, or that does not reach it.
// It may have owned any topic while it was absent, so such an edge makes its own clients refetch.

func processesOf(absent []*meshv1.AbsentRouter) (processes []ring.Member) {
	for _, r := range absent {
		processes = append(processes, ring.Member{ID: r.GetId(), Incarnation: r.GetIncarnation()})
	}
	return processes
}

// handleAbsent handles the absent routers that the router of a stream reports, in place of those before.
func (d *gapDetector) handleAbsent(stream *routerStream, before, absent []ring.Member, fx *effects) {
	maps.DeleteFunc(d.absent, func(_ ring.Member, at time.Time) bool { return d.clock.now.Sub(at) >= retentionTime })
	for _, router := range absent {
		d.absent[router] = d.clock.now
	}

	// A router that joins only catches up with its peers.
	if !stream.view.ring.Has(stream.id) {
		return
	}

	// The returned router can leave before it has met this edge, so the refetch does not wait for a stream to it.
	for _, router := range before {
		p := d.processes[router.ID]
		hasServed := p != nil && p.incarnation == router.Incarnation && p.served
		switch {
		case slices.Contains(absent, router):
		case !hasServed:
			d.doubtAll(fx)
		case d.fleet.streams[router.ID] == nil:
			p.returned, p.wallReturned = d.clock.now, d.clock.wall
		}
	}
}

// awaitReturned gives up on a router that has returned to its peers, but has no stream to this edge. If its absence has
// ended with a refetch, the clients have been told since then, and are not told again.
func (d *gapDetector) awaitReturned(p *process, fx *effects) {
	if p.returned.IsZero() || d.clock.now.Sub(p.returned) < continueTime {
		return
	}

	p.returned = time.Time{}
	if d.hasConfirmedTopics() && p.wallReturned.After(fx.doubtUpTo) {
		fx.doubtUpTo = p.wallReturned
	}
}

// doubtIfReturned handles a stream that continues no earlier one.
func (d *gapDetector) doubtIfReturned(stream *routerStream, fx *effects) {
	if _, wasAbsent := d.absent[stream.router()]; wasAbsent {
		d.doubtAll(fx)
	}
}

func (d *gapDetector) doubtAll(fx *effects) { fx.doubt = fx.doubt || d.hasConfirmedTopics() }
