package cli

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// completeEdges offers the ids of the edges that report.
func (a *app) completeEdges(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return a.complete(cmd.Context(), (*fleetv1.Edge).GetId)
}

// completeGroups offers the groups of the edges that report.
func (a *app) completeGroups(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd.Context(), (*fleetv1.Edge).GetGroup)
}

// complete offers the distinct values of one field of the edges. It hides errors, which
// would disturb the command line.
func (a *app) complete(ctx context.Context, what func(*fleetv1.Edge) string) ([]string, cobra.ShellCompDirective) {
	var offers []string
	if a.resolve() != nil { // completions skip PersistentPreRunE
		return nil, cobra.ShellCompDirectiveError
	}
	err := a.withFleet(ctx, func(c fleetClient) error {
		edges, err := c.edges(ctx)
		for _, e := range edges {
			if offer := what(e); offer != "" {
				offers = append(offers, offer)
			}
		}
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	slices.Sort(offers)
	return slices.Compact(offers), cobra.ShellCompDirectiveNoFileComp
}

// completeTopics offers the topics of all routers that have subscribers and begin with the
// typed text.
func (a *app) completeTopics(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if a.resolve() != nil { // completions skip PersistentPreRunE
		return nil, cobra.ShellCompDirectiveError
	}
	conn, list, err := a.listMembers(cmd.Context())
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	defer conn.Close() //nolint:errcheck // the calls are complete
	owned, _ := askEach(cmd.Context(), a, conn, routersOf(list), func(_ process, c adminv1.AdminServiceClient) ([]string, error) {
		resp, err := c.ListTopics(cmd.Context(), &adminv1.ListTopicsRequest{Prefix: begun, PageSize: maxOffers})
		return resp.GetTopics(), err
	})
	offers := slices.DeleteFunc(slices.Concat(owned...), func(topic string) bool { return !harmless(topic) })
	slices.Sort(offers) // while topics move, two routers may have one
	offers = slices.Compact(offers)
	return offers[:min(len(offers), maxOffers)], cobra.ShellCompDirectiveNoFileComp
}

// completeConns offers the ids of connections. After "EDGE/", it requests only connections of
// this edge, because the response is limited.
func (a *app) completeConns(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if a.resolve() != nil { // completions skip PersistentPreRunE
		return nil, cobra.ShellCompDirectiveError
	}
	edge, _, complete := strings.Cut(begun, "/")
	if !complete {
		edge = ""
	}
	list, err := a.conns(cmd.Context(), &adminv1.ListConnectionsRequest{Edge: edge, PageSize: maxConns})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	var offers []string
	for _, c := range list.Connections {
		if strings.HasPrefix(c.Connection, begun) {
			offers = append(offers, c.Connection)
		}
	}
	return offers[:min(len(offers), maxOffers)], cobra.ShellCompDirectiveNoFileComp
}

// maxOffers is the maximum number of topics or connections that are offered.
const maxOffers = 100

// harmless reports whether a topic contains no special characters of shells. Clients
// choose the names of topics, so such a name could make the shell run a command.
func harmless(topic string) bool {
	return !strings.HasPrefix(topic, "-") && !strings.ContainsFunc(topic, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(":._-/@+,", r)
	})
}
