package command

import (
	"context"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// groupTimeout bounds the delay that an old address in the list causes.
const groupTimeout = 2 * time.Second

// group is the routers that one router knows.
type group struct {
	routers []Process
	site    string
}

// OtherGroups calls the configured addresses that are not those of the known routers. It returns the ids of each group
// of routers that knows none of them. Addresses without a response and routers of other sites do not count.
func (c *Client) OtherGroups(ctx context.Context, known []Process) (others [][]string) {
	addresses := c.resolved(ctx, net.DefaultResolver.LookupHost)
	unknown := func(address string) bool {
		return !slices.ContainsFunc(known, func(p Process) bool { return p.Address == address })
	}
	if len(addresses) < 2 || !slices.ContainsFunc(addresses, unknown) {
		return nil
	}

	groups := make([]group, len(addresses))
	var calls errgroup.Group
	calls.SetLimit(MaxCalls)
	for i, address := range addresses {
		calls.Go(func() (err error) {
			groups[i], err = c.groupAt(ctx, address)
			return err
		})
	}
	_ = calls.Wait() // a list may have old and spare addresses

	meets := func(g group) bool {
		return slices.ContainsFunc(g.routers, func(p Process) bool { return slices.Contains(known, p) })
	}
	own := slices.IndexFunc(groups, meets)
	if own < 0 {
		return nil
	}

	for _, g := range groups {
		splitOff := len(g.routers) > 0 && !meets(g) && g.site == groups[own].site
		if !splitOff {
			continue
		}
		known = slices.Concat(known, g.routers) // so that another address of this group does not list it again
		others = append(others, IDs(g.routers))
	}
	return others
}

// IDs returns the ids of processes.
func IDs(all []Process) (ids []string) {
	for _, p := range all {
		ids = append(ids, p.ID)
	}
	return ids
}

// resolved returns the configured addresses of routers, and those behind each name that has several.
func (c *Client) resolved(ctx context.Context, lookup func(context.Context, string) ([]string, error)) []string {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()

	all := slices.Clone(c.Routers)
	for _, address := range c.Routers {
		host, port, err := net.SplitHostPort(address)
		if err != nil { // another kind of gRPC target
			continue
		}
		if ips, err := lookup(ctx, host); err == nil && len(ips) > 1 {
			for _, ip := range ips {
				all = append(all, net.JoinHostPort(ip, port))
			}
		}
	}
	return all
}

func (c *Client) groupAt(ctx context.Context, address string) (group, error) {
	ctx, cancel := context.WithTimeout(ctx, min(c.Timeout, groupTimeout))
	defer cancel()

	conn, err := c.Connect(ctx, address)
	if err != nil {
		return group{}, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	admin := adminv1.NewAdminServiceClient(conn)
	list, err := admin.ListMembers(ctx, &adminv1.ListMembersRequest{})
	if err != nil {
		return group{}, err
	}
	node, err := admin.GetNode(ctx, &adminv1.GetNodeRequest{})
	if err != nil {
		return group{}, err
	}

	g := group{site: node.GetNode().GetSharedOptions()["site"]}
	for _, m := range list.GetMembers() {
		if m.GetRole() == adminv1.Role_ROLE_ROUTER {
			g.routers = append(g.routers, Process{ID: m.GetId(), Address: m.GetAddress()})
		}
	}
	return g, nil
}
