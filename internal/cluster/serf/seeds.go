package serf

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	gossip "github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/internal/cluster/seeds"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/version"
)

const (
	// warnInterval is the time between two warnings that no seed can be reached.
	warnInterval = 10 * time.Second
	// probeTime is the time for which a probe of an earlier process at this address shows that
	// other members will look for this one.
	probeTime = 3 * time.Second
)

// watchSeeds returns the watcher that finds the seeds, or nil if none are configured.
func (c Config) watchSeeds() (*seeds.Watcher, error) {
	sources, err := c.Join.Sources("join", DefaultPort)
	if err != nil {
		return nil, err
	}
	if c.Seeds != nil {
		sources = []seeds.Source{{Name: "seeds", Strategy: c.Seeds}}
	}
	if len(sources) == 0 {
		return nil, nil
	}
	return seeds.Watch(sources, seeds.Options{Interval: c.DiscoveryInterval, Log: c.Log, Meter: c.Meter})
}

// joinSeeds joins the seeds until ctx ends. Each has its own goroutine, so that one that does not
// respond delays no other.
func (s *Serf) joinSeeds(ctx context.Context, agent *gossip.Serf) {
	if s.seeds == nil {
		return
	}

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _ = s.seeds.Run(ctx) }) // it never fails

	all := map[string]*seed{}
	for {
		found := s.seeds.Addresses()
		for address, d := range all {
			if !slices.Contains(found, address) {
				d.stop()
				delete(all, address)
			}
		}

		for _, address := range found {
			if all[address] == nil {
				ctx, stop := context.WithCancel(ctx)
				d := &seed{serf: s, agent: agent, address: address, stop: stop}
				all[address] = d
				running.Go(func() { d.run(ctx) })
			}
		}

		s.mu.Lock()
		s.joining = slices.Collect(maps.Values(all))
		s.mu.Unlock()

		select {
		case <-ctx.Done():
			return
		case <-s.seeds.Changed():
		}
	}
}

// anySeed reports whether the latest contact with a seed matches.
func (s *Serf) anySeed(matches func(contact) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.joining, func(d *seed) bool { return matches(d.latest) })
}

// missSeeds requests new addresses if no seed leads to a member.
func (s *Serf) missSeeds() {
	if s.anySeed(func(c contact) bool { return c.reached || !c.hasResult }) {
		return
	}
	s.seeds.Refresh()

	s.mu.Lock()
	warn := s.warnings.Take(time.Now(), warnInterval, 1)
	s.mu.Unlock()
	if warn {
		s.config.Log.Warn("gossip: no seed can be reached yet", "seeds", s.seeds.Addresses(), "cluster", s.config.Cluster,
			"hint", seedHint(s.seeds.Addresses(), s.anySeed(func(c contact) bool { return c.answered })))
	}
}

// otherPorts are the default ports of the services that do not serve gossip.
var otherPorts = map[string]string{ //nolint:gochecknoglobals // a constant table
	"4000": "clients", "4001": "admin", "5000": "grpc", "5001": "admin", "5002": "http",
	"6000": "grpc", "6001": "admin", "6002": "dashboard",
}

// seedHint names the likely reasons why no seed can be joined. answered is set if one has accepted the connection.
func seedHint(addresses []string, answered bool) string {
	needs := fmt.Sprintf("join needs the port of the option gossip, by default %d", DefaultPort)
	for _, address := range addresses {
		if _, port, _ := net.SplitHostPort(address); otherPorts[port] != "" {
			return fmt.Sprintf("%s; %s is the usual port for %s", needs, port, otherPorts[port])
		}
	}

	if answered {
		return needs + ", and not the gRPC port; at the right port, a seed rejects members with another cluster " +
			"or gossip key, and logs which"
	}
	return "no seed accepts connections: check that one runs, and its host name; " + needs
}

// Stranded reports whether this member knows no other one, although a fleet may be running: it is
// not a seed itself, a seed neither responds nor refuses the connection, or members still probe an
// earlier process at its address.
func (s *Serf) Stranded() bool {
	if len(s.Members()) > 1 {
		return false
	}

	s.mu.Lock()
	probed := time.Since(s.probed) < probeTime
	s.mu.Unlock()
	if probed {
		return true
	}
	if s.seeds == nil {
		return false
	}

	reached := s.anySeed(func(c contact) bool { return c.reached })
	return !reached || s.anySeed(contact.mayHideMembers)
}

func (s *Serf) noteProbe() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probed = time.Now()
}

// firstJoin reports that this member has joined, or ends Run if a member has an incompatible
// version. Only the process that joins checks this, so that it cannot stop a running fleet.
func (s *Serf) firstJoin() {
	members := s.Members()
	for _, m := range members {
		if err := version.Compatible(s.config.Self.Version, m.Version); err != nil {
			s.fail(fmt.Errorf("join %s %s: %w", m.Role, m.ID, err))
			return
		}
	}

	joinedBefore := s.joined.Swap(true)
	if !joinedBefore {
		s.config.Log.Info("gossip: joined", "members", len(members))
		wait.Wake(s.changed)
	}
}

// alive returns the gossip addresses of the living members by their names, including this one.
func alive(agent *gossip.Serf) map[string]string {
	addresses := map[string]string{}
	for _, node := range agent.Members() {
		if node.Status == gossip.StatusAlive {
			addresses[node.Name] = address(node)
		}
	}
	return addresses
}

// address returns the gossip address of a member. (Reading the node list of memberlist
// would be a data race.)
func address(node gossip.Member) string {
	return net.JoinHostPort(node.Addr.String(), strconv.Itoa(int(node.Port)))
}
