package assembly

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	_ "golang.org/x/crypto/x509roots/fallback" // certificate authorities for systems without them, such as containers

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/lifecycle"
)

// MainFunc is a program, with the arguments, the environment and the log of its process.
type MainFunc func(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error

// Main runs the program of one service until a signal stops it, and returns its exit code.
func Main(ctx context.Context, name string, run MainFunc) int {
	rpc.LogFatalOnly(os.Getenv, os.Stderr)
	ctx = lifecycle.UntilSignal(ctx)
	stderr := proc.OpenOutput(proc.Destination(os.Args[1:]))
	defer stderr.Flush()

	err := run(ctx, os.Args[1:], os.Getenv, stderr)
	if err != nil && !errors.Is(err, conf.ErrHelp) {
		fmt.Fprintf(stderr, "%s: %v\n", name, err)
	}
	return conf.ExitCode(err)
}

// Program describes a server whose options have the type C.
type Program[C any, P reload.Config[C]] struct {
	Defaults func() C
	Own      func(C) reload.Own
	Admin    func(C) string                 // returns the address of the admin port
	Check    func(context.Context, C) error // reads the files that the options name
	Serve    func(context.Context, Start[C]) error
}

// Named returns the program for [Main]. about is the first sentence of its help.
func (p Program[C, P]) Named(name, about string) MainFunc {
	return func(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error {
		return p.Run(ctx, conf.Source{Name: name, About: about, Args: args, Getenv: getenv, Environ: os.Environ(), Stderr: stderr})
	}
}

// The commands with which a program does something else than serving.
const (
	HealthcheckCommand = "healthcheck" // for containers
	CheckCommand       = "check"       // for hooks of the Helm chart and the units of systemd; it starts nothing
	reloadCommand      = "reload"      // for the units of systemd
)

// CutCommand separates one of these commands from the further arguments. command is "" unless the first one is one.
func CutCommand(args []string) (command string, rest []string) {
	if len(args) > 0 && slices.Contains([]string{HealthcheckCommand, CheckCommand, reloadCommand}, args[0]) {
		return args[0], args[1:]
	}
	return "", args
}

// Run reads the configuration, with the errors of [conf.Load]. It then serves, unless the first argument is one of
// the commands healthcheck, check and reload.
func (p Program[C, P]) Run(ctx context.Context, src conf.Source) error {
	hangups := reload.Hangups()
	command, args := CutCommand(src.Args)
	src.Args = args

	reloader, cfg, err := reload.Load[C, P](p.Defaults, src, p.Own)
	switch {
	case command == HealthcheckCommand && !errors.Is(err, conf.ErrHelp):
		return p.probe(ctx, cfg, args, err)
	case err != nil:
		return err
	case command == CheckCommand:
		return reloader.Check(ctx, p.Check)
	case command == reloadCommand:
		return reload.Request(ctx, src.Getenv, p.Admin(cfg))
	}
	return p.Serve(ctx, Start[C]{Config: reloader, Hangups: hangups, Stderr: src.Stderr})
}

// probe returns nil if the server is ready. A server outlives a faulty edit of its file, so
// such a file must not make it unhealthy: proxies would stop sending clients to the container.
func (p Program[C, P]) probe(ctx context.Context, cfg C, args []string, invalid error) error {
	if invalid != nil {
		if err := conf.Flags(P(&cfg)).Parse(args); err != nil {
			return invalid
		}
	}

	if err := Healthcheck(ctx, p.Admin(cfg)); err != nil {
		return errors.Join(err, invalid)
	}
	return nil
}

// Start is what a server begins with.
type Start[C any] struct {
	Config  *reload.Reloader[C]
	Hangups <-chan os.Signal
	Stderr  io.Writer
}

// Reloads returns the component that gives new configurations to the services, in this order, and reports to
// systemd. ready is the check of /readyz. Start it last, so that systemd learns of a stop before the drain.
func (s Start[C]) Reloads(
	tel *telemetry.Telemetry, ready func() error, services ...reload.Target[C],
) (lifecycle.Func, error) {
	if err := s.Config.Attach(tel, services...); err != nil {
		return nil, err
	}

	reloads := lifecycle.Func(func(ctx context.Context) error { return s.Config.Run(ctx, s.Hangups) })
	notifier := s.Config.Notifier(ready)
	return func(ctx context.Context) error { return lifecycle.Run(ctx, reloads, notifier) }, nil
}
