package command

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// This file offers the topics, processes and connections of a fleet to the completion of a shell.

// Offers returns the values for a word of which the user has typed the beginning.
type Offers func(ctx context.Context, api *Client, begun string) ([]string, error)

// CompleteAny lets the shell complete any argument or flag. It hides errors, which would disturb the
// command line.
func CompleteAny(api *Client, find Offers) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, begun string) ([]string, cobra.ShellCompDirective) {
		if err := cmd.Root().PersistentPreRunE(cmd, nil); err != nil { // completions skip it, but need the common flags
			return nil, cobra.ShellCompDirectiveError
		}

		found, err := find(cmd.Context(), api, begun)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFirst is [CompleteAny] until the command line has an argument.
func CompleteFirst(api *Client, find Offers) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return CompleteAny(api, find)(cmd, args, begun)
	}
}

// OfferNodes offers the ids of all processes that a router knows.
func OfferNodes(ctx context.Context, api *Client, _ string) ([]string, error) {
	conn, list, err := api.ListMembers(ctx)
	if err != nil {
		return nil, err
	}

	var ids []string
	for _, p := range ProcessesOf(list) {
		ids = append(ids, p.ID)
	}
	return ids, conn.Close()
}

// OfferEdges offers the ids of the edges that report.
func OfferEdges(ctx context.Context, api *Client, _ string) ([]string, error) {
	return valuesOfEdges(ctx, api, (*fleetv1.Edge).GetId)
}

// OfferGroups offers the groups of the edges that report.
func OfferGroups(ctx context.Context, api *Client, _ string) ([]string, error) {
	return valuesOfEdges(ctx, api, (*fleetv1.Edge).GetGroup)
}

// valuesOfEdges returns the distinct values of one field of the edges.
func valuesOfEdges(
	ctx context.Context, api *Client, field func(*fleetv1.Edge) string,
) (values []string, err error) {
	err = api.WithFleet(ctx, func(c Fleet) error {
		edges, err := c.Edges(ctx)
		for _, e := range edges {
			if value := field(e); value != "" {
				values = append(values, value)
			}
		}
		return err
	})

	slices.Sort(values)
	return slices.Compact(values), err
}

// OfferTopics offers the topics of all routers that have subscribers.
func OfferTopics(ctx context.Context, api *Client, begun string) ([]string, error) {
	conn, list, err := api.ListMembers(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	ask := func(_ Process, c adminv1.AdminServiceClient) ([]string, error) {
		resp, err := c.ListTopics(ctx, &adminv1.ListTopicsRequest{Prefix: begun, PageSize: maxOffers})
		return resp.GetTopics(), err
	}
	owned, _ := AskEach(ctx, api, conn, RoutersOf(list), ask)

	topics := slices.DeleteFunc(slices.Concat(owned...), func(topic string) bool { return !harmless(topic) })
	slices.Sort(topics) // while topics move, two routers may have one
	topics = slices.Compact(topics)
	return topics[:min(len(topics), maxOffers)], nil
}

// OfferConns offers the ids of connections. After "EDGE/", it requests only connections of
// this edge, because the response is limited.
func OfferConns(ctx context.Context, api *Client, begun string) ([]string, error) {
	edge, _, complete := strings.Cut(begun, "/")
	if !complete {
		edge = ""
	}

	var ids []string
	err := api.WithAdmin(ctx, func(admin adminv1.AdminServiceClient) error {
		resp, err := admin.ListConnections(ctx, &adminv1.ListConnectionsRequest{Edge: edge, PageSize: MaxConns})
		for _, c := range resp.GetConnections() {
			if strings.HasPrefix(c.GetConnectionId(), begun) {
				ids = append(ids, c.GetConnectionId())
			}
		}
		return err
	})
	return ids[:min(len(ids), maxOffers)], err
}

// maxOffers is the maximum number of topics or connections that are offered.
const maxOffers = 100

// harmless reports whether a topic contains no special characters of shells. Clients
// choose the names of topics, so such a name could make the shell run a command.
func harmless(topic string) bool {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(":._-/@+,", r)
	}
	return !strings.HasPrefix(topic, "-") && !strings.ContainsFunc(topic, special)
}
