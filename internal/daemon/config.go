package daemon

import (
	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
)

// Config contains the options that routers and presence instances have in common.
type Config struct {
	ID            string `conf:"id" usage:"name of this process, unique in the fleet (default: the host's name, or in Docker Compose a name such as router-2, and a random suffix)"`
	GRPC          string `conf:"grpc" usage:"address that the gRPC services listen on, host:port"`
	GRPCAdvertise string `conf:"grpc-advertise" usage:"address at which other processes reach the gRPC services, host:port (default: the listen address; if that is 0.0.0.0 or ::, the first private address, or the one that leads to the seeds if other machines reach only that one)"`
	Admin         string `conf:"admin" usage:"address of the admin port with health checks, metrics and profiles, host:port"`

	serf.Settings
	tlsfiles.TLS
	apikey.List
	telemetry.Config
	conf.Loaded

	Solo bool // the service is a part of skein dev or skein serve, which have no fleet
}

// Default returns a configuration for one machine, with the given gRPC address, admin
// address and gossip port.
func Default(grpc, admin string, gossip int) Config {
	return Config{GRPC: grpc, Admin: admin, Settings: serf.DefaultSettings(gossip), Config: telemetry.Default()}
}

// Validate returns all errors in c.
func (c Config) Validate() error {
	var p conf.Problems
	if c.ID != "" {
		p.Add(cluster.CheckID(c.ID))
	}

	address := func(name, value string) {
		_, _, err := cluster.SplitHostPort(value)
		p.Check(err == nil, "%s: %w", name, err)
	}
	address("grpc", c.GRPC)
	address("admin", c.Admin)
	if c.GRPCAdvertise != "" {
		err := cluster.CheckAddress(c.GRPCAdvertise)
		p.Check(err == nil, "grpc-advertise: %w", err)
	}

	p.Check(c.Insecure || c.Enabled() || hostcheck.Loopback(c.GRPC),
		"grpc: %s: not a loopback address, and TLS is not configured; "+
			"set tls-cert, tls-key and tls-ca, or set insecure if you trust the network", c.GRPC)
	p.Add(c.omissions(), c.Settings.Validate(), c.TLS.Validate(), c.List.Validate(), c.Config.Validate())
	return p.Err()
}

// omissions returns an error for each kind of call that would be open although nobody has said so. With TLS, every
// caller needs a certificate or an API key. On loopback without API keys, the whole fleet trusts its machine.
func (c Config) omissions() error {
	if c.Solo || c.Enabled() {
		return nil
	}

	var p conf.Problems
	needsAuth := c.Insecure || len(c.APIKeys) > 0
	if needsAuth && c.Auth == "" {
		p.Add(conf.OmissionError{
			Missing: "fleet-auth: the rule is missing, which a fleet without TLS needs if it has insecure or api-keys",
			Closed: "`fleet_auth: required`, and give routers, presence instances and edges the same gossip key. " +
				"A running fleet first needs a rolling restart with `optional`, " +
				"and before that one with `none` if it has no gossip key yet",
			Allows: "every program that reaches the fleet may join it, and read and publish all messages",
			Open:   "`fleet_auth: none`",
		})
	}
	if c.Insecure && c.Omits("api-keys") {
		p.Add(apikey.Omission("grpc", c.GRPC))
	}
	return p.Err()
}

// Warnings reports keys that protect nothing, because the fleet has stopped halfway to fleet-auth required.
func (c Config) Warnings() []conf.Warning {
	hasKeys := c.Given() || len(c.APIKeys) > 0
	if !hasKeys || !c.Auth.AcceptsStrangers() {
		return nil
	}

	next := "required"
	if c.Auth == gossipkey.None {
		next = "optional, and then to required"
	}
	return []conf.Warning{{
		Option: "fleet-auth", Text: "is " + string(c.Auth) + ", so a process without any key can join the fleet",
		Fix: "When all processes have the gossip key, change it to " + next + ", with a rolling restart.",
	}}
}

// security returns the settings that protect gRPC.
func (c Config) security() rpc.SecuritySettings {
	return rpc.SecuritySettings{
		TLS: c.TLS, Keys: c.List, Insecure: c.Insecure, Cluster: c.Cluster, FailureTimeout: c.FailureTimeout,
		Gossip: c.Options, FleetAuth: c.Auth,
	}
}
