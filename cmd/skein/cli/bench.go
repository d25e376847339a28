package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/bench"
	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
)

func benchCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Load-test a fleet and measure latency, CPU and memory",
		Long: "Opens sockets, joins topics and publishes like clients do. Prints rates, latency, lost, duplicated and reordered\n" +
			"messages, and the CPU and memory of the processes in --pids. --floor compares them with a minimal epoll server.",
		Args: command.Unknown,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	cmd.AddCommand(
		joinCommand(out, api, env), fanoutCommand(out, api, env), benchPresenceCommand(out, api, env), floorCommand(),
	)
	return cmd
}

func joinCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	options := bench.DefaultJoin()
	cmd := &cobra.Command{
		Use:     "join",
		Short:   "Open sockets and join topics on them",
		Args:    command.Exactly(),
		Example: "  skein bench join --sockets 10000 --topics 100 --pids edge=$(pidof skein-edge) --floor",
	}

	env.Bind(cmd, &options)
	return scenario(out, api, cmd, &options.Common, func(ctx context.Context) (*bench.Report, error) {
		return bench.Join(ctx, options)
	})
}

func fanoutCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	options := bench.DefaultFanout()
	cmd := &cobra.Command{
		Use:   "fanout",
		Short: "Publish to topics with subscribers and check all deliveries",
		Args:  command.Exactly(),
		Example: "  skein bench fanout --topics 1 --sockets 1000 --rate 50\n" +
			"  skein bench fanout --topics 200 --sockets 10 --publishers 200 --rate 2000\n" +
			"  skein bench fanout --publishers 8 --rate 0 --via grpc",
	}

	env.Bind(cmd, &options)
	return scenario(out, api, cmd, &options.Common, func(ctx context.Context) (*bench.Report, error) {
		return bench.FanOut(ctx, options, api.Router)
	})
}

func benchPresenceCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	options := bench.DefaultPresence()
	cmd := &cobra.Command{
		Use:   "presence",
		Short: "Simulate online users and check the presence lists",
		Args:  command.Exactly(),
		Example: "  skein bench presence --users 10000 --topics 100 --edge 127.0.0.1:4000,127.0.0.1:4010 --hold 30s\n" +
			"  skein bench presence --users 2000 --pids edge=$(pidof skein-edge)",
	}

	env.Bind(cmd, &options)
	return scenario(out, api, cmd, &options.Common, func(ctx context.Context) (*bench.Report, error) {
		return bench.Presence(ctx, options, func() {
			fmt.Fprintf(out.Stderr, "skein: all users are online, for %s\n", options.Hold)
		})
	})
}

// floorCommand is the reference server that bench starts as a child process.
func floorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "floor-server",
		Short:  "Serve as the bare epoll server until standard input ends",
		Hidden: true,
		Args:   command.Exactly(),
		RunE: func(*cobra.Command, []string) error {
			return bench.Floor(int(os.Stdin.Fd()), os.Stdout)
		},
	}
}

// scenario completes the command of a scenario. The command prints the measurements, and fails if
// messages were lost. common is a part of its options.
func scenario(
	out *output.Printer, api *command.Client, cmd *cobra.Command, common *bench.Common,
	run func(context.Context) (*bench.Report, error),
) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		config, err := publicTLS(api)
		if err != nil {
			return err
		}
		common.Trust(config)

		report, err := run(cmd.Context())
		if err != nil {
			return err
		}

		err = out.Print(report, report.Text()...)
		if failed := report.Failed(); failed != "" {
			return errors.Join(err, errors.New("bench: "+failed))
		}
		return err
	}
	return cmd
}
