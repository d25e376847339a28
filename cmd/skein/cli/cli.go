// Package cli is the command line of skein. It converts arguments to calls of routers and
// presence instances, and prints the responses as tables or JSON. Each command has its own
// file, and receives what it needs of an [output.Printer], a [command.Client] and a [command.Env].
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/keys"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/cmd/skein/internal/project"
	"github.com/skein-mesh/skein/cmd/skein/internal/rebalance"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/tlsfiles"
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
	out := &output.Printer{Stdout: env.Stdout, Stderr: env.Stderr}
	defer out.Flush()

	api := &command.Client{Dial: env.Dial, Getenv: env.Getenv, Note: func(line string) { fmt.Fprintln(out.Stderr, line) }}
	read := &command.Env{Getenv: env.Getenv, Environ: env.Environ, Stdin: env.Stdin}
	root := newRoot(out, api, read)
	root.SetIn(env.Stdin)
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)

	root.SetArgs(append([]string{}, env.Args...)) // with nil, cobra would read os.Args
	err := root.ExecuteContext(ctx)
	if err == nil {
		err = read.HelpError
	}

	var usage command.UsageError
	var bad *conf.Error
	switch {
	case err == nil:
		return 0
	case errors.Is(err, output.ErrFindings):
		return exitFailed
	case errors.As(err, &usage):
		out.Note("skein: " + err.Error())
		fmt.Fprintf(out.Stderr, "See: %s --help\n", usage.Command)
		return exitUsage
	case errors.As(err, &bad):
		out.Note("skein: " + err.Error())
		return exitUsage
	}
	out.Note("skein: " + err.Error())
	return exitFailed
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

	FailureTimeout time.Duration `conf:"failure-timeout" usage:"failure_timeout of the fleet, 3s to 20s; set it so that outbox, tail and other commands that keep running outlast the same pauses of a router"` //nolint:lll // a tag has one line
}

func defaults() *common {
	return &common{
		Router: []string{"127.0.0.1:5000"}, Presence: []string{"127.0.0.1:6000"}, Output: "table",
		Timeout: command.DefaultTimeout, FailureTimeout: failure.Default,
	}
}

// Validate implements [conf.Config].
func (c *common) Validate() error {
	var p conf.Problems
	p.Check(len(c.Router) > 0, "router: is empty; set it to the gRPC address of a router, such as 127.0.0.1:5000")
	p.Check(len(c.Presence) > 0, "presence: is empty; set it to the gRPC address of a presence instance, such as 127.0.0.1:6000")
	p.Check(c.Timeout > 0, "timeout: must be positive, such as 5s, got %s", c.Timeout)
	p.Check(c.Output == "table" || c.json(), "output: %q is unknown; use table or json", c.Output)
	p.Check(!strings.ContainsFunc(strings.TrimSpace(c.APIKey), unicode.IsControl),
		"api-key: contains a line break or another control character; give exactly one key")
	p.Add(c.ValidateClient())
	p.Add(failure.Check(failure.Option{FailureTimeout: c.FailureTimeout, FailureTimeoutSet: true}))
	return p.Err()
}

func (c *common) json() bool { return c.Output == "json" }

func (c *common) remote() command.Options {
	return command.Options{
		Routers: c.Router, PresenceInstances: c.Presence, Timeout: c.Timeout, Insecure: c.Insecure, TLS: c.TLS,
		APIKey: strings.TrimSpace(c.APIKey), FailureTimeout: c.FailureTimeout,
	}
}

func newRoot(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	cobra.EnableCommandSorting = false // the most important command of a group comes first
	root := &cobra.Command{
		Use:     "skein",
		Version: version.Version, // adds the flag --version
		Long: "Skein is a real-time server for Phoenix Channels clients. Try it with skein dev, run it with skein serve, and check it\n" +
			"with skein doctor. The commands for a fleet also inspect a single server.",
		SilenceErrors:              true,
		SilenceUsage:               true,
		SuggestionsMinimumDistance: 2,
		Args:                       command.Unknown,
		RunE:                       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	root.SetVersionTemplate("{{.Name}} {{.Version}}\n") // the format of the services
	// The help lists flags with conf.FlagUsages, as that of the services does, instead of pflag's method.
	cobra.AddTemplateFunc("flagUsages", conf.FlagUsages)
	root.SetUsageTemplate(regexp.MustCompile(`\.(\w+)\.FlagUsages`).ReplaceAllString(root.UsageTemplate(), "flagUsages .$1"))

	flags := defaults()
	commonEnv, warning := env.WithoutBadFailureTimeout()
	api.Warning = warning
	load := commonEnv.AddFlags(root.PersistentFlags(), flags)
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp))
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		err := load(root.Name())
		out.JSON = flags.json()
		api.Options = flags.remote()
		return err
	}
	root.SetFlagErrorFunc(command.FlagError)

	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Run Skein", []*cobra.Command{
			devCommand(out, env), serveCommand(out, env), project.Command(out, env, optionReaders),
			outboxCommand(out, api, env), configCommand(out, api, env),
		}},
		{"Inspect a fleet", []*cobra.Command{
			doctorCommand(out, api), dashboardCommand(out, api), membersCommand(out, api), topCommand(out, api, env),
			topicCommand(out, api), logLevelCommand(out, api), traceCommand(out, api), confirmOffCommand(out, api),
		}},
		{"Messages and clients", []*cobra.Command{
			publishCommand(out, api, env), tailCommand(out, api), presenceCommand(out, api), connsCommand(out, api), kickCommand(out, api),
			historyCommand(out, api),
		}},
		{"Move clients between edges", []*cobra.Command{
			rebalance.Command(out, api, env), rebalance.DrainCommand(out, api), rebalance.RolloutCommand(out, api),
		}},
		{"Keys and tokens", []*cobra.Command{keys.Command(out, api), keys.TokenCommand(out, api, env)}},
		{"Test a fleet", []*cobra.Command{verifyCommand(out, api, env), benchCommand(out, api, env)}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title + ":"})
		for _, cmd := range group.commands {
			cmd.GroupID = group.title
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(versionCommand(out))

	command.ReadLikeServices(root)
	checkHelp(env, root)
	return root
}

// checkHelp makes help of an unknown command an error. Cobra shows the help of the
// nearest known command instead.
func checkHelp(env *command.Env, root *cobra.Command) {
	show := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd.HasSubCommands() {
			env.HelpError = command.Unknown(cmd, cmd.Flags().Args())
		}
		if env.HelpError == nil {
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
			err = command.Unknown(cmd, rest)
		}
		if err != nil {
			return err
		}

		cmd.InitDefaultHelpFlag() // as cobra does
		return cmd.Help()
	}
}
