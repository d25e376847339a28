// Command skein-edge holds client sockets and joins them to the mesh.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"

	_ "golang.org/x/crypto/x509roots/fallback" // certificate authorities for systems without them, such as containers

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/descriptors"
	"github.com/skein-mesh/skein/pkg/healthcheck"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/resources"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/edge/report"
	"github.com/skein-mesh/skein/web"
)

func main() {
	rpc.LogFatalOnly(os.Getenv, os.Stderr)
	ctx := lifecycle.UntilSignal(context.Background())
	stderr := proc.OpenOutput(proc.Destination(os.Args[1:]))
	err := run(ctx, os.Args[1:], os.Getenv, stderr)
	if err != nil && !errors.Is(err, conf.ErrHelp) {
		fmt.Fprintln(stderr, "skein-edge:", err)
	}
	stderr.Flush()
	os.Exit(conf.ExitCode(err))
}

func run(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error {
	hangups := reload.Hangups()
	args, check := healthcheck.CutCommand(args)
	args, validate := reload.CutCheck(args)
	args, request := reload.CutRequest(args)
	reloader, cfg, err := reload.Load(edge.Default, conf.Source{
		Name: "skein-edge", About: "Accepts client connections and exchanges their messages with the routers.",
		Args: args, Getenv: getenv, Environ: os.Environ(), Stderr: stderr,
	}, func(c edge.Config) reload.Own { return reload.Own{Loaded: c.Loaded, Config: c.Config} })
	if err != nil {
		return err
	}
	if validate {
		return reloader.Check(ctx, edge.CheckSecrets)
	}
	if request {
		return reload.Request(ctx, getenv, cfg.Admin)
	}
	if check {
		return healthcheck.Check(ctx, cfg.Admin)
	}
	if cfg.ID == "" {
		cfg.ID = cluster.NewID()
	}
	tel, err := telemetry.New(ctx, cfg.Config, telemetry.Identity{Service: "skein-edge", ID: cfg.ID, Version: version.Version}, stderr)
	if err != nil {
		return err
	}
	deps, err := listen(ctx, cfg, tel)
	if err != nil {
		return err
	}
	e, err := edge.New(cfg, deps)
	if err != nil {
		return err
	}
	if err := reloader.Attach(tel, reload.Whole[edge.Config](e)); err != nil {
		return err
	}
	reloads := lifecycle.Func(func(ctx context.Context) error { return reloader.Run(ctx, hangups) })
	tel.Log.InfoContext(ctx, "edge starts", "listen", deps.Clients.Addr().String(), "routers", cfg.Routers, "version", version.Version)
	return lifecycle.Run(ctx, lifecycle.Func(proc.ReclaimMemory), tel, reloads, e, reloader.Notifier(e.Ready))
}

// listen opens the edge's ports. An address that is empty opens none.
func listen(ctx context.Context, cfg edge.Config, tel *telemetry.Telemetry) (edge.Deps, error) {
	usage, err := report.Process()
	if err != nil {
		return edge.Deps{}, err
	}
	security, err := rpc.Secure(rpc.SecuritySettings{TLS: cfg.TLS, Insecure: cfg.Insecure, Cluster: cfg.Cluster}, tel)
	if err != nil {
		return edge.Deps{}, err
	}
	deps := edge.Deps{
		Dial:      security.Dialer(tel),
		Probe:     security.ProbeDialer(),
		Resolve:   net.DefaultResolver.LookupHost,
		Usage:     usage,
		Memory:    resources.MemoryLimit(),
		CPUs:      resources.CPUs(),
		Budget:    descriptors.Available,
		Telemetry: tel,

		Certificates: security.Certificates,
		Refusals:     security.Refusals(),
	}
	resources.LimitHeap(deps.Memory)
	if cfg.Demo {
		deps.Page = page(cfg.ID)
	}
	if deps.Clients, err = cluster.ListenForClients(ctx, "listen", cfg.Listen); err != nil {
		return edge.Deps{}, err
	}
	for _, l := range []struct {
		to            *net.Listener
		name, address string
	}{{&deps.Admin, "admin", cfg.Admin}, {&deps.Agent, "agent", cfg.Agent}} {
		if l.address == "" {
			continue
		}
		if *l.to, err = cluster.Listen(ctx, l.name, l.address); err != nil {
			return edge.Deps{}, err
		}
	}
	if cfg.Public.Enabled() {
		files, err := tlsfiles.LoadPublic(cfg.Public, tel.Log)
		if err != nil {
			return edge.Deps{}, err
		}
		deps.TLS = files.PublicConfig()
		deps.Certificates = func() []tlsfiles.Expiry { return slices.Concat(security.Certificates(), files.Expiries()) }
		return deps, files.Observe(tel.Meter)
	}
	return deps, nil
}

func page(id string) http.Handler {
	return web.Handler(func() web.Info { return web.Info{Edge: id, Version: version.Version} })
}
