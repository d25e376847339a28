package command

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// MaxCalls is the number of processes that a command calls at the same time.
const MaxCalls = 16

// MaxConns is the maximum page size of ListConnections.
const MaxConns = 1000

// WithAdmin calls the first router that responds.
func (c *Client) WithAdmin(ctx context.Context, call func(adminv1.AdminServiceClient) error) error {
	return c.With(ctx, c.Router, func(router Conn) error {
		if err := call(adminv1.NewAdminServiceClient(router)); err != nil {
			return fmt.Errorf("router %s: %w", router.Target(), err)
		}
		return nil
	})
}

// NodeConn connects to the member with this id. Any other id can be an edge, so it
// connects to a router in that case.
func (c *Client) NodeConn(ctx context.Context, node string) (*grpc.ClientConn, error) {
	conn, list, err := c.ListMembers(ctx)
	if err != nil {
		return nil, err
	}

	all := ProcessesOf(list)
	i := slices.IndexFunc(all, func(p Process) bool { return p.ID == node })
	if i < 0 || all[i].Address == "" {
		return conn, nil
	}

	_ = conn.Close() // it was needed for the list of members only
	conn, err = c.Connect(ctx, all[i].Address)
	if err != nil {
		return nil, fmt.Errorf("cannot reach %s at %s: %w", node, all[i].Address, err)
	}
	return conn, nil
}

// Process is a process of the fleet. The router that was called first responds for its
// edges, and for itself.
type Process struct {
	ID, Address string // Address is empty if the calls go to that router
	Role        adminv1.Role
}

// ListMembers connects to the first router that responds, and returns its list of members. The
// caller closes the connection.
func (c *Client) ListMembers(ctx context.Context) (*grpc.ClientConn, *adminv1.ListMembersResponse, error) {
	conn, err := c.Router(ctx)
	if err != nil {
		return nil, nil, err
	}

	list, err := adminv1.NewAdminServiceClient(c.Bounded(conn)).ListMembers(ctx, &adminv1.ListMembersRequest{})
	if err != nil {
		_ = conn.Close() // the call has already failed
		return nil, nil, fmt.Errorf("list the members through %s: %w", conn.Target(), err)
	}
	return conn, list, nil
}

// ProcessesOf returns the members of a list, and then its edges. Edges have no role.
func ProcessesOf(list *adminv1.ListMembersResponse) []Process {
	var all []Process
	for _, m := range list.GetMembers() {
		p := Process{m.GetId(), m.GetAddress(), m.GetRole()}
		if p.ID == list.GetSelf() {
			p.Address = ""
		}
		all = append(all, p)
	}

	for _, e := range list.GetEdges() {
		all = append(all, Process{ID: e.GetId()})
	}
	return all
}

// RoutersOf returns the routers of a list.
func RoutersOf(list *adminv1.ListMembersResponse) []Process {
	return slices.DeleteFunc(ProcessesOf(list), func(p Process) bool { return p.Role != adminv1.Role_ROLE_ROUTER })
}

// AskEach calls several processes at the same time, and returns the response and the error of
// each. first is the connection of [Client.ListMembers].
func AskEach[R any](
	ctx context.Context, c *Client, first *grpc.ClientConn, all []Process,
	ask func(Process, adminv1.AdminServiceClient) (R, error),
) ([]R, []error) {
	responses := make([]R, len(all))
	errs := make([]error, len(all))
	var group errgroup.Group
	group.SetLimit(MaxCalls)

	for i, p := range all {
		group.Go(func() error {
			conn := first
			if p.Address != "" {
				conn, errs[i] = c.Connect(ctx, p.Address)
				if errs[i] != nil {
					return nil
				}
				defer conn.Close() //nolint:errcheck // the calls are complete
			}

			responses[i], errs[i] = ask(p, adminv1.NewAdminServiceClient(c.Bounded(conn)))
			return nil
		})
	}

	_ = group.Wait() // each has its own error
	return responses, errs
}
