package server

import (
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/dashboard/settings"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/services/edge"
)

// Production has the options of skein serve.
type Production struct {
	Config
	tlsfiles.TLS
	tlsfiles.Public
	edge.Draining
	settings.Dashboard

	Insecure bool `conf:"insecure" usage:"let other machines reach the API and the dashboard without TLS; the API still needs keys, and the dashboard a login"`
}

// DefaultProduction has no namespaces and no demo. It opens all ports on loopback, at the addresses
// that a fleet and the other commands use.
func DefaultProduction() Production {
	c := Production{Config: defaults(nil), Draining: edge.Default().Draining, Dashboard: settings.Default()}
	c.Admin = "127.0.0.1:4001"
	c.GRPC = usualGRPC
	c.HTTP = "127.0.0.1:5002"
	c.PresenceGRPC = usualPresenceGRPC

	// Clients have no other edge, so a long drain is a long outage. Pushes still get the time that
	// handlers have by default.
	c.Delay, c.Deadline = 0, 5*time.Second
	return c
}

func (c *Production) plan() *plan {
	p := c.Config.plan()
	p.production = true
	p.edge.ID = p.id("edge")
	p.edge.Development = false
	p.edge.Draining = c.Draining
	p.edge.Public = c.Public
	p.router.TLS = c.TLS
	p.presence.TLS = c.TLS
	p.presence.Insecure = c.Insecure
	p.presence.Dashboard = c.Dashboard
	if p.router.HistoryMemory == 0 {
		// A router of its own takes half. Here, the sockets need their share of the same memory.
		p.router.HistoryMemory = conf.Size(proc.MemoryLimit() / 4) //nolint:gosec // far below the limit of int64
	}
	return p
}

// Validate reports everything that is wrong with c. No option lets other machines in without a key or a login.
func (c *Production) Validate() error {
	var p conf.Problems
	p.Add(c.plan().validate())
	p.Check(c.TLS.Cert == "" || c.CA != "" || c.Public.Enabled(),
		"tls-cert: protects only the API; set public-tls-cert and public-tls-key for the connections of clients")

	keys := len(c.Router.APIKeys) > 0
	tls := c.TLS.Enabled()

	// An exposed API cannot be open at all, which the loop below reports.
	openOnLoopback := c.HTTP != "" && !exposed(c.HTTP) && !tls
	if openOnLoopback && c.Omits("api-keys") {
		p.Add(apikey.Omission("http", c.HTTP))
	}

	for _, a := range c.apiPorts() {
		if !exposed(a.address) {
			continue
		}
		certificates := tls && a.option != "http" // callers over HTTP have none
		p.Check(keys || certificates,
			"%s: %s: other machines could call it without a key; add api-keys, which skein keys api makes, or use a loopback address", a.option, a.address)
		p.Check(tls || c.Insecure,
			"%s: %s: other machines would call it without TLS; set tls-cert, tls-key and tls-ca, or set insecure if you trust the network", a.option, a.address)
	}
	return p.Err()
}

// Warnings adds to those of the services.
func (c *Production) Warnings() []conf.Warning { return c.plan().unsigned() }

// unsigned warns of HTTP handlers on this machine that have no secret. Routers trust loopback, but
// on a single server, the proxy usually publishes all routes of the application.
func (p *plan) unsigned() []conf.Warning {
	targets := []string{p.ConnectHandler, p.EventsHandler}
	for _, n := range p.Effective() {
		targets = append(targets, n.Handler)
	}

	local := slices.ContainsFunc(targets, func(target string) bool {
		u, err := url.Parse(target)
		if err != nil {
			return false
		}
		isHTTP := u.Scheme == "http" || u.Scheme == "https"
		return isHTTP && hostcheck.Loopback(net.JoinHostPort(u.Hostname(), ""))
	})

	hasSecret := len(p.router.HandlerSecret) > 0 || p.router.HandlerSecretFile != ""
	if !p.production || !local || hasSecret {
		return nil
	}
	return []conf.Warning{{
		Option: "handler-secret", Text: "it is empty, so anybody can call your handlers if a proxy publishes their routes",
		Fix: "Set it, and verify the signatures in the backend.",
	}}
}

// exposed reports whether other machines can reach a valid address.
func exposed(address string) bool {
	_, _, err := cluster.SplitHostPort(address)
	return err == nil && !hostcheck.Loopback(address)
}
