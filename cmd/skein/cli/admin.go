package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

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
	conn, all, err := a.processes(ctx)
	if err != nil {
		return nil, err
	}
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

// processes connects to the first router that responds, and lists the members of its fleet
// and then the edges. Edges have no role.
func (a *app) processes(ctx context.Context) (*grpc.ClientConn, []process, error) {
	conn, err := a.router(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := a.callContext(ctx)
	defer cancel()
	resp, err := adminv1.NewAdminServiceClient(conn).ListMembers(ctx, &adminv1.ListMembersRequest{})
	if err != nil {
		_ = conn.Close() // the call has already failed
		return nil, nil, fmt.Errorf("list the members through %s: %w", conn.Target(), plain(err))
	}
	var all []process
	for _, m := range resp.GetMembers() {
		p := process{m.GetId(), m.GetAddress(), m.GetRole()}
		if p.id == resp.GetSelf() {
			p.address = ""
		}
		all = append(all, p)
	}
	for _, e := range resp.GetEdges() {
		all = append(all, process{id: e.GetId()})
	}
	return conn, all, nil
}

// completeNodes offers the ids of all processes that a router knows.
func (a *app) completeNodes(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 || a.resolve() != nil { // completions skip PersistentPreRunE
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var offers []string
	err := a.withAdmin(cmd.Context(), func(c adminv1.AdminServiceClient) error {
		resp, err := c.ListMembers(cmd.Context(), &adminv1.ListMembersRequest{})
		for _, m := range resp.GetMembers() {
			offers = append(offers, m.GetId())
		}
		for _, e := range resp.GetEdges() {
			offers = append(offers, e.GetId())
		}
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return offers, cobra.ShellCompDirectiveNoFileComp
}
