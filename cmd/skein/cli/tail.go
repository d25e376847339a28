package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/subscription"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func tailCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var count, last int
	cmd := &cobra.Command{
		Use:   "tail TOPIC...",
		Short: "Print the messages of topics as they arrive",
		Long: "Prints the messages of topics as they arrive. TOPIC is a topic, a prefix followed by *, or * for all topics. " +
			"If the namespace of the topics has a history, --last prints earlier messages first. " +
			"It ends with an error as soon as messages may be lost.",
		Example: "  skein tail room:lobby\n" +
			"  skein tail 'room:*' news\n" +
			"  skein tail room:lobby --last 20\n" +
			"  skein tail '*' -o json",
		Args: func(cmd *cobra.Command, args []string) error {
			_, err := tailRequest(args)
			if err == nil && last != 0 {
				err = checkLast(args, last)
			}
			if err != nil {
				return command.Usage(cmd, err)
			}
			return nil
		},
		ValidArgsFunction: command.CompleteFirst(api, command.OfferTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := tailRequest(args)
			for _, pattern := range args {
				if prefix, rest, _ := strings.Cut(pattern, "*"); rest != "" {
					out.Note(fmt.Sprintf("warning: only a final star is a wildcard, so %q may match nothing; try %q",
						pattern, prefix+"*"))
				}
			}

			if err != nil {
				return err
			}

			t := &tailer{out: out, api: api, request: request, amounts: amounts{last, count}}
			err = t.run(cmd.Context())
			switch {
			case cmd.Context().Err() == nil:
				return err
			case t.printed < count:
				return fmt.Errorf("interrupted after %d of %d messages", t.printed, count)
			}
			return nil // ctrl-C ends the command
		},
	}

	cmd.Flags().IntVar(&count, "count", 0, "number of messages to print before it ends; 0 continues until ctrl-C")
	cmd.Flags().IntVar(&last, "last", 0, "number of messages of each topic to print from its history first")
	return cmd
}

// checkLast checks the arguments for --last.
func checkLast(topics []string, last int) error {
	if last < 1 || last > maxLast {
		return fmt.Errorf("--last must be 1 to %d, got %d", maxLast, last)
	}
	for _, topic := range topics {
		if strings.HasSuffix(topic, "*") {
			return fmt.Errorf("--last reads the history of single topics: replace %q with a topic", topic)
		}
	}
	return nil
}

// maxLast is the maximum page size of the method History.
const maxLast = 1000

// tailRequest checks patterns and returns the request for them.
func tailRequest(patterns []string) (*routerv1.SubscribeRequest, error) {
	if len(patterns) == 0 {
		return nil, errors.New("missing argument: TOPIC")
	}

	request := &routerv1.SubscribeRequest{}
	var errs []error
	for _, pattern := range patterns {
		if !strings.HasSuffix(pattern, "*") {
			errs = append(errs, channel.ValidateTopic(pattern))
		}
		request.Topics = append(request.Topics, &routerv1.TopicSubscription{Pattern: pattern})
	}
	return request, errors.Join(errs...)
}

// amounts are the flags --last and --count.
type amounts struct{ last, count int }

// tailer prints a subscription, and follows it to another router after a planned stop.
//
// The listener outlives each stream, so the histories are printed only once, and the next stream continues where
// the previous one has ended.
type tailer struct {
	out     *output.Printer
	api     *command.Client
	request *routerv1.SubscribeRequest
	amounts amounts

	listener *subscription.Listener // nil until the histories are printed
	printed  int
	silent   bool // the last stream ended because its router had stopped responding
}

// returnPause is the time between two attempts to find a router.
const returnPause = 200 * time.Millisecond

var errCounted = errors.New("--count is reached")

// run ends when messages may be lost.
func (t *tailer) run(ctx context.Context) error {
	for {
		again, err := t.listen(ctx)
		if errors.Is(err, errCounted) {
			return nil
		}
		if !again || t.listener == nil {
			return err
		}

		// Failed returns no error while the subscription may continue without a loss. If it returns two, the first one
		// has ended the stream, and the second one is err.
		errs := t.listener.Failed(err)
		switch {
		case len(errs) == 0:
		case len(errs) == 1 && t.silent && !t.listener.CanMiss():
			// A router that is starting can be slow to confirm a subscription. No message can be lost, so try again.
		case t.listener.Moving(): // The first error was a planned stop, so the later one is the failure to report.
			return err
		default:
			return errs[0]
		}

		if !wait.Sleep(ctx, returnPause) {
			return err
		}
	}
}

// listen prints one stream. again reports whether it has failed because a router was unavailable.
func (t *tailer) listen(ctx context.Context) (again bool, _ error) {
	conn, err := t.api.Router(ctx)
	if err != nil {
		t.silent = false
		return true, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	client := routerv1.NewRouterServiceClient(t.api.Bounded(conn))
	if t.listener == nil {
		t.printed, err = printHistories(ctx, t.out, client, t.request, t.amounts.last)
		if err != nil {
			return false, fmt.Errorf("read the history through %s: %w", conn.Target(), err)
		}
		timeout := failure.New(t.api.FailureTimeout)
		t.listener = subscription.New(t.request.GetTopics(), subscription.KeepTime, timeout, t)
	}
	if err := t.checkCount(); err != nil {
		return false, err
	}

	step := "subscribe"
	_, err = t.listener.Listen(ctx, func(ctx context.Context, r *routerv1.SubscribeRequest) (subscription.Stream, error) {
		stream, err := client.Subscribe(ctx, r)
		if err == nil {
			step = "subscription"
		}
		return stream, err
	})

	t.silent = errors.Is(err, subscription.ErrSilent)
	switch s, ofRouter := status.FromError(err); {
	case !ofRouter:
		return false, err
	case errors.Is(err, subscription.ErrEnded):
		return true, fmt.Errorf("%s ended the subscription: it may be restarting", conn.Target())
	default: // gRPC reports INTERNAL for a stream that a proxy has reset
		again = s.Code() == codes.Unavailable || s.Code() == codes.Internal
		return again, fmt.Errorf("%s through %s: %w", step, conn.Target(), command.Plain(err))
	}
}

func (t *tailer) checkCount() error {
	if t.amounts.count != 0 && t.printed >= t.amounts.count {
		return errCounted
	}
	return nil
}

// Subscribed implements [subscription.Handler].
func (t *tailer) Subscribed(router string, lost error) error {
	if lost != nil && t.listener.CanMiss() {
		return fmt.Errorf("messages may be lost: %w", lost)
	}
	fmt.Fprintf(t.out.Stderr, "Listening through %s; ctrl-C ends.\n", router)
	return nil
}

// Gap implements [subscription.Handler].
func (t *tailer) Gap(topic string) error {
	return fmt.Errorf("messages of %s are lost: its history was interrupted", display.Text(topic))
}

// Message implements [subscription.Handler].
func (t *tailer) Message(m *routerv1.Message) error {
	t.printed++
	err := printMessage(t.out, m)
	return cmp.Or(err, t.checkCount())
}

// printHistories prints the latest messages of each topic, and lets the request continue
// after them. It returns their number.
func printHistories(
	ctx context.Context, out *output.Printer, client routerv1.RouterServiceClient, request *routerv1.SubscribeRequest,
	last int,
) (printed int, err error) {
	if last == 0 {
		return 0, nil
	}

	for _, topic := range request.GetTopics() {
		resp, err := client.History(ctx, &routerv1.HistoryRequest{Topic: topic.GetPattern(), PageSize: uint32(last)}) //nolint:gosec // checkLast limits it
		if err != nil {
			return printed, err
		}
		for _, m := range resp.GetMessages() {
			if err := printMessage(out, m); err != nil {
				return printed, err
			}
		}

		printed += len(resp.GetMessages())
		topic.Since = new(resp.GetCursor())
	}
	return printed, nil
}

// tailLine is one message in JSON output, which is one line each.
type tailLine struct {
	Time    time.Time       `json:"time"`
	Topic   string          `json:"topic"`
	Event   string          `json:"event"`
	Payload json.RawMessage `json:"payload,omitempty"`
	Binary  []byte          `json:"binary,omitempty"` // base64
	Cursor  string          `json:"cursor,omitempty"` // position in the history of the topic

	Traceparent string `json:"traceparent,omitempty"`
}

func printMessage(out *output.Printer, m *routerv1.Message) error {
	published := time.Now()
	if m.GetPublished() != nil {
		published = m.GetPublished().AsTime().Local()
	}

	line := tailLine{Time: published, Topic: m.GetTopic(), Event: m.GetEvent(), Cursor: m.GetCursor(), Traceparent: m.GetTraceparent()}
	text := cmp.Or(m.GetPayload().GetJson(), "{}")
	if payload, ok := m.GetPayload().GetKind().(*payloadv1.Payload_Binary); ok {
		line.Binary = payload.Binary
		text = fmt.Sprintf("(%s) %s", output.Counted(len(payload.Binary), "byte"), base64.StdEncoding.EncodeToString(payload.Binary))
	} else {
		line.Payload = json.RawMessage(text)
	}
	return out.PrintEach(line, fmt.Sprintf("%s %s %s %s", published.Format("15:04:05.000"), m.GetTopic(), m.GetEvent(), text))
}
