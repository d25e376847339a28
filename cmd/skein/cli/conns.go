package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/pkg/channel"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// connFilter contains the flags that select connections.
type connFilter struct {
	topic, user, edge string
	slow              conf.Size
	limit             uint32
}

func connsCommand(out *output.Printer, api *command.Client) *cobra.Command {
	f := connFilter{limit: 100}
	var w output.Watcher
	cmd := &cobra.Command{
		Use:   "conns [ID]",
		Short: "Find client connections by topic, user or queue size",
		Long: "Lists the connections that match all given flags. --slow finds clients that read too slowly: the connection\n" +
			"with the longest send queue comes first. With an ID from the list, it shows this connection with its topics.\n\n" +
			"--user also lists the user's latest rejected joins, ended channels and closed sockets, even without a connection.",
		Example: "  skein conns --topic room:lobby\n" +
			"  skein conns --user 42\n" +
			"  skein conns --slow=64KiB --watch\n" +
			"  skein conns edge-1/mjd1q2k8/1009",
		Args: command.Exactly("ID?"), ValidArgsFunction: command.CompleteFirst(api, command.OfferConns),
		RunE: func(cmd *cobra.Command, args []string) error {
			query, err := connsQuery(api, f, args, cmd.Flags().Changed("limit"))
			if err != nil {
				return command.Usage(cmd, err)
			}
			return out.Show(cmd.Context(), w, query)
		},
	}

	cmd.Flags().StringVar(&f.topic, "topic", "", "only connections that joined this topic")
	cmd.Flags().StringVar(&f.user, "user", "", "only connections of this user, named as in the token or by the connect handler")
	cmd.Flags().StringVar(&f.edge, "edge", "", "only connections of this edge")
	cmd.Flags().TextVar(&f.slow, "slow", conf.Size(0), "only connections with a send queue of at least this size; 1B without a value")
	cmd.Flags().Lookup("slow").NoOptDefVal = "1B"
	cmd.Flags().Uint32Var(&f.limit, "limit", f.limit, fmt.Sprintf("maximum number of connections to list, up to %d", command.MaxConns))
	_ = cmd.RegisterFlagCompletionFunc("edge", command.CompleteFirst(api, command.OfferEdges)) // the flag exists
	_ = cmd.RegisterFlagCompletionFunc("topic", command.CompleteFirst(api, command.OfferTopics))
	w.Flags(cmd)
	return cmd
}

// connsQuery checks the command line. It returns a function that fetches one connection, or all that match the filter.
// limited is true if the command line has --limit.
func connsQuery(
	api *command.Client, f connFilter, args []string, limited bool,
) (func(context.Context) (output.Report, error), error) {
	if len(args) > 0 {
		err := validateConnection(args[0])
		filtered := f.topic+f.user+f.edge != "" || f.slow > 0 || limited
		if filtered {
			err = errors.Join(err, errors.New("a connection and a filter: use either ID or flags"))
		}
		return func(ctx context.Context) (output.Report, error) { return getConn(ctx, api, args[0]) }, err
	}

	var p conf.Problems
	p.Check(f.limit >= 1 && f.limit <= command.MaxConns, "limit: must be 1 to %d, got %d", command.MaxConns, f.limit)
	if f.topic != "" {
		p.Add(channel.ValidateTopic(f.topic))
	}

	return func(ctx context.Context) (output.Report, error) {
		list, err := listConns(ctx, api, &adminv1.ListConnectionsRequest{
			Topic: f.topic, User: f.user, MinQueueBytes: uint64(f.slow), Edge: f.edge, PageSize: f.limit, //nolint:gosec // never negative
		})
		return output.Report{Value: list, Text: list.text(), Partial: len(list.Unresponsive) > 0}, err
	}, p.Err()
}

// validateConnection checks the id of a connection.
func validateConnection(id string) error {
	if _, err := cluster.ParseConnectionID(id); err != nil {
		return fmt.Errorf("connection: %w; skein conns --topic TOPIC lists them", err)
	}
	return nil
}

// getConn fetches one connection with its topics.
func getConn(ctx context.Context, api *command.Client, id string) (output.Report, error) {
	var c conn
	err := api.WithAdmin(ctx, func(client adminv1.AdminServiceClient) error {
		resp, err := client.GetConnection(ctx, &adminv1.GetConnectionRequest{ConnectionId: id})
		c = newConn(resp.GetConnection())
		return err
	})

	// The JSON output has the same format as a list: one connection has matched, and one edge has responded.
	return output.Report{Value: conns{1, 1, []conn{c}, []unresponsiveEdge{}, nil}, Text: []any{c}}, err
}

func listConns(ctx context.Context, api *command.Client, req *adminv1.ListConnectionsRequest) (conns, error) {
	var list conns
	err := api.WithAdmin(ctx, func(c adminv1.AdminServiceClient) error {
		resp, err := c.ListConnections(ctx, req)
		list = newConns(resp)
		if req.GetUser() != "" {
			list.Endings = newEndings(resp.GetEndings())
		}
		return err
	})
	return list, err
}

// conns contains the matching connections of all edges.
type conns struct {
	Matched      uint64             `json:"matched"`
	Edges        uint32             `json:"edges"` // number of edges that responded
	Connections  []conn             `json:"connections"`
	Unresponsive []unresponsiveEdge `json:"unresponsive"`
	Endings      []ending           `json:"endings,omitzero"` // nil unless one user was requested
}

type unresponsiveEdge struct {
	Edge   string `json:"edge"`
	Reason string `json:"reason"`
}

type conn struct {
	Connection    string              `json:"connection"       col:"connection"` // its id
	User          string              `json:"user"             col:"user"`
	Transport     string              `json:"transport"        col:"transport"`
	Mount         string              `json:"mount"            col:"mount,detail"`
	Address       string              `json:"address"          col:"address"`
	AgeMs         output.Milliseconds `json:"age_ms"           col:"age"`
	IdleMs        output.Milliseconds `json:"idle_ms"          col:"idle"` // time since its last frame
	ChannelCount  uint32              `json:"channels"         col:"channels"`
	QueueBytes    uint64              `json:"queue_bytes"      col:"queued bytes"`
	PendingPushes uint32              `json:"pending_pushes"     col:"pending pushes,detail"`
	Closing       bool                `json:"closing"          col:"closing,detail"`
	Topics        []string            `json:"topics,omitempty" col:"topics,detail"`
}

func newConns(resp *adminv1.ListConnectionsResponse) conns {
	list := conns{resp.GetMatched(), resp.GetEdges(), []conn{}, []unresponsiveEdge{}, nil}
	for _, c := range resp.GetConnections() {
		list.Connections = append(list.Connections, newConn(c))
	}
	for _, s := range resp.GetUnresponsive() {
		list.Unresponsive = append(list.Unresponsive, unresponsiveEdge{s.GetEdge(), s.GetReason()})
	}
	return list
}

func newConn(c *adminv1.ConnectionInfo) conn {
	return conn{
		Connection: c.GetConnectionId(), User: c.GetUser(), Transport: c.GetTransport(), Mount: c.GetMount(),
		Address: c.GetAddress(), AgeMs: output.InMilliseconds(c.GetAge()), IdleMs: output.InMilliseconds(c.GetIdleTime()), QueueBytes: c.GetQueueBytes(),
		PendingPushes: c.GetPendingPushes(), Closing: c.GetClosing(), ChannelCount: c.GetChannels(), Topics: c.GetTopics(),
	}
}

// summary counts the matching connections and their edges. A shortened list may not show all of these edges.
func (l conns) summary() string {
	listed := map[string]bool{}
	for _, c := range l.Connections {
		edge, _, _ := strings.Cut(c.Connection, "/")
		listed[edge] = true
	}

	matched := output.Counted(l.Matched, "connection")
	searched := output.Counted(l.Edges, "edge")
	switch {
	case l.Matched == 0 || len(listed) == int(l.Edges):
		return matched + " on " + searched
	case l.Matched == uint64(len(l.Connections)):
		return matched + " on " + output.Counted(len(listed), "edge")
	}
	return matched + " (" + searched + " searched)"
}

func (l conns) text() []any {
	sum := l.summary()
	if shown := uint64(len(l.Connections)); l.Matched > shown {
		sum += fmt.Sprintf("; shown: %d. List up to %d with --limit", shown, command.MaxConns)
	}

	text := []any{l.Connections, sum + "."}
	for _, s := range l.Unresponsive {
		text = append(text, fmt.Sprintf("No response from %s: %s", s.Edge, s.Reason))
	}

	switch {
	case len(l.Endings) > 0:
		text = append(text, "", "Latest rejections and endings of this user:", l.Endings)
	case l.Endings != nil:
		text = append(text, "The running edges have recorded no rejection or ending of this user.")
	}
	return text
}

// ending is a reason why a user received no messages.
type ending struct {
	Time       time.Time `json:"time"`
	Clock      string    `json:"-"                    col:"time"`
	Kind       string    `json:"kind"`
	What       string    `json:"-"                    col:"what"`
	Topic      string    `json:"topic,omitempty"      col:"topic"`
	Reason     string    `json:"reason"               col:"reason"`
	Count      uint32    `json:"count"                col:"times"`
	Edge       string    `json:"edge"                 col:"edge"`
	Connection string    `json:"connection,omitempty"`
	Detail     string    `json:"detail,omitempty"     col:"detail,optional"`
}

func newEndings(all []*adminv1.Ending) []ending {
	list := []ending{}
	for _, e := range all {
		at := e.GetTime().AsTime()
		list = append(list, ending{
			Time: at, Clock: at.Format(time.RFC3339), Kind: e.GetKind(), What: strings.ReplaceAll(e.GetKind(), "_", " "), Topic: e.GetTopic(),
			Reason: e.GetReason(), Count: e.GetCount(), Edge: e.GetEdge(), Connection: e.GetConnectionId(), Detail: e.GetDetail(),
		})
	}
	return list
}
