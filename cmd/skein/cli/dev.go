package cli

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/cmd/skein/dev"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/pkg/conf"
)

func (a *app) devCommand() *cobra.Command {
	cfg := dev.Default()
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a complete fleet in one process, with a demo page",
		Long: "Runs an edge, a router and a presence instance in one process. It opens only the port for clients, unless you\n" +
			"enable more ports.",
		Example: "  skein dev\n" +
			"  skein dev --grpc 127.0.0.1:5000 --presence-grpc 127.0.0.1:6000",
		// conf parses the flags, because it reports all problems and not only the first.
		DisableFlagParsing: true,
		ValidArgsFunction: func(*cobra.Command, []string, string) (flags []string, _ cobra.ShellCompDirective) {
			conf.Flags(&cfg).VisitAll(func(f *pflag.Flag) {
				if !f.Hidden {
					flags = append(flags, "--"+f.Name+"\t"+f.Usage)
				}
			})
			return flags, cobra.ShellCompDirectiveDefault
		},
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		hangups := reload.Hangups()
		fleet, err := dev.Load(conf.Source{
			Name: cmd.CommandPath(), About: cmd.Long + "\n\nExamples:\n" + cmd.Example, Args: args, Getenv: a.Getenv, Stderr: a.Stderr,
			Environ: a.Environ, Alone: true,
		})
		if errors.Is(err, conf.ErrHelp) {
			return nil
		}
		if err != nil {
			return err
		}
		ctx, stop := context.WithCancel(cmd.Context())
		defer stop()
		if terminal(a.Stdout) {
			hangups = whileTerminalIsOpen(ctx, hangups, a.Stdout, stop)
		}
		a.serve()
		return fleet.Run(ctx, hangups, a.Stdout, a.Stderr)
	}
	return cmd
}

// whileTerminalIsOpen passes signals on. A terminal sends SIGHUP when its window closes; that one
// calls stop, so that no forgotten process keeps the port.
func whileTerminalIsOpen(ctx context.Context, hangups <-chan os.Signal, output any, stop func()) <-chan os.Signal {
	reloads := make(chan os.Signal, 1)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case signal := <-hangups:
				if !terminal(output) {
					stop()
				} else if len(reloads) == 0 {
					reloads <- signal
				}
			}
		}
	}()
	return reloads
}
