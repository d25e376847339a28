package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/doctor"
	"github.com/skein-mesh/skein/internal/reload"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func configReloadCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "reload [NODE...]",
		Short: "Make all processes of the fleet read their configuration again",
		Long: "Reloads the routers and presence instances, and then the edges, and prints the result of each. Every process reads its own\n" +
			"file and secrets, as on SIGHUP, so copy them to all machines first. With ids, it reloads only these processes.\n\n" +
			"Exit code 0 means that each process runs what its file contains. 1 means that a process has rejected its file, needs a\n" +
			"restart, or is unreachable.",
		Example:           "  skein config reload\n  skein config reload edge-1 -o json",
		ValidArgsFunction: command.CompleteAny(api, command.OfferNodes),
		RunE: func(cmd *cobra.Command, ids []string) error {
			r, err := reloadFleet(cmd.Context(), out, api, ids)
			if err != nil {
				return err
			}
			return out.PrintVerdict(r.OK, r, r.text()...)
		},
	}
}

// Results of reloading one process.
const (
	reloadApplied      = "applied"
	reloadUnchanged    = "unchanged"
	reloadNeedsRestart = "needs-restart" // the other changes apply
	reloadRejected     = "rejected"
	reloadDenied       = "denied"
	reloadUnreachable  = "unreachable"
)

// reloadView is the result of reloading a fleet.
type reloadView struct {
	OK          bool                `json:"ok"`
	Processes   []*reloaded         `json:"processes"`
	Differences []doctor.Comparison `json:"differences"` // afterwards; files may differ on purpose, so they are no failure
}

// reloaded is the result of one process.
type reloaded struct {
	Node         string   `json:"node"`
	Service      string   `json:"service"`
	Result       string   `json:"result"`
	Changed      []string `json:"changed"`
	NeedsRestart []string `json:"needs_restart"`
	Problem      string   `json:"problem,omitempty"`
}

// reloadFleet reloads the processes with these ids, or all. Edges come last, because clients cannot
// use a new namespace before its router knows it.
func reloadFleet(ctx context.Context, out *output.Printer, api *command.Client, ids []string) (reloadView, error) {
	x := &examination{api: api}
	defer x.close()
	fleet, err := x.run(ctx)
	if err != nil {
		return reloadView{}, err
	}

	var members, edges []*reloaded
	var known []string
	add := func(to *[]*reloaded, id, service string) {
		known = append(known, id)
		byDefault := len(ids) == 0 && !x.inRouter(fleet, id, service)
		if byDefault || slices.Contains(ids, id) {
			*to = append(*to, &reloaded{Node: id, Service: service, Changed: []string{}, NeedsRestart: []string{}})
		}
	}

	for _, m := range fleet.Routers {
		add(&members, m.ID, "router")
	}
	for _, m := range fleet.Presence {
		add(&members, m.ID, "presence")
	}
	for _, e := range fleet.Edges {
		add(&edges, e.ID, "edge")
	}

	for _, id := range ids {
		if !slices.Contains(known, id) {
			return reloadView{}, fmt.Errorf("the fleet has no process %q, so nothing was reloaded; it has %s", id, strings.Join(known, ", "))
		}
	}

	for _, phase := range [][]*reloaded{members, edges} {
		var calls errgroup.Group
		calls.SetLimit(command.MaxCalls)
		for _, p := range phase {
			calls.Go(func() error {
				x.reload(ctx, fleet, p)
				return nil
			})
		}
		_ = calls.Wait() // each process has its own result
	}

	r := reloadView{Processes: slices.Concat(members, edges), Differences: []doctor.Comparison{}}
	failed := func(p *reloaded) bool { return p.Result != reloadApplied && p.Result != reloadUnchanged }
	r.OK = !slices.ContainsFunc(r.Processes, failed)

	fleet, _, err = examine(ctx, api)
	if err != nil {
		out.Note("warning: cannot compare the processes afterwards: " + err.Error())
	}
	equal := func(c doctor.Comparison) bool { return len(c.Keys) == 0 }
	r.Differences = append(r.Differences, slices.DeleteFunc(doctor.Compare(fleet.Rules), equal)...)
	return r, nil
}

// inRouter reports whether an edge or a presence instance is a part of skein dev. The reload of
// its router includes it.
func (x *examination) inRouter(fleet doctor.Fleet, id, service string) bool {
	if !fleet.Local || service == "router" {
		return false
	}
	if service == "presence" {
		return true
	}

	// An edge in the router's process has loaded its configuration at exactly the same time as the router.
	own := x.responses.Processes[id].Node.GetConfiguration()
	return own != nil && slices.ContainsFunc(fleet.Routers, func(r doctor.Member) bool {
		return proto.Equal(own.GetLoaded(), x.responses.Processes[r.ID].Node.GetConfiguration().GetLoaded())
	})
}

// reload reloads one process of the examined fleet, and fills in its result.
func (x *examination) reload(ctx context.Context, fleet doctor.Fleet, p *reloaded) {
	before := x.responses.Processes[p.Node]
	conn, problem := x.members[p.Node], before.Problem
	if p.Service == "edge" {
		conn = x.forwarder(fleet, p.Node)
		problem = "it is connected to no router that can forward a reload; send it SIGHUP"
	}

	if conn == nil || before.Problem != "" {
		p.Result, p.Problem = reloadUnreachable, problem
		return
	}

	ctx, cancel := x.api.CallContext(ctx)
	defer cancel()
	resp, err := adminv1.NewConfigServiceClient(conn).Reload(ctx, &adminv1.ReloadRequest{Node: p.Node})
	result := resp.GetResult()
	p.Changed = append(p.Changed, result.GetChanged()...)
	p.NeedsRestart = append(p.NeedsRestart, result.GetNeedsRestart()...)

	switch code := status.Code(err); {
	case code == codes.PermissionDenied, code == codes.Unauthenticated:
		p.Result, p.Problem = reloadDenied, command.Plain(err).Error()
	case err != nil:
		p.Result, p.Problem = reloadUnreachable, command.Plain(err).Error()
	case result.GetProblem() != "":
		p.Result, p.Problem = reloadRejected, result.GetProblem()
	case len(p.NeedsRestart) > 0:
		p.Result = reloadNeedsRestart
	case len(p.Changed) > 0:
		p.Result = reloadApplied
	default:
		p.Result = reloadUnchanged
	}
}

// forwarder returns a router that can forward a reload to the edge, or nil.
func (x *examination) forwarder(fleet doctor.Fleet, edge string) *grpc.ClientConn {
	for _, r := range fleet.Routers {
		if _, attached := r.Attached[edge]; attached && x.responses.Processes[r.ID].Node != nil {
			return x.members[r.ID]
		}
	}
	return nil
}

func (r reloadView) text() []any {
	type row struct {
		Node    string `col:"node"`
		Service string `col:"service"`
		Result  string `col:"result"`
		Details string `col:"details"`
	}

	var rows []row
	for _, p := range r.Processes {
		rows = append(rows, row{p.Node, p.Service, p.Result, p.details()})
	}

	text := []any{rows}
	for _, d := range r.Differences {
		text = append(text, "", "Warning: "+d.String())
	}
	return text
}

func (p *reloaded) details() string {
	changed := strings.Join(p.Changed, ", ")
	waiting := "restart it for " + strings.Join(p.NeedsRestart, ", ")
	switch {
	case p.Problem != "":
		return reload.OneLine(p.Problem)
	case len(p.NeedsRestart) == 0:
		return changed
	case changed == "":
		return waiting
	}
	return waiting + "; applied " + changed
}
