// Package cli is the command line of skein. It converts arguments to calls of routers and
// presence instances, and prints the responses as tables or JSON. Each command has its own
// file.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	"github.com/skein-mesh/skein/pkg/version"
)

// Exit codes of the program.
const (
	exitFailed = 1
	exitUsage  = 2
)

// Env contains the arguments, environment variables and streams of the program.
type Env struct {
	Args   []string // without the program's name
	Getenv func(string) string
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
	Dial   []grpc.DialOption // added to every connection

	Environ []string // all variables, to warn of misspelled ones; may be nil
}

// Main runs one command until it is done or ctx ends and returns the exit code:
// 0 for success, 1 for failure, 2 for wrong usage.
func Main(ctx context.Context, env Env) int {
	a := &app{Env: env, common: defaults()}
	defer a.flush()
	root := newRoot(a)
	root.SetIn(env.Stdin)
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)
	args, err := resolveAliases(root, env.Args)
	if err == nil {
		root.SetArgs(args)
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		err = a.helpError
	}
	var usage usageError
	var bad *conf.Error
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errFindings):
		return exitFailed
	case errors.As(err, &usage):
		a.note("skein: " + err.Error())
		fmt.Fprintf(a.Stderr, "See: %s --help\n", usage.command)
		return exitUsage
	case errors.As(err, &bad):
		a.note("skein: " + err.Error())
		return exitUsage
	}
	a.note("skein: " + err.Error())
	return exitFailed
}

// app contains the state that all commands share.
type app struct {
	Env
	common  *common
	resolve func() error // fills common from flags and the environment
	secure  secure

	pipes []*proc.Output // see [app.serve]

	helpError error // of a request for help about an unknown command

	fallback sync.Once // reports that another member than the configured ones is called
}

// serve makes the output of a command that runs a server independent of its reader. Other
// commands wait for their reader, and end with it.
func (a *app) serve() {
	for _, w := range []*io.Writer{&a.Stdout, &a.Stderr} {
		if file, ok := (*w).(*os.File); ok {
			pipe := proc.OpenOutput(file)
			*w, a.pipes = pipe, append(a.pipes, pipe)
		}
	}
}

func (a *app) flush() {
	for _, pipe := range a.pipes {
		pipe.Flush()
	}
}

// common are the flags of every command.
type common struct {
	Router   []string      `conf:"router"   usage:"gRPC addresses of routers; the first that responds is used, or else another router of the same fleet that an earlier command found"`
	Presence []string      `conf:"presence" usage:"gRPC addresses of presence instances, used like those of routers"`
	Timeout  time.Duration `conf:"timeout"  usage:"timeout of each call, such as 5s"`
	Output   string        `conf:"output"   usage:"output format: table or json" short:"o"`
	APIKey   string        `conf:"api-key"  usage:"API key for the calls to Skein; use SKEIN_API_KEY instead to hide it from other users of this machine" secret:"true"`
	Insecure bool          `conf:"insecure" usage:"send the API key to other machines without TLS"`
	tlsfiles.TLS
}

func defaults() *common {
	return &common{
		Router: []string{"127.0.0.1:5000"}, Presence: []string{"127.0.0.1:6000"}, Timeout: 5 * time.Second, Output: "table",
	}
}

// Validate implements [conf.Config].
func (c *common) Validate() error {
	var p conf.Problems
	p.Check(len(c.Router) > 0, "router: is empty; set it to the gRPC address of a router, such as 127.0.0.1:5000")
	p.Check(len(c.Presence) > 0, "presence: is empty; set it to the gRPC address of a presence instance, such as 127.0.0.1:6000")
	p.Check(c.Timeout > 0, "timeout: must be positive, such as 5s, got %s", c.Timeout)
	p.Check(c.Output == "table" || c.json(), "output: %q is unknown; use table or json", c.Output)
	p.Add(c.ValidateClient())
	return p.Err()
}

func (c *common) json() bool { return c.Output == "json" }

func newRoot(a *app) *cobra.Command {
	cobra.EnableCommandSorting = false // the most important command of a group comes first
	root := &cobra.Command{
		Use:     "skein",
		Version: version.Version, // adds the flag --version
		Long: "Skein is a real-time server for Phoenix Channels clients. Try it with skein dev, run it with skein serve, and check it\n" +
			"with skein doctor. The commands for a fleet also inspect a single server.",
		SilenceErrors:              true,
		SilenceUsage:               true,
		SuggestionsMinimumDistance: 2,
		Args:                       unknownCommand,
		RunE:                       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n") // the format of the services
	cobra.AddTemplateFunc("flagUsages", conf.FlagUsages)
	root.SetUsageTemplate(regexp.MustCompile(`\.(\w+)\.FlagUsages`).ReplaceAllString(root.UsageTemplate(), "flagUsages .$1"))
	load := a.addFlags(root.PersistentFlags(), a.common)
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp))
	a.resolve = func() error { return load(root.Name()) }
	root.PersistentPreRunE = func(*cobra.Command, []string) error { return a.resolve() }
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError{cmd.CommandPath(), err} })
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Run Skein", []*cobra.Command{a.devCommand(), a.serveCommand(), a.outboxCommand(), a.configCommand()}},
		{"Inspect a fleet", []*cobra.Command{
			a.doctorCommand(), a.dashboardCommand(), a.membersCommand(), a.topCommand(), a.topicCommand(), a.logLevelCommand(), a.traceCommand(),
		}},
		{"Messages and clients", []*cobra.Command{
			a.publishCommand(), a.tailCommand(), a.presenceCommand(), a.connsCommand(), a.kickCommand(),
		}},
		{"Move clients between edges", []*cobra.Command{a.rebalanceCommand(), a.drainCommand(), a.rolloutCommand()}},
		{"Keys and tokens", []*cobra.Command{a.keysCommand(), a.tokenCommand()}},
		{"Test a fleet", []*cobra.Command{a.verifyCommand(), a.benchCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title + ":"})
		for _, command := range group.commands {
			command.GroupID = group.title
			root.AddCommand(command)
		}
	}
	root.AddCommand(a.versionCommand())
	readLikeServices(root)
	a.checkHelp(root)
	return root
}

// checkHelp makes help of an unknown command an error. Cobra shows the help of the
// nearest known command instead.
func (a *app) checkHelp(root *cobra.Command) {
	show := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd.HasSubCommands() {
			a.helpError = unknownCommand(cmd, cmd.Flags().Args())
		}
		if a.helpError == nil {
			show(cmd, args)
		}
	})
	root.InitDefaultHelpCmd()
	help, _, err := root.Find([]string{"help"})
	if err != nil {
		return // it was added above
	}
	help.Run = nil
	help.RunE = func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		if err == nil {
			err = unknownCommand(cmd, rest)
		}
		if err != nil {
			return err
		}
		cmd.InitDefaultHelpFlag() // as cobra does
		return cmd.Help()
	}
}

// withoutFile hides the configuration file of services from the common flags.
func (a *app) withoutFile(name string) string {
	if name == "SKEIN_CONFIG" {
		return ""
	}
	return a.Getenv(name)
}

// usageError is a mistake on the command line.
type usageError struct {
	command string
	err     error
}

// Error implements error.
func (e usageError) Error() string { return e.err.Error() }

// Unwrap allows [errors.Is] and [errors.As].
func (e usageError) Unwrap() error { return e.err }

// unknownCommand rejects arguments of the root command as misspelled commands.
func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q", args[0])
	if similar := cmd.SuggestionsFor(args[0]); len(similar) > 0 {
		text += " (did you mean " + strings.Join(similar, " or ") + "?)"
	}
	return usageError{cmd.CommandPath(), errors.New(text)}
}

// exactly requires the named arguments. The last one is optional if its name ends in "?".
func exactly(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		minDistance := len(names)
		if minDistance > 0 && strings.HasSuffix(names[minDistance-1], "?") {
			minDistance--
		}
		switch {
		case len(args) < minDistance:
			return usageError{cmd.CommandPath(), fmt.Errorf("missing argument: %s", names[len(args)])}
		case len(args) > len(names):
			return usageError{cmd.CommandPath(), fmt.Errorf("unexpected argument %q", args[len(names)])}
		}
		return nil
	}
}
