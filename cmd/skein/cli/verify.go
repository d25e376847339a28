package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/cmd/skein/verify"
	"github.com/skein-mesh/skein/internal/keyfile"
)

func verifyCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	options := verify.Default()
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check that no message is lost, for example during a deployment",
		Long: "Publishes numbered messages over WebSockets and gRPC, and receives them like phoenix.js does.\n" +
			"Prints what each subscriber lost, received twice or received in another order.\n\n" +
			"A subscriber must receive every acknowledged message that was sent while its channel was joined.\n" +
			"Messages that were sent while a client reconnected are counted separately and are no failure.\n" +
			"With --resume, clients must also receive these, or learn that they have to reload (recovered: false).\n\n" +
			"Exit code 0 means that nothing was lost, duplicated or reordered; 1 means that something was, or that\n" +
			"a client could not reconnect.",
		Example: "  skein verify --duration 5m\n" +
			"  skein verify --edge wss://chat.example.com/socket --router r1:5000,r2:5000 --rate 500\n" +
			"  skein verify --resume --topic-prefix room:verify-\n" +
			"  skein verify --topic-prefix room:verify- --join-params '{\"token\":\"...\"}' --via socket -o json",
		Args: command.Exactly(),
	}

	env.Bind(cmd, &options)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return runVerify(cmd.Context(), out, api, options)
	}
	return cmd
}

func runVerify(ctx context.Context, out *output.Printer, api *command.Client, options verify.Options) error {
	config, err := publicTLS(api)
	if err != nil {
		return err
	}

	backend := func(ctx context.Context) (*client.Client, error) { return newBackend(ctx, api) }
	line := output.NewProgress(out.Stderr, false)
	result, err := verify.Run(ctx, options, verify.Deps{TLS: config, Backend: backend, Started: func() {
		fmt.Fprintf(out.Stderr, "All clients have joined, publishing for %s; ctrl-C ends it with the result.\n", output.Span(options.Duration))
	}, Progress: func(p verify.Progress) {
		if output.Terminal(out.Stderr) { // a log needs the result only
			line.Show(output.Update{Line: fmt.Sprintf("%s of %s   %d of %d clients connected   %d published   %d received   %d lost",
				output.Span(p.Elapsed), output.Span(options.Duration), p.Connected, p.Clients, p.Published, p.Received, p.Lost)})
		}
	}})
	line.End("")
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	return out.PrintVerdict(result.OK, result, verified(result)...)
}

// publicTLS returns the configuration for connections to edges, which trusts the system's certificate authorities and
// those of --tls-ca. Callers use its ServerName only for edges whose URL has an IP address.
func publicTLS(api *command.Client) (*tls.Config, error) {
	if api.TLS.CA == "" {
		return nil, nil //nolint:nilnil // no configuration means the system's
	}

	authorities, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("read the authorities of the system: %w", err)
	}

	text, err := keyfile.PEM(api.TLS.CA)
	if err != nil {
		return nil, fmt.Errorf("tls-ca: %w", err)
	}
	added := authorities.AppendCertsFromPEM(text)
	if !added {
		return nil, fmt.Errorf("tls-ca: %s contains no certificate", api.TLS.CA)
	}
	return &tls.Config{RootCAs: authorities, ServerName: api.TLS.Name, MinVersion: tls.VersionTLS12}, nil
}

// newBackend returns a client of all routers that are reachable, so that each of them
// may restart.
func newBackend(ctx context.Context, api *command.Client) (*client.Client, error) {
	conn, list, err := api.ListMembers(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	addresses := []string{conn.Target()}
	for _, p := range command.RoutersOf(list) {
		if p.Address == "" {
			continue
		}
		if conn, err := api.Connect(ctx, p.Address); err == nil {
			addresses = append(addresses, conn.Target())
			_ = conn.Close() // the client opens its own
		}
	}

	options, err := api.DialOptions()
	if err != nil {
		return nil, err
	}
	return client.New(addresses, client.Options{Dial: options, FailureTimeout: api.FailureTimeout})
}

// maxVerifiedRows bounds the table; JSON output has all subscribers.
const maxVerifiedRows = 20

func verified(r *verify.Result) []any {
	subscribers := slices.Clone(r.Subscribers)
	slices.SortStableFunc(subscribers, func(x, y verify.Subscriber) int {
		return cmp.Compare(y.Lost+y.Duplicated+y.Reordered, x.Lost+x.Duplicated+x.Reordered)
	})

	shown := subscribers[:min(len(subscribers), maxVerifiedRows)]
	text := []any{shown}
	if more := len(subscribers) - len(shown); more > 0 {
		text = append(text, fmt.Sprintf("and %s; -o json lists all.", output.Counted(more, "more client")))
	}

	text = append(text, "", fmt.Sprintf("%s published in %s, %d acknowledged.",
		output.Counted(r.Published, "message"), time.Duration(r.Seconds*float64(time.Second)), r.Acknowledged))
	text = append(text, reconnects(subscribers))
	text = append(text, losses(subscribers)...)
	text = append(text, resumes(r)...)
	for _, reason := range slices.Sorted(maps.Keys(r.Errors)) {
		text = append(text, fmt.Sprintf("Not acknowledged: %d, %s", r.Errors[reason], reason))
	}

	result := "OK"
	if !r.OK {
		result = "FAILED"
	}
	return append(text, fmt.Sprintf("%s: %s.", result, r.Summary))
}

// reconnects says how many clients have moved, which the table hides if there are many.
func reconnects(subscribers []verify.Subscriber) string {
	var clients, times int
	for _, s := range subscribers {
		clients += min(s.Reconnects, 1)
		times += s.Reconnects
	}

	text := fmt.Sprintf("%d of %s reconnected", clients, output.Counted(len(subscribers), "client"))
	if times > clients {
		text += fmt.Sprintf(", %d times in all", times)
	}
	return text + "."
}

// resumes describes how the clients resumed.
func resumes(r *verify.Result) []any {
	text := []any{}
	if r.CatchUp > 0 {
		text = append(text, fmt.Sprintf("Clients that lost a channel had all messages, or learned that they have to reload, after at most %s.",
			time.Duration(r.CatchUp*float64(time.Second)).Round(time.Millisecond)))
	}

	topics := map[string]int{}
	for _, s := range r.Subscribers {
		for topic, n := range s.ReloadedTopics {
			topics[topic] += n
		}
	}
	if len(topics) > 0 {
		text = append(text, fmt.Sprintf("Reloads: %s of %s with recovered: false. The history was lost, or too short.",
			output.Counted(r.Reloads, "join"), output.Counted(len(topics), "topic")))
	}
	return text
}

// losses lists the first losses of the clients.
func losses(subscribers []verify.Subscriber) []any {
	text := []any{}
	for _, s := range subscribers {
		for _, l := range s.Losses[:min(maxVerifiedRows-len(text), len(s.Losses))] {
			noticed := ""
			if !l.Noticed.IsZero() {
				noticed = ", noticed at " + l.Noticed.Format("15:04:05.000")
			}
			text = append(text, fmt.Sprintf("Client %d lost messages %d to %d of %s on %s%s.", s.Client, l.First, l.Last, l.Publisher, l.Topic, noticed))
		}
	}
	return text
}
