// Command skein-router runs one router.
package main

import (
	"context"
	"os"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/daemon"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/services/router"
)

const name = "skein-router"

func main() { os.Exit(assembly.Main(context.Background(), name, program())) }

func program() assembly.MainFunc {
	return assembly.Program[router.Config, *router.Config]{
		Defaults: router.Default, Check: router.CheckSecrets, Serve: serve,
		Own:   func(c router.Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config.Config} },
		Admin: func(c router.Config) string { return c.Admin },
	}.Named(name, "Orders the messages of topics and sends them to the edges.")
}

func serve(ctx context.Context, start assembly.Start[router.Config]) error {
	cfg := start.Config.Running()
	d, err := daemon.New(ctx, cfg.Config, cluster.RoleRouter, name, start.Stderr)
	if err != nil {
		return err
	}
	http, err := d.Listen(ctx, "http", cfg.HTTP)
	if err != nil {
		return err
	}

	s, err := router.New(cfg, router.Deps{
		Listener: d.Services, HTTP: http, Membership: d.Members, Joined: d.Members.Joined, Security: d.Security,
		Register: d.Register, Limiter: d.Limiter, Telemetry: d.Telemetry,
	})
	if err != nil {
		return err
	}
	reloads, err := start.Reloads(d.Telemetry, s.Ready, reload.Whole[router.Config](s))
	if err != nil {
		return err
	}
	return d.Run(ctx, daemon.With(s, reloads))
}
