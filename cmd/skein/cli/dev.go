package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/cmd/skein/dev"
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
		err := conf.Load(&cfg, conf.Source{
			Name: cmd.CommandPath(), About: cmd.Long + "\n\nExamples:\n" + cmd.Example, Args: args, Getenv: a.Getenv, Stderr: a.Stderr,
			Environ: a.Environ, Alone: true,
		})
		if errors.Is(err, conf.ErrHelp) {
			return nil
		}
		if err != nil {
			return err
		}
		a.serve()
		return dev.Run(cmd.Context(), &cfg, a.Stdout, a.Stderr)
	}
	return cmd
}
