package server

import (
	"errors"
	"log/slog"
	"reflect"
	"slices"

	"github.com/skein-mesh/skein/cmd/skein/internal/outbox"
	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
)

// Config has the options of skein dev. [Production] adds those of skein serve.
type Config struct {
	Listen       string `conf:"listen"        usage:"host:port for clients and the demo page; without this option, $PORT sets the port"`
	GRPC         string `conf:"grpc"          usage:"host:port of the gRPC API for backends and skein; empty turns it off"`
	HTTP         string `conf:"http"          usage:"host:port of the API for backends as JSON over HTTP; empty turns it off"`
	PresenceGRPC string `conf:"presence-grpc" usage:"host:port of the gRPC API for online users, skein doctor and skein top; empty turns it off"`
	Admin        string `conf:"admin"         usage:"host:port of /healthz, /readyz, /metrics and /debug/pprof; empty turns it off"`
	Demo         bool   `conf:"demo"          usage:"serve the demo page at /; turn it off if your backend authorizes topics room:*"`
	Output       string `conf:"output"        usage:"json prints the addresses as one line when the process is ready, for tests that use port 0; table is for people" short:"o"`

	edge.Sockets
	namespace.Settings
	outbox.Options
	telemetry.Config
	conf.Loaded

	// The remaining options of the services, except those that need separate processes.
	Edge     edge.Config     `except:"id agent routers cluster discovery-interval advertise insecure gossip* tls-* public-tls-* drain-*"`
	Router   router.Config   `except:"id grpc grpc-advertise http admin gossip* fleet-auth join discovery-interval insecure tls-*"`
	Presence presence.Config `except:"id grpc grpc-advertise admin gossip* fleet-auth join discovery-interval insecure tls-* kubernetes-* dashboard*"`
}

// Values of Config.Output, as for the other commands.
const (
	outputTable = "table"
	outputJSON  = "json"
)

// devHandlerCalls spares skein dev a number that only matters under load.
const devHandlerCalls = 32

// Default opens only the public port. It logs only warnings and errors, so that the banner stays visible.
func Default() Config {
	c := defaults(append([]namespace.Namespace{rooms()}, namespace.Default()...))
	c.Demo = true
	c.Router.HandlerCalls = devHandlerCalls
	c.LogLevel = slog.LevelWarn
	return c
}

// defaults returns what both commands have in common.
func defaults(namespaces []namespace.Namespace) Config {
	c := Config{
		Listen: "127.0.0.1:4000", Output: outputTable, Sockets: edge.Default().Sockets, Settings: namespace.DefaultSettings(), Config: telemetry.Default(),
		Options: outbox.DefaultOptions(), Edge: edge.Default(), Router: router.Default(), Presence: presence.Default(),
	}
	c.Namespaces = namespaces
	c.Edge.Settings, c.Router.Settings = c.Settings, c.Settings
	return c
}

// rooms returns the namespace of the demo page, whose clients resume after a reconnect.
func rooms() namespace.Namespace {
	n := namespace.Namespace{Topics: "room:*", Join: namespace.JoinOpen, Push: namespace.PushRelay}
	n.History.Size = 1000
	n.SetDefaults()
	return n
}

// Validate reports everything that is wrong with c. The rules are those of the
// services.
func (c *Config) Validate() error { return errors.Join(c.plan().validate(), c.omittedKeys()) }

// omittedKeys returns an error if skein dev would open an API to other machines although nobody has said so.
func (c *Config) omittedKeys() error {
	for _, a := range c.apiPorts() {
		if exposed(a.address) && c.Omits("api-keys") {
			return apikey.Omission(a.option, a.address)
		}
	}
	return nil
}

// plan is the configuration of each part of the process, for skein dev or skein serve. Config has the options as the
// user gave them, and edge, router and presence are the complete configurations that are derived from these.
type plan struct {
	Config

	production bool
	edge       edge.Config
	router     router.Config
	presence   presence.Config
}

// plan derives the configuration of each service. The edge stops without a delay, because there is no other edge for
// its clients.
func (c *Config) plan() *plan {
	p := &plan{
		Config: *c,
		edge:   orDefault(c.Edge, edge.Default), router: orDefault(c.Router, router.Default), presence: orDefault(c.Presence, presence.Default),
	}
	p.Options = orDefault(c.Options, outbox.DefaultOptions)

	e := &p.edge
	e.Listen = c.Listen
	e.Admin = c.Admin
	e.Agent = ""
	e.Demo = c.Demo
	e.Development = true
	e.ID = p.id("edge")
	e.Loaded = c.Loaded
	e.Sockets = c.Sockets
	e.Settings = c.Settings
	e.Config = c.Config      // the options of telemetry
	e.Delay, e.Spread = 0, 0 // drain_delay and drain_spread

	p.router.Solo, p.presence.Solo = true, true
	p.router.Settings = c.Settings
	p.presence.List = c.Router.List // both replace the same keys when they reload
	return p
}

// orDefault completes a Config that does not come from [Default].
func orDefault[C any](cfg C, defaults func() C) C {
	if reflect.ValueOf(cfg).IsZero() {
		return defaults()
	}
	return cfg
}

// command is the name of the command of skein. It also names the process in its telemetry.
func (p *plan) command() string {
	if p.production {
		return "serve"
	}
	return "dev"
}

// id returns the id of one of the three services.
func (p *plan) id(service string) string { return p.command() + "-" + service }

// apiPort is an option with the address of an API.
type apiPort struct{ option, address string }

// apiPorts returns the ports for backends and operators that are on.
func (c *Config) apiPorts() []apiPort {
	all := []apiPort{{"grpc", c.GRPC}, {"http", c.HTTP}, {"presence-grpc", c.PresenceGRPC}}
	return slices.DeleteFunc(all, func(a apiPort) bool { return a.address == "" })
}

func (p *plan) validate() error {
	var problems conf.Problems
	problems.Add(p.edge.Validate(), p.router.Validate(), p.presence.Validate(), p.Options.Validate())
	for _, a := range p.apiPorts() {
		_, _, err := cluster.SplitHostPort(a.address)
		problems.Check(err == nil, "%s: %w", a.option, err)
	}
	problems.Check(slices.Contains([]string{"", outputTable, outputJSON}, p.Output), "output: %q is unknown; use table or json", p.Output)
	return problems.Err()
}
