package cli

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/survey"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// withAdmin calls the first router that responds.
func (a *app) withAdmin(ctx context.Context, call func(adminv1.AdminServiceClient) error) error {
	return a.with(ctx, a.router, func(router remote) error {
		if err := call(adminv1.NewAdminServiceClient(router)); err != nil {
			return fmt.Errorf("router %s: %w", router.Target(), err)
		}
		return nil
	})
}

// nodeConn connects to the member with this id. Any other id can be an edge, so it
// connects to a router in that case.
func (a *app) nodeConn(ctx context.Context, node string) (*grpc.ClientConn, error) {
	conn, list, err := a.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	all := processesOf(list)
	i := slices.IndexFunc(all, func(p process) bool { return p.id == node })
	if i < 0 || all[i].address == "" {
		return conn, nil
	}
	_ = conn.Close() // it was needed for the list of members only
	if conn, err = a.connect(ctx, all[i].address); err != nil {
		return nil, fmt.Errorf("cannot reach %s at %s: %w", node, all[i].address, err)
	}
	return conn, nil
}

// process is a process of the fleet. The router that was called first responds for its
// edges, and for itself.
type process struct {
	id, address string // address is empty if the calls go to that router
	role        adminv1.Role
}

// listMembers connects to the first router that responds, and returns its list of members. The
// caller closes the connection.
func (a *app) listMembers(ctx context.Context) (*grpc.ClientConn, *adminv1.ListMembersResponse, error) {
	conn, err := a.router(ctx)
	if err != nil {
		return nil, nil, err
	}
	list, err := adminv1.NewAdminServiceClient(a.remote(conn)).ListMembers(ctx, &adminv1.ListMembersRequest{})
	if err != nil {
		_ = conn.Close() // the call has already failed
		return nil, nil, fmt.Errorf("list the members through %s: %w", conn.Target(), err)
	}
	return conn, list, nil
}

// processesOf returns the members of a list, and then its edges. Edges have no role.
func processesOf(list *adminv1.ListMembersResponse) []process {
	var all []process
	for _, m := range list.GetMembers() {
		p := process{m.GetId(), m.GetAddress(), m.GetRole()}
		if p.id == list.GetSelf() {
			p.address = ""
		}
		all = append(all, p)
	}
	for _, e := range list.GetEdges() {
		all = append(all, process{id: e.GetId()})
	}
	return all
}

func routersOf(list *adminv1.ListMembersResponse) []process {
	return slices.DeleteFunc(processesOf(list), func(p process) bool { return p.role != adminv1.Role_ROLE_ROUTER })
}

// askEach calls several processes at the same time, and returns the response and the error of
// each. first is the connection of [app.listMembers].
func askEach[R any](ctx context.Context, a *app, first *grpc.ClientConn, all []process, ask func(process, adminv1.AdminServiceClient) (R, error)) ([]R, []error) {
	responses, errs := make([]R, len(all)), make([]error, len(all))
	var group errgroup.Group
	group.SetLimit(survey.MaxCalls)
	for i, p := range all {
		group.Go(func() error {
			conn := first
			if p.address != "" {
				if conn, errs[i] = a.connect(ctx, p.address); errs[i] != nil {
					return nil
				}
				defer conn.Close() //nolint:errcheck // the calls are complete
			}
			responses[i], errs[i] = ask(p, adminv1.NewAdminServiceClient(a.remote(conn)))
			return nil
		})
	}
	_ = group.Wait() // each has its own error
	return responses, errs
}
