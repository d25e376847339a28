package cli

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/cmd/skein/bench"
	"github.com/skein-mesh/skein/pkg/conf"
)

func (a *app) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Load-test a fleet and measure latency, CPU and memory",
		Long: "Opens sockets, joins topics and publishes like clients do. Prints rates, latency, lost, duplicated and reordered\n" +
			"messages, and the CPU and memory of the processes in --pids. --floor compares them with a minimal epoll server.",
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		a.joinCommand(), a.fanoutCommand(), a.benchPresenceCommand(), floorCommand(),
	)
	return cmd
}

func (a *app) joinCommand() *cobra.Command {
	options := bench.DefaultJoin()
	cmd := &cobra.Command{
		Use:     "join",
		Short:   "Open sockets and join topics on them",
		Args:    exactly(),
		Example: "  skein bench join --sockets 10000 --topics 100 --pids edge=$(pidof skein-edge) --floor",
	}
	resolve := a.bindBench(cmd, &options, &options.Common)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := resolve(); err != nil {
			return err
		}
		report, err := bench.Join(cmd.Context(), options)
		return a.report(report, err)
	}
	return cmd
}

func (a *app) fanoutCommand() *cobra.Command {
	options := bench.DefaultFanout()
	cmd := &cobra.Command{
		Use:   "fanout",
		Short: "Publish to topics with subscribers and check all deliveries",
		Args:  exactly(),
		Example: "  skein bench fanout --topics 1 --sockets 1000 --rate 50\n" +
			"  skein bench fanout --topics 200 --sockets 10 --publishers 200 --rate 2000\n" +
			"  skein bench fanout --publishers 8 --rate 0 --via grpc",
	}
	resolve := a.bindBench(cmd, &options, &options.Common)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := resolve(); err != nil {
			return err
		}
		report, err := bench.FanOut(cmd.Context(), options, a.router)
		return a.report(report, err)
	}
	return cmd
}

func (a *app) benchPresenceCommand() *cobra.Command {
	options := bench.DefaultPresence()
	cmd := &cobra.Command{
		Use:   "presence",
		Short: "Simulate online users and check the presence lists",
		Args:  exactly(),
		Example: "  skein bench presence --users 10000 --topics 100 --edge 127.0.0.1:4000,127.0.0.1:4010 --hold 30s\n" +
			"  skein bench presence --users 2000 --pids edge=$(pidof skein-edge)",
	}
	resolve := a.bindBench(cmd, &options, &options.Common)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := resolve(); err != nil {
			return err
		}
		report, err := bench.Presence(cmd.Context(), options, func() {
			fmt.Fprintf(a.Stderr, "skein: all users are online, for %s\n", options.Hold)
		})
		return a.report(report, err)
	}
	return cmd
}

// floorCommand is the reference server that bench starts as a child process.
func floorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "floor-server",
		Short:  "Serve as the bare epoll server until standard input ends",
		Hidden: true,
		Args:   exactly(),
		RunE: func(*cobra.Command, []string) error {
			return bench.Floor(int(os.Stdin.Fd()), os.Stdout)
		},
	}
}

// report prints the measurements. It returns an error if messages were lost.
func (a *app) report(report *bench.Report, err error) error {
	if err != nil {
		return err
	}
	err = a.print(report, report.Text()...)
	if failed := report.Failed(); failed != "" {
		return errors.Join(err, errors.New("bench: "+failed))
	}
	return err
}

// bindBench is bind for a scenario, whose clients also need the authorities of --tls-ca.
func (a *app) bindBench(cmd *cobra.Command, cfg conf.Config, common *bench.Common) (resolve func() error) {
	load := a.bind(cmd, cfg)
	return func() error {
		if err := load(); err != nil {
			return err
		}
		config, err := a.publicTLS()
		common.Trust(config)
		return err
	}
}

// bind adds the flags of a configuration to a command. The returned function loads their
// values into the configuration.
func (a *app) bind(cmd *cobra.Command, cfg conf.Config) (resolve func() error) {
	flags := conf.Flags(cfg)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != "config" {
			cmd.Flags().AddFlag(f)
		}
	})
	return func() error {
		return conf.Resolve(cfg, flags, conf.Source{Name: cmd.CommandPath(), Getenv: a.withoutFile})
	}
}
