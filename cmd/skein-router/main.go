// Command skein-router runs one router.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	_ "golang.org/x/crypto/x509roots/fallback" // certificate authorities for systems without them, such as containers

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/daemon"
	"github.com/skein-mesh/skein/pkg/healthcheck"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/services/router"
)

const name = "skein-router"

func main() {
	rpc.LogFatalOnly(os.Getenv, os.Stderr)
	ctx := lifecycle.UntilSignal(context.Background())
	stderr := proc.OpenOutput(proc.Destination(os.Args[1:]))
	err := run(ctx, os.Args[1:], os.Getenv, stderr)
	if err != nil && !errors.Is(err, conf.ErrHelp) {
		fmt.Fprintf(stderr, "%s: %v\n", name, err)
	}
	stderr.Flush()
	os.Exit(conf.ExitCode(err))
}

func run(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error {
	hangups := reload.Hangups()
	args, check := healthcheck.CutCommand(args)
	args, validate := reload.CutCheck(args)
	args, request := reload.CutRequest(args)
	src := conf.Source{Name: name, About: "Orders the messages of topics and sends them to the edges.", Args: args, Getenv: getenv, Environ: os.Environ(), Stderr: stderr}
	reloader, cfg, err := reload.Load(router.Default, src, func(c router.Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config.Config} })
	if err != nil {
		return err
	}
	if validate {
		return reloader.Check(ctx, router.CheckSecrets)
	}
	if request {
		return reload.Request(ctx, getenv, cfg.Admin)
	}
	if check {
		return healthcheck.Check(ctx, cfg.Admin)
	}
	d, err := daemon.New(ctx, cfg.Config, cluster.RoleRouter, name, stderr)
	if err != nil {
		return err
	}
	http, err := cfg.ListenHTTP(ctx)
	if err != nil {
		return err
	}
	if http != nil {
		http = d.Limiter.Listen(http)
	}
	s, err := router.New(cfg, router.Deps{
		Listener: d.Services, HTTP: http, Membership: d.Members, Joined: d.Members.Joined, Security: d.Security,
		Register: d.Register, Limiter: d.Limiter, Telemetry: d.Telemetry,
	})
	if err != nil {
		return err
	}
	if err := reloader.Attach(d.Telemetry, reload.Whole[router.Config](s)); err != nil {
		return err
	}
	reloads := lifecycle.Func(func(ctx context.Context) error { return reloader.Run(ctx, hangups) })
	return d.Run(ctx, daemon.With(s, reloads, reloader.Notifier(s.Ready)))
}
