package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/doctor"
	"github.com/skein-mesh/skein/pkg/channel"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// tracing is the flags of skein trace.
type tracing struct {
	node  string
	ratio float64
	span  time.Duration
	reset bool
}

func traceCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var w output.Watcher
	f := tracing{ratio: 1, span: 5 * time.Minute}
	cmd := &cobra.Command{
		Use:   "trace [TOPIC]",
		Short: "Trace the messages of a topic through the fleet",
		Long: "Makes routers and edges record traces of the messages of a topic. After --for, or with --reset, the configured\n" +
			"share (trace-topics, trace-ratio) applies again. TOPIC is a name or a prefix such as 'room:*'; the longest match\n" +
			"applies. Without a topic, it shows the shares that apply now. It also names the processes that cannot export their\n" +
			"spans, with the error. Exit code 1 means that a process did not respond.",
		Example: "  skein trace room:lobby --for 5m\n" +
			"  skein trace 'room:*' --ratio 0.1 --for 1h\n" +
			"  skein trace room:lobby --reset\n" +
			"  skein trace",
		Args: command.Exactly("TOPIC?"), ValidArgsFunction: command.CompleteFirst(api, command.OfferTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				for _, flag := range []string{"for", "ratio", "reset"} {
					if cmd.Flags().Changed(flag) {
						return command.Usage(cmd, errors.New("missing argument: TOPIC"))
					}
				}
				return out.Show(cmd.Context(), w, func(ctx context.Context) (output.Report, error) {
					s, err := askSampling(ctx, api, f.node, currentSampling)
					return output.Report{Value: s, Text: s.text(), Partial: s.failed()}, err
				})
			}

			change, err := f.change(args[0])
			if w.Watch {
				err = errors.Join(err, errors.New("watch: works without a topic only"))
			}
			if err != nil {
				return command.Usage(cmd, err)
			}
			return setSampling(cmd.Context(), out, api, f.node, change)
		},
	}

	cmd.Flags().DurationVar(&f.span, "for", f.span, "time after which the configured share applies again")
	cmd.Flags().Float64Var(&f.ratio, "ratio", f.ratio, "share of the messages to trace, such as 0.1 for 10 %")
	cmd.Flags().BoolVar(&f.reset, "reset", false, "apply the configured share now")
	cmd.Flags().StringVar(&f.node, "node", "", "only this router or edge")
	_ = cmd.RegisterFlagCompletionFunc("node", command.CompleteAny(api, command.OfferNodes))
	w.Flags(cmd)
	return cmd
}

// change is the request that the flags describe.
func (f tracing) change(topic string) (*adminv1.SetSamplingRequest, error) {
	p := conf.Problems{channel.ValidateTopic(topic)}
	if f.reset {
		return &adminv1.SetSamplingRequest{Topics: topic}, p.Err()
	}

	p.Add(checkFor(f.span))
	p.Check(f.ratio >= 0 && f.ratio <= 1, "ratio: must be 0 to 1, got %v", f.ratio) // also rejects NaN
	return &adminv1.SetSamplingRequest{
		Topics: topic, Ratio: &f.ratio, Duration: durationpb.New(f.span),
	}, p.Err()
}

func currentSampling(ctx context.Context, c adminv1.AdminServiceClient, id string) (*adminv1.Sampling, error) {
	resp, err := c.GetNode(ctx, &adminv1.GetNodeRequest{Node: id})
	return resp.GetNode().GetSampling(), err
}

// setSampling changes the sampling and shows the result.
func setSampling(
	ctx context.Context, out *output.Printer, api *command.Client, node string, change *adminv1.SetSamplingRequest,
) error {
	s, err := askSampling(ctx, api, node, func(ctx context.Context, c adminv1.AdminServiceClient, id string) (*adminv1.Sampling, error) {
		resp, err := c.SetSampling(ctx, &adminv1.SetSamplingRequest{
			Node: id, Topics: change.GetTopics(), Ratio: change.Ratio, Duration: change.GetDuration(),
		})
		return resp.GetSampling(), err
	})
	if err != nil {
		return err
	}

	return out.PrintVerdict(!s.failed(), s, s.text()...)
}

// askSampling calls every router and edge, or one node, for its sampling.
func askSampling(
	ctx context.Context, api *command.Client, node string, call func(ctx context.Context, c adminv1.AdminServiceClient, id string) (*adminv1.Sampling, error),
) (sampling, error) {
	s := sampling{}
	conn, list, err := api.ListMembers(ctx)
	if err != nil {
		return s, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	all, err := choose(command.ProcessesOf(list), node)
	if err != nil {
		return s, err
	}

	current, errs := command.AskEach(ctx, api, conn, all, func(p command.Process, c adminv1.AdminServiceClient) (*adminv1.Sampling, error) {
		return call(ctx, c, p.ID)
	})
	for i, p := range all {
		n := newNodeSampling(p.ID, current[i])
		if errs[i] != nil {
			n.Problem = errs[i].Error()
		} else if current[i] == nil {
			n.Problem = "its version does not report it"
		}
		s.Nodes = append(s.Nodes, n)
	}

	if node == "" {
		all = command.ProcessesOf(list) // choose has modified the first list, and removed the presence instances
	}
	all = slices.DeleteFunc(all, func(p command.Process) bool { return s.failedAt(p.ID) })
	s.Losses = spanLosses(ctx, api, conn, all)
	return s, nil
}

// choose returns the named process, or all edges and routers. It treats an unknown name as
// an edge of another router.
func choose(all []command.Process, node string) ([]command.Process, error) {
	if node == "" {
		return slices.DeleteFunc(all, func(p command.Process) bool { return p.Role == adminv1.Role_ROLE_PRESENCE }), nil
	}

	i := slices.IndexFunc(all, func(p command.Process) bool { return p.ID == node })
	switch {
	case i < 0:
		return []command.Process{{ID: node}}, nil
	case all[i].Role == adminv1.Role_ROLE_PRESENCE:
		return nil, fmt.Errorf("%s is a presence instance; traces begin at routers and edges", node)
	}
	return all[i : i+1], nil
}

// sampling is the share of messages that each process traces.
type sampling struct {
	Nodes  []nodeSampling   `json:"nodes"`
	Losses []doctor.Finding `json:"losses,omitempty"` // of spans
}

func (s sampling) failed() bool {
	return slices.ContainsFunc(s.Nodes, func(n nodeSampling) bool { return n.Problem != "" })
}

func (s sampling) failedAt(id string) bool {
	return slices.ContainsFunc(s.Nodes, func(n nodeSampling) bool { return n.Node == id && n.Problem != "" })
}

type nodeSampling struct {
	Node     string          `json:"node"`
	Exported bool            `json:"exported"` // it has a collector
	Ratio    float64         `json:"ratio"`    // of topics without their own
	Topics   []topicSampling `json:"topics"`   // in the order in which they match
	Problem  string          `json:"problem,omitempty"`
}

type topicSampling struct {
	Node   string     `json:"-"               col:"node"`
	Topics string     `json:"topics"          col:"topics"`
	Ratio  float64    `json:"ratio"           col:"ratio"`
	Until  *time.Time `json:"until,omitempty" col:"until"` // when the configured share applies again
}

// newNodeSampling converts the sampling that a node reports, which may be nil.
func newNodeSampling(id string, current *adminv1.Sampling) nodeSampling {
	n := nodeSampling{Node: id, Exported: current.GetExported(), Ratio: current.GetRatio(), Topics: []topicSampling{}}
	for _, t := range current.GetTopics() {
		topics := topicSampling{Node: n.Node, Topics: t.GetTopics(), Ratio: t.GetRatio()}
		if t.GetUntil() != nil {
			until := t.GetUntil().AsTime().Local()
			topics.Until = &until
		}
		n.Topics = append(n.Topics, topics)
	}
	return n
}

func (s sampling) text() []any {
	var rows []topicSampling
	var without, failed []string
	for _, n := range s.Nodes {
		if n.Problem != "" {
			failed = append(failed, fmt.Sprintf("Failed at %s: %s", n.Node, n.Problem))
			continue
		}
		if !n.Exported {
			without = append(without, n.Node)
		}
		rows = append(append(rows, n.Topics...), topicSampling{Node: n.Node, Topics: "(all others)", Ratio: n.Ratio})
	}

	text := []any{rows}
	for _, line := range slices.Concat(doctor.TraceWarnings(without, s.Losses), failed) {
		text = append(text, line)
	}
	return text
}
