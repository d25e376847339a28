package dev

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
)

// Config of a fleet in one process.
type Config struct {
	Listen       string `conf:"listen"        usage:"host:port for clients and the demo page; without this option, $PORT sets the port"`
	GRPC         string `conf:"grpc"          usage:"host:port of the gRPC API for backends and skein; empty turns it off"`
	HTTP         string `conf:"http"          usage:"host:port of the same API as JSON over HTTP; empty turns it off"`
	PresenceGRPC string `conf:"presence-grpc" usage:"host:port of the gRPC API of presence, for skein top and rebalance; empty turns it off"`
	Admin        string `conf:"admin"         usage:"host:port of /healthz, /readyz, /metrics and /debug/pprof; empty turns it off"`
	Demo         bool   `conf:"demo"          usage:"serve the demo page at /; turn it off if your backend authorizes topics room:*"`

	edge.Sockets
	namespace.Settings
	telemetry.Config
	conf.Loaded

	// The remaining options of the services, except those that need separate processes.
	Edge     edge.Config     `except:"id agent routers cluster discovery-interval advertise insecure tls-* public-tls-* drain-*"`
	Router   router.Config   `except:"id grpc grpc-advertise http admin gossip* join discovery-interval insecure tls-*"`
	Presence presence.Config `except:"id grpc grpc-advertise admin gossip* join discovery-interval insecure tls-* kubernetes-* dashboard*"`
}

// Default opens only the public port, and logs only warnings and errors.
func Default() Config {
	c := Config{
		Listen: "127.0.0.1:4000", Demo: true, Sockets: edge.Default().Sockets, Settings: namespace.DefaultSettings(), Config: telemetry.Default(),
		Edge: edge.Default(), Router: router.Default(), Presence: presence.Default(),
	}
	c.LogLevel = defaultLogLevel
	c.Namespaces = append([]namespace.Namespace{rooms()}, c.Namespaces...)
	c.Edge.Settings, c.Router.Settings = c.Settings, c.Settings
	return c
}

// rooms returns the namespace of the demo page, whose clients resume after a reconnect.
func rooms() namespace.Namespace {
	n := namespace.Namespace{Topics: "room:*", History: namespace.History{Size: 1000}}
	n.SetDefaults()
	return n
}

// Validate reports everything that is wrong with c. The rules are those of the
// services.
func (c *Config) Validate() error {
	var errs []error
	for _, a := range [][2]string{{"grpc", c.GRPC}, {"http", c.HTTP}, {"presence-grpc", c.PresenceGRPC}} {
		if _, _, err := cluster.SplitHostPort(a[1]); a[1] != "" && err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", a[0], err))
		}
	}
	return errors.Join(append([]error{c.edge().Validate(), c.router().Validate(), c.presence().Validate()}, errs...)...)
}

// edge is the configuration of the edge. It stops without a delay, because there is no
// other edge for its clients.
func (c *Config) edge() edge.Config {
	e := orDefault(c.Edge, edge.Default)
	e.Loaded = c.Loaded
	e.ID, e.Listen, e.Admin, e.Agent = edgeID, c.Listen, c.Admin, ""
	e.Sockets, e.Settings, e.Config, e.Delay, e.Spread = c.Sockets, c.Settings, c.Config, 0, 0
	return e
}

func (c *Config) router() router.Config {
	r := orDefault(c.Router, router.Default)
	r.Settings = c.Settings
	return r
}

func (c *Config) presence() presence.Config {
	p := orDefault(c.Presence, presence.Default)
	p.List = c.Router.List // both replace the same keys when they reload
	return p
}

// orDefault completes a Config that does not come from [Default].
func orDefault[C any](cfg C, defaults func() C) C {
	if reflect.ValueOf(cfg).IsZero() {
		return defaults()
	}
	return cfg
}

// security requires the API keys from backends. The services have no certificates here, so
// they call each other with a further key that never leaves the process.
func (c *Config) security(tel *telemetry.Telemetry) (rpc.Security, error) {
	key, _ := apikey.Make()
	return rpc.Secure(rpc.SecuritySettings{Keys: c.Router.List, OwnKey: key, AcceptOwnKey: true, Insecure: true}, tel)
}
