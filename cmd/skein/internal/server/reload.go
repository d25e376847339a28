package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/handleraddr"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
)

// Reloading is a fleet that can read its configuration again.
type Reloading struct {
	current func() *plan
	reloads func(*server, <-chan os.Signal) (lifecycle.Func, error)
}

// Runner calls [Reloading.Run] with the outputs of a command.
type Runner func(ctx context.Context, fleet *Reloading, hangups <-chan os.Signal) error

// Dev is [assembly.Program.Run] for skein dev.
func Dev(ctx context.Context, src conf.Source, run Runner) error {
	return program(Default, run).Run(ctx, src)
}

// Serve is [assembly.Program.Run] for skein serve.
func Serve(ctx context.Context, src conf.Source, run Runner) error {
	return program(DefaultProduction, run).Run(ctx, src)
}

// options points to the options of one of the commands.
type options[C any] interface {
	reload.Config[C]
	plan() *plan
}

func program[C any, P options[C]](defaults func() C, run Runner) assembly.Program[C, P] {
	return assembly.Program[C, P]{
		Defaults: defaults, Own: ownOptions[C, P], Check: checkOptions[C, P],
		Admin: func(c C) string { return P(&c).plan().Admin },
		Serve: func(ctx context.Context, start assembly.Start[C]) error {
			return run(ctx, newReloading[C, P](start.Config), start.Hangups)
		},
	}
}

func ownOptions[C any, P options[C]](c C) reload.Own {
	p := P(&c).plan()
	return reload.Own{Loaded: p.Loaded, Config: p.Config.Config}
}

func checkOptions[C any, P options[C]](ctx context.Context, c C) error {
	return P(&c).plan().checkFiles(ctx)
}

func newReloading[C any, P options[C]](reloader *reload.Reloader[C]) *Reloading {
	planOf := func(c C) *plan { return P(&c).plan() }
	return &Reloading{
		current: func() *plan { return planOf(reloader.Running()) },
		reloads: func(s *server, hangups <-chan os.Signal) (lifecycle.Func, error) {
			return assembly.Start[C]{Config: reloader, Hangups: hangups}.Reloads(s.Telemetry, s.edge.Ready,
				reload.Part(s.presence, func(c C) presence.Config { return planOf(c).presence }),
				reload.Part(s.router, func(c C) router.Config { return planOf(c).router }),
				reload.Part(s.edge, func(c C) edge.Config { return planOf(c).edge }), // last, because it ends channels
			)
		},
	}
}

// Run serves until ctx ends, and reloads for each signal and for changed files. It writes the banner to out when all
// services are ready.
func (f *Reloading) Run(ctx context.Context, hangups <-chan os.Signal, out, stderr io.Writer) error {
	s, err := newServer(ctx, f.current, stderr)
	if err != nil {
		return err
	}

	reloads, err := f.reloads(s, hangups)
	if err != nil {
		s.Close()
		return err
	}
	return s.run(ctx, out, reloads)
}

// checkFiles reads the secrets and the certificates, and checks the addresses of the handlers.
func (p *plan) checkFiles(ctx context.Context) error {
	withoutHandlers := edge.Config{Sockets: p.edge.Sockets} // the router reports their addresses
	errs := []error{edge.CheckSecrets(ctx, withoutHandlers), router.CheckSecrets(ctx, p.router)}
	quiet := telemetry.Nop().Log

	for _, use := range handleraddr.Uses(p.Settings) {
		if strings.HasPrefix(use.Address, "xds:") {
			errs = append(errs, fmt.Errorf("%s: only skein-router supports %s; use grpc://HOST:PORT", use.Option, use.Address))
		}
	}

	if p.edge.Public.Enabled() {
		_, err := tlsfiles.LoadPublic(p.edge.Public, quiet)
		errs = append(errs, err)
	}
	if p.router.Enabled() {
		_, err := tlsfiles.Load(p.router.TLS, quiet)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
