// Command skein-presence runs one presence instance.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/daemon"
	"github.com/skein-mesh/skein/internal/dashboard"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/presence/kubernetes/costs"
	"github.com/skein-mesh/skein/services/presence/xds"
)

const name = "skein-presence"

func main() { os.Exit(assembly.Main(context.Background(), name, program())) }

func program() assembly.MainFunc {
	return assembly.Program[presence.Config, *presence.Config]{
		Defaults: presence.Default, Check: presence.CheckSecrets, Serve: serve,
		Own:   func(c presence.Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config.Config} },
		Admin: func(c presence.Config) string { return c.Admin },
	}.Named(name, "Tracks online users and rebalances the client connections of the edges.")
}

func serve(ctx context.Context, start assembly.Start[presence.Config]) error {
	cfg := start.Config.Running()
	d, err := daemon.New(ctx, cfg.Config, cluster.RolePresence, name, start.Stderr)
	if err != nil {
		return err
	}

	s, err := presence.New(cfg, presence.Deps{
		Listener: d.Services, Membership: d.Members, Joined: d.Members.Joined, Security: d.Security,
		Register: d.Register, Telemetry: d.Telemetry, DeletionCosts: costs.New, Discovery: xds.New(d.Telemetry.Log),
	})
	if err != nil {
		return err
	}
	reloads, err := start.Reloads(d.Telemetry, s.Ready, reload.Whole[presence.Config](s))
	if err != nil {
		return err
	}

	if options := cfg.Dashboard; options.Address == "" {
		return d.Run(ctx, daemon.With(s, reloads))
	}
	page, err := newDashboard(ctx, cfg, d)
	if err != nil {
		return err
	}
	return d.Run(ctx, daemon.With(s, page, reloads))
}

func newDashboard(ctx context.Context, cfg presence.Config, d *daemon.Daemon) (lifecycle.Component, error) {
	log, options := d.Telemetry.Log, cfg.Dashboard
	listener, err := d.Listen(ctx, "dashboard", options.Address)
	if errors.Is(err, syscall.EADDRINUSE) {
		// The second instance on a machine must start without further options.
		log.WarnContext(ctx, "the dashboard is off, because another process uses its port; choose another one with --dashboard HOST:PORT", "address", options.Address)
		return lifecycle.Func(func(ctx context.Context) error { <-ctx.Done(); return nil }), nil
	}
	if err != nil {
		return nil, err
	}

	page, err := dashboard.New(options, dashboard.Deps{
		Listener: listener, Fleet: dashboard.FleetOf(d.Members, d.Security.Dialer(d.Telemetry)), Name: cfg.Cluster,
		Security: d.Security, Hosts: cfg.AllowedHosts, Log: log,
	})
	if err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	return assembly.Dashboard(page, log), nil
}
