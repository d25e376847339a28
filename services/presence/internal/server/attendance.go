package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// attendance distinguishes an edge that has stopped from one that only cannot reach this instance. The routers know the
// difference, because every edge that serves is attached to them. [rollCall] requests their lists of edges.
//
// It does no I/O, and is not safe for concurrent use.
type attendance struct {
	heard    map[string]lastHeard // by the id of each edge that reports or is attached
	attached []string             // the ids in the latest list of a router
	listed   time.Time            // when that list was requested
}

type lastHeard struct {
	group    string
	draining bool
	at       time.Time
}

// hear processes a report.
func (a *attendance) hear(e *fleetv1.Edge, now time.Time) {
	if a.heard == nil || len(a.heard) > 2*balance.MaxEdges { // without lists, nothing else removes entries
		a.heard = map[string]lastHeard{}
	}
	a.heard[e.GetId()] = lastHeard{e.GetGroup(), e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING, now}
}

// list processes the edges of a router.
func (a *attendance) list(ids []string, requested time.Time) {
	a.attached = slices.Sorted(slices.Values(ids))
	a.listed = requested

	for id, last := range a.heard {
		_, attached := slices.BinarySearch(a.attached, id)
		if !attached && requested.Sub(last.at) >= balance.Lease {
			delete(a.heard, id)
		}
	}
}

// fleet combines the valid reports with what is known about the other edges.
func (a *attendance) fleet(edges []*fleetv1.Edge, now time.Time) choice.Fleet {
	f := choice.Fleet{Edges: edges}
	reports := map[string]bool{}
	grouped := false
	for _, e := range edges {
		reports[e.GetId()] = true
		grouped = grouped || e.GetGroup() != ""
	}
	if !grouped { // rollCall requests no list then
		return f
	}

	current := now.Sub(a.listed) < balance.Lease
	for id, last := range a.heard {
		_, attached := slices.BinarySearch(a.attached, id)
		mayRun := attached || !current
		if mayRun && !reports[id] && !last.draining {
			f.Silent = append(f.Silent, last.group)
		}
	}

	neverHeard := slices.ContainsFunc(a.attached, func(id string) bool { return a.heard[id].at.IsZero() })
	f.Incomplete = neverHeard || !current
	return f
}

// unheard returns the edges of the latest list that have no valid report, unless they were draining.
func (a *attendance) unheard(edges []*fleetv1.Edge) []*fleetv1.UnheardEdge {
	if !anyGrouped(edges) { // the list is out of date
		return nil
	}

	reports := map[string]bool{}
	for _, e := range edges {
		reports[e.GetId()] = true
	}

	var missing []*fleetv1.UnheardEdge
	for _, id := range a.attached {
		last, heard := a.heard[id]
		switch {
		case !heard:
			missing = append(missing, &fleetv1.UnheardEdge{Id: id})
		case !reports[id] && !last.draining:
			missing = append(missing, &fleetv1.UnheardEdge{Id: id, Group: &last.group})
		}
	}
	return missing
}

func anyGrouped(edges []*fleetv1.Edge) bool {
	return slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool { return e.GetGroup() != "" })
}

var errNoRouter = errors.New("no router is ready")

// rollCall gives the attendance the edges of a router once a second, while any edge has a group.
type rollCall struct {
	*Service

	turn       int  // selects the router
	hadRouters bool // this instance has known a router
	failing    bool
}

func (r *rollCall) run(ctx context.Context) error {
	for now := range wait.Ticks(ctx, balance.StepInterval) {
		edges, _, _ := r.fleetState.snapshot()
		if !anyGrouped(edges) {
			continue
		}

		ids, err := r.attached(ctx)
		if err == nil {
			r.fleetState.storeAttached(ids, now)
		} else {
			r.turn++
		}

		if err != nil && !r.failing && ctx.Err() == nil {
			r.planning.log.InfoContext(ctx, "cannot list the edges of a router, so no group counts as gone", "error", err)
		}
		r.failing = err != nil
	}
	return nil
}

// attached returns the edges of one ready router. Where no router has ever been ready, it returns none, so that
// the reports alone decide.
func (r *rollCall) attached(ctx context.Context) ([]string, error) {
	routers := readyOf(r.members.Members(), cluster.RoleRouter)
	r.hadRouters = r.hadRouters || len(routers) > 0
	if !r.hadRouters {
		return nil, nil
	}
	if len(routers) == 0 {
		return nil, errNoRouter
	}

	conn, err := r.peers.conn(routers[r.turn%len(routers)])
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, balance.Lease)
	defer cancel()
	list, err := meshv1.NewEdgeListServiceClient(conn).ListEdges(ctx, &meshv1.ListEdgesRequest{})
	return list.GetIds(), err
}
