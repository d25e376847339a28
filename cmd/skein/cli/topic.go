package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/pkg/channel"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func topicCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var w output.Watcher
	cmd := &cobra.Command{
		Use:   "topic TOPIC",
		Short: "Show the owner of a topic and the receivers of its messages",
		Long: "Shows the router that owns a topic, the edges and routers that would receive a message now, why, and the number\n" +
			"of joined channels on each of them. It publishes nothing.",
		Example: "  skein topic room:lobby",
		Args:    command.Exactly("TOPIC"), ValidArgsFunction: command.CompleteFirst(api, command.OfferTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := channel.ValidateTopic(args[0]); err != nil {
				return command.Usage(cmd, err)
			}
			return out.Show(cmd.Context(), w, func(ctx context.Context) (output.Report, error) {
				var t topic
				err := api.WithAdmin(ctx, func(c adminv1.AdminServiceClient) error {
					resp, err := c.TracePublish(ctx, &adminv1.TracePublishRequest{Topic: args[0]})
					t = newTopic(resp)
					return err
				})
				partial := slices.ContainsFunc(t.Receivers, func(r receiver) bool { return r.Problem != "" })
				return output.Report{Value: t, Text: t.text(), Partial: partial}, err
			})
		},
	}

	w.Flags(cmd)
	return cmd
}

// topic contains the owner and the receivers of a topic.
type topic struct {
	Topic     string     `json:"topic"`
	Owner     string     `json:"owner"`
	View      string     `json:"view"`
	Channels  uint64     `json:"channels"` // of all receivers that responded
	Receivers []receiver `json:"receivers"`
	Missed    []receiver `json:"missed"`
}

type receiver struct {
	ID       string `json:"id"                col:"receiver"`
	Reason   string `json:"reason"            col:"reason"`
	Channels uint64 `json:"channels"          col:"channels"`
	Meaning  string `json:"-"                 col:"meaning"`
	Problem  string `json:"problem,omitempty" col:"problem,optional"`
}

func newTopic(resp *adminv1.TracePublishResponse) topic {
	t := topic{Topic: resp.GetTopic(), Owner: resp.GetOwner(), View: output.View(resp.GetView()), Receivers: []receiver{}, Missed: []receiver{}}
	for _, r := range resp.GetReceivers() {
		reason := output.Words(r.GetReason(), "TRACE_REASON_")
		receiver := receiver{r.GetId(), reason, r.GetChannels(), meaningOfReason(r.GetReason()), r.GetProblem()}
		if r.GetReason() == adminv1.TraceReason_TRACE_REASON_MISSED {
			t.Missed = append(t.Missed, receiver)
			continue
		}
		t.Receivers = append(t.Receivers, receiver)
		t.Channels += r.GetChannels()
	}
	return t
}

func meaningOfReason(reason adminv1.TraceReason) string {
	switch reason { //nolint:exhaustive // the rest is unknown, or has a line of its own
	case adminv1.TraceReason_TRACE_REASON_INTEREST:
		return "the edge has subscribers"
	case adminv1.TraceReason_TRACE_REASON_FLOOD:
		return "the edge has not registered all its topics yet, and receives every message"
	case adminv1.TraceReason_TRACE_REASON_SUBSCRIPTION:
		return "a backend subscribes through this router"
	}
	return "unknown to this version of skein"
}

func (t topic) text() []any {
	text := []any{fmt.Sprintf("Topic %q is owned by %s in view %s.", t.Topic, t.Owner, t.View)}
	if len(t.Receivers) == 0 {
		text = append(text, "It has no subscribers.")
	} else {
		sum := fmt.Sprintf("A message would reach %s through %s:", output.Counted(t.Channels, "channel"), output.Counted(len(t.Receivers), "receiver"))
		text = append(text, sum, "", t.Receivers)
	}

	for _, r := range t.Missed {
		text = append(text, "", fmt.Sprintf("%s on %s would MISS it: %s does not know these subscribers. This is normal for a moment after a join.",
			output.Counted(r.Channels, "channel"), r.ID, t.Owner))
	}
	return text
}
