// Command skein-edge holds client sockets and joins them to the mesh.
package main

import (
	"context"
	"os"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/services/edge"
)

const name = "skein-edge"

func main() { os.Exit(assembly.Main(context.Background(), name, program())) }

func program() assembly.MainFunc {
	return assembly.Program[edge.Config, *edge.Config]{
		Defaults: edge.Default, Check: edge.CheckSecrets, Serve: serve,
		Own:   func(c edge.Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config} },
		Admin: func(c edge.Config) string { return c.Admin },
	}.Named(name, "Accepts client connections and exchanges their messages with the routers.")
}

func serve(ctx context.Context, start assembly.Start[edge.Config]) error {
	cfg := start.Config.Running()
	p, err := assembly.New(ctx, assembly.Options{
		Name: name, ID: cfg.ID, Telemetry: tracingDemo(cfg),
		Security: rpc.SecuritySettings{
			TLS: cfg.TLS, Insecure: cfg.Insecure, Cluster: cfg.Cluster, FailureTimeout: cfg.FailureTimeout,
			Gossip: cfg.Options,
		},
	}, start.Stderr)
	if err != nil {
		return err
	}

	cfg.ID = p.ID
	deps, err := edge.NewDeps(cfg, p.Telemetry, p.Security, p.Limiter)
	if err != nil {
		return err
	}
	if cfg.Demo {
		deps.Page = demoPage(p.ID, start.Config.Running)
	}

	err = p.Listen(ctx,
		assembly.Port{For: assembly.Clients, Option: "listen", Address: cfg.Listen, Listener: &deps.Clients},
		assembly.Port{For: assembly.Monitors, Option: "admin", Address: cfg.Admin, Listener: &deps.Admin},
		assembly.Port{For: assembly.Monitors, Option: "agent", Address: cfg.Agent, Listener: &deps.Agent},
	)
	if err != nil {
		return err
	}

	e, err := edge.New(cfg, deps)
	if err != nil {
		return err
	}
	reloads, err := start.Reloads(p.Telemetry, e.Ready, reload.Whole[edge.Config](e))
	if err != nil {
		return err
	}

	p.Telemetry.Log.InfoContext(ctx, "edge starts",
		"listen", deps.Clients.Addr().String(), "routers", cfg.Routers, "version", version.Version)
	return p.Run(ctx, e, reloads)
}
