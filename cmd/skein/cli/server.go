package cli

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/cmd/skein/internal/server"
	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/conf"
)

func devCommand(out *output.Printer, env *command.Env) *cobra.Command {
	cfg := server.Default()
	return serverCommand(out, env, serverMode{&cfg, server.Dev}, &cobra.Command{
		Use:   "dev",
		Short: "Run Skein for development and tests, with a demo page",
		Long:  "Runs Skein for development and tests. It opens only the port for clients, unless you enable more ports.",
		Example: "  skein dev\n" +
			"  skein dev --http 127.0.0.1:5002                                                 # lets your backend publish\n" +
			"  skein dev --grpc 127.0.0.1:5000 --presence-grpc 127.0.0.1:6000                  # for the other commands\n" +
			"  skein dev --config skein.yaml --listen 127.0.0.1:0 --http 127.0.0.1:0 -o json   # for tests\n" +
			"  skein dev check --config skein.yaml                                             # starts nothing",
	})
}

func serveCommand(out *output.Printer, env *command.Env) *cobra.Command {
	cfg := server.DefaultProduction()
	return serverCommand(out, env, serverMode{&cfg, server.Serve}, &cobra.Command{
		Use:   "serve",
		Short: "Run Skein in one process, for one production server",
		Long: "Runs Skein with defaults for production. Clients can join only the topics of your namespaces, and other machines\n" +
			"need a key for the API and the dashboard. SIGHUP reloads the file, and SIGTERM stops Skein cleanly.",
		Example: "  skein serve --config skein.yaml\n" +
			"  skein serve --config skein.yaml --listen :443 --public-tls-cert fullchain.pem --public-tls-key privkey.pem\n" +
			"  skein serve check --config skein.yaml   # starts nothing\n" +
			"  skein serve healthcheck                 # fails unless the running server is ready",
	})
}

// serverMode is what differs between skein dev and skein serve.
type serverMode struct {
	cfg conf.Config // with its defaults
	run func(context.Context, conf.Source, server.Runner) error
}

// serverCommand completes a command that runs all services.
func serverCommand(out *output.Printer, env *command.Env, mode serverMode, cmd *cobra.Command) *cobra.Command {
	cmd.DisableFlagParsing = true // conf parses the flags, because it reports all problems and not only the first
	cmd.ValidArgsFunction = func(*cobra.Command, []string, string) (flags []string, _ cobra.ShellCompDirective) {
		conf.Flags(mode.cfg).VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				flags = append(flags, "--"+f.Name+"\t"+f.Usage)
			}
		})
		return flags, cobra.ShellCompDirectiveDefault
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		source := conf.Source{
			Name: cmd.CommandPath(), About: cmd.Long + "\n\nExamples:\n" + cmd.Example, Args: args, Getenv: env.Getenv, Environ: env.Environ, Alone: true,
			Stderr: out.Stdout, // receives the help
		}
		if first, _ := assembly.CutCommand(args); first == assembly.CheckCommand {
			source.Stderr = out.Stderr // receives the warnings
		}

		if err := mode.run(cmd.Context(), source, printingTo(out)); !errors.Is(err, conf.ErrHelp) {
			return err
		}
		return nil
	}

	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) { env.HelpError = cmd.RunE(cmd, []string{"--help"}) })
	return cmd
}

// printingTo runs a server with the outputs of the command line, which may be a terminal.
func printingTo(out *output.Printer) server.Runner {
	return func(ctx context.Context, fleet *server.Reloading, hangups <-chan os.Signal) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		if output.Terminal(out.Stdout) {
			hangups = whileTerminalIsOpen(ctx, hangups, out.Stdout, stop)
		}

		out.Detach()
		return fleet.Run(ctx, hangups, out.Stdout, out.Stderr)
	}
}

// whileTerminalIsOpen passes signals on. A terminal sends SIGHUP when its window closes; that one
// calls stop, so that no forgotten process keeps the port.
func whileTerminalIsOpen(ctx context.Context, hangups <-chan os.Signal, stream any, stop func()) <-chan os.Signal {
	reloads := make(chan os.Signal, 1)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case signal := <-hangups:
				if !output.Terminal(stream) {
					stop()
				} else if len(reloads) == 0 {
					reloads <- signal
				}
			}
		}
	}()
	return reloads
}
