package cli

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/pkg/doctor"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// maxCalls is the maximum number of concurrent calls.
const maxCalls = 16

// examination collects what doctor needs from a whole fleet.
type examination struct {
	// Static after construction.
	app *app

	// mu guards the fields below.
	mu        sync.Mutex
	responses doctor.Responses
	members   map[string]adminv1.ConfigServiceClient // those that responded, by id
	routers   map[string]adminv1.AdminServiceClient  // a router that an edge is attached to, by edge
	conns     []*grpc.ClientConn
}

// examine calls every process of the fleet. The result includes those that do not
// respond. It fails only if no router returns the list of members.
func (a *app) examine(ctx context.Context) (doctor.Fleet, error) {
	x := &examination{app: a}
	defer x.close()
	return x.run(ctx)
}

// run is [app.examine], but leaves the connections open.
func (x *examination) run(ctx context.Context) (doctor.Fleet, error) {
	a := x.app
	x.members, x.routers = map[string]adminv1.ConfigServiceClient{}, map[string]adminv1.AdminServiceClient{}
	x.responses.Processes, x.responses.Loads = map[string]doctor.Response{}, map[string]*fleetv1.Fleet{}
	first, err := a.router(ctx)
	if err != nil {
		return doctor.Fleet{}, err
	}
	x.conns = append(x.conns, first)
	callCtx, cancel := a.callContext(ctx)
	defer cancel()
	resp, err := adminv1.NewAdminServiceClient(first).ListMembers(callCtx, &adminv1.ListMembersRequest{})
	if err != nil {
		return doctor.Fleet{}, fmt.Errorf("list the members through %s: %w", first.Target(), plain(err))
	}
	x.responses.Members = resp.GetMembers()
	var members, edges errgroup.Group
	members.SetLimit(maxCalls)
	for _, m := range resp.GetMembers() {
		members.Go(func() error {
			conn := first
			if m.GetId() != resp.GetSelf() {
				conn = nil
			}
			x.member(ctx, m, conn)
			return nil
		})
	}
	_ = members.Wait() // each member has its own problem
	edges.SetLimit(maxCalls)
	for id, router := range x.routers {
		edges.Go(func() error {
			callCtx, cancel := a.callContext(ctx)
			defer cancel()
			x.add(id, doctor.CallEdge(callCtx, router, id))
			return nil
		})
	}
	_ = edges.Wait() // an edge that does not respond has no clock
	return x.responses.Fleet(), nil
}

func (x *examination) close() {
	for _, c := range x.conns {
		_ = c.Close() // the calls are complete
	}
}

func (x *examination) add(id string, r doctor.Response) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.responses.Processes[id] = r
}

// member calls a router or presence instance. Without conn, it connects first.
func (x *examination) member(ctx context.Context, m *adminv1.Member, conn *grpc.ClientConn) {
	if conn == nil {
		var err error
		if conn, err = x.app.connect(ctx, m.GetAddress()); err != nil {
			x.add(m.GetId(), doctor.Response{Problem: err.Error()})
			return
		}
		x.mu.Lock()
		x.conns = append(x.conns, conn)
		x.mu.Unlock()
	}
	client := adminv1.NewAdminServiceClient(conn)
	callCtx, cancel := x.app.callContext(ctx)
	defer cancel()
	r, err := doctor.CallMember(callCtx, client, m.GetId())
	if err != nil {
		r.Problem = plain(err).Error()
	}
	x.add(m.GetId(), r)
	if r.Problem != "" {
		return
	}
	if m.GetRole() == adminv1.Role_ROLE_PRESENCE {
		x.loads(ctx, m.GetId(), conn)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.members[m.GetId()] = adminv1.NewConfigServiceClient(conn)
	for _, e := range r.Members.GetEdges() {
		x.routers[e.GetId()] = client
	}
}

// loads fetches the load reports of the edges and the status of the planner from a
// presence instance.
func (x *examination) loads(ctx context.Context, id string, conn *grpc.ClientConn) {
	ctx, cancel := x.app.callContext(ctx)
	defer cancel()
	resp, err := fleetv1.NewFleetServiceClient(conn).List(ctx, &fleetv1.ListRequest{})
	if err != nil {
		return
	}
	planner, err := fleetv1.NewRebalanceServiceClient(conn).Status(ctx, &fleetv1.StatusRequest{})
	x.mu.Lock()
	defer x.mu.Unlock()
	x.responses.Loads[id] = resp.GetFleet()
	if err == nil {
		x.responses.Status = planner.GetStatus()
	}
}
