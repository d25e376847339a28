package serf

import (
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/hostcheck"
)

// Settings contains the options of a program that gossips.
type Settings struct {
	Gossip            string        `conf:"gossip" usage:"address that gossip listens on, TCP and UDP, host:port"`
	Advertise         string        `conf:"gossip-advertise" usage:"address at which other members reach the gossip of this one, host:port (default: the listen address; if that is 0.0.0.0 or ::, the address that leads to the seeds, or else a private one)"`
	Join              seeds.List    `conf:"join" usage:"gossip addresses of some members, resolved again periodically: host:port,... or file:PATH, dns:NAME[:PORT], dns:_SERVICE._tcp.NAME, kubernetes:[NAMESPACE/]SELECTOR[:PORT] or exec:COMMAND ARGS"`
	DiscoveryInterval time.Duration `conf:"discovery-interval" usage:"time between two queries of the files, DNS names, Kubernetes selectors and commands in join"`
	Cluster           string        `conf:"cluster" usage:"name of the fleet; gossip and calls of processes with other names are rejected. Give each fleet its own name, also on its edges"`
	Insecure          bool          `conf:"insecure" usage:"allow gRPC, the HTTP API and the dashboard without TLS on addresses other than loopback. Callers must still authenticate, as fleet-auth and api-keys say"`

	Auth gossipkey.Auth `conf:"fleet-auth" usage:"whether other services need the gossip key, which a fleet without TLS must state if it has insecure or api-keys: required rejects processes without it; optional accepts them, while a running fleet changes to required; none also gossips without it"`

	gossipkey.Options
	failure.Option
}

// DefaultPort is the gossip port of routers. Strategies without a port use it. This
// applies to presence instances, too, because they join routers.
const DefaultPort = 7946

// DefaultSettings returns settings for one machine. Gossip listens on port, which differs
// by service.
func DefaultSettings(port int) Settings {
	return Settings{
		Gossip: fmt.Sprintf("127.0.0.1:%d", port), DiscoveryInterval: seeds.DefaultInterval, Cluster: "skein",
		Option: failure.Option{FailureTimeout: failure.Default},
	}
}

// Validate returns all errors in s.
func (s Settings) Validate() error {
	var p conf.Problems
	_, _, err := cluster.SplitHostPort(s.Gossip)
	p.Check(err == nil, "gossip: %w", err)
	if s.Advertise != "" {
		_, _, err := cluster.SplitHostPort(s.Advertise)
		p.Check(err == nil, "gossip-advertise: %w", err)
	}

	p.Add(s.Join.Validate("join", s.DiscoveryInterval), failure.Check(s.Option))
	p.Check(s.Cluster != "" && len(s.Cluster) <= memberlist.LabelMaxSize,
		"cluster: the name must have 1 to %d bytes", memberlist.LabelMaxSize)

	p.Add(s.Options.Validate(), s.Auth.Validate())
	switch {
	case s.Given() || s.Auth == gossipkey.None:
	case s.Auth != "":
		p.Add(fmt.Errorf("fleet-auth: %s needs a gossip key; %s", s.Auth, needsKey))
	case !hostcheck.Loopback(s.Gossip):
		p.Add(fmt.Errorf("gossip: %s: not a loopback address, so anybody could join the fleet; %s", s.Gossip, needsKey))
	}
	return p.Err()
}

const needsKey = "set gossip-keys or gossip-key-file (create a key with skein keys gossip). " +
	"A fleet that runs without a key gets one in three rolling restarts, with fleet-auth none, optional and required"
