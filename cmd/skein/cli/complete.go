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

// offers returns the values for a word of which the user has typed the beginning.
type offers func(ctx context.Context, begun string) ([]string, error)

// complete lets the shell complete any argument or flag. It hides errors, which would disturb the
// command line.
func (a *app) complete(find offers) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, begun string) ([]string, cobra.ShellCompDirective) {
		if a.resolve() != nil { // completions skip PersistentPreRunE
			return nil, cobra.ShellCompDirectiveError
		}
		found, err := find(cmd.Context(), begun)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFirst is [app.complete] until the command line has an argument.
func (a *app) completeFirst(find offers) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.complete(find)(cmd, args, begun)
	}
}

// offerNodes offers the ids of all processes that a router knows.
func (a *app) offerNodes(ctx context.Context, _ string) ([]string, error) {
	conn, list, err := a.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, p := range processesOf(list) {
		ids = append(ids, p.id)
	}
	return ids, conn.Close()
}

// offerEdges offers the ids of the edges that report.
func (a *app) offerEdges(ctx context.Context, _ string) ([]string, error) {
	return a.valuesOfEdges(ctx, (*fleetv1.Edge).GetId)
}

// offerGroups offers the groups of the edges that report.
func (a *app) offerGroups(ctx context.Context, _ string) ([]string, error) {
	return a.valuesOfEdges(ctx, (*fleetv1.Edge).GetGroup)
}

// valuesOfEdges returns the distinct values of one field of the edges.
func (a *app) valuesOfEdges(ctx context.Context, field func(*fleetv1.Edge) string) (values []string, err error) {
	err = a.withFleet(ctx, func(c fleetClient) error {
		edges, err := c.edges(ctx)
		for _, p := range parts(edges, field) {
			if p.Name != "" {
				values = append(values, p.Name)
			}
		}
		return err
	})
	return values, err
}

// offerTopics offers the topics of all routers that have subscribers.
func (a *app) offerTopics(ctx context.Context, begun string) ([]string, error) {
	conn, list, err := a.listMembers(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete
	owned, _ := askEach(ctx, a, conn, routersOf(list), func(_ process, c adminv1.AdminServiceClient) ([]string, error) {
		resp, err := c.ListTopics(ctx, &adminv1.ListTopicsRequest{Prefix: begun, PageSize: maxOffers})
		return resp.GetTopics(), err
	})
	topics := slices.DeleteFunc(slices.Concat(owned...), func(topic string) bool { return !harmless(topic) })
	slices.Sort(topics) // while topics move, two routers may have one
	topics = slices.Compact(topics)
	return topics[:min(len(topics), maxOffers)], nil
}

// offerConns offers the ids of connections. After "EDGE/", it requests only connections of
// this edge, because the response is limited.
func (a *app) offerConns(ctx context.Context, begun string) ([]string, error) {
	edge, _, complete := strings.Cut(begun, "/")
	if !complete {
		edge = ""
	}
	list, err := a.conns(ctx, &adminv1.ListConnectionsRequest{Edge: edge, PageSize: maxConns})
	var ids []string
	for _, c := range list.Connections {
		if strings.HasPrefix(c.Connection, begun) {
			ids = append(ids, c.Connection)
		}
	}
	return ids[:min(len(ids), maxOffers)], err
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
