package serf

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
	gossip "github.com/hashicorp/serf/serf"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/gossipkey"
)

// Timeouts of gossip. By default, the failure of a member is detected within about two seconds. The
// member is forgotten after minutes, because its name is never used again.
const (
	broadcastTimeout = time.Second
	leaveTimeout     = 2*broadcastTimeout + leaveDelay + time.Second
	leaveDelay       = 200 * time.Millisecond
	forgetAfter      = 5 * time.Minute
)

// eventBuffer must be larger than the buffer of serf, which has 1,024 events. After the
// shutdown, serf may still send all of them, and no goroutine receives them.
const eventBuffer = 2048

// agentConfig returns the configuration of serf. self is the current state of this
// member.
func agentConfig(c Config, self cluster.Member, events chan<- gossip.Event) (*gossip.Config, error) {
	list, err := listConfig(c)
	if err != nil {
		return nil, err
	}

	logger := newLogger(c.Log, c.Refusals)
	list.Logger = logger

	config := gossip.DefaultConfig()
	config.NodeName = nodeName(self)
	config.Tags = c.tagsOf(self)
	config.EventCh = events
	config.MemberlistConfig = list
	config.Logger = logger
	config.LogOutput = nil

	config.BroadcastTimeout = broadcastTimeout
	config.LeavePropagateDelay = leaveDelay
	config.ReapInterval = 15 * time.Second
	config.ReconnectInterval = time.Second
	config.ReconnectTimeout = forgetAfter
	config.TombstoneTimeout = forgetAfter
	config.RecentIntentTimeout = forgetAfter

	config.EnableNameConflictResolution = false // it would shut down one of the two members
	config.DisableCoordinates = true
	return config, nil
}

// listConfig returns the settings of memberlist, which detects failures. With its default
// settings for local networks, this takes 5 to 13 seconds.
func listConfig(c Config) (*memberlist.Config, error) {
	list := memberlist.DefaultLANConfig()
	list.ProbeInterval = 250 * time.Millisecond
	list.ProbeTimeout = 100 * time.Millisecond
	list.SuspicionMult = 3
	list.SuspicionMaxTimeoutMult = 2
	if c.hasRaisedTimeout() { // the wait is the same with and without the confirmations of other members
		list.SuspicionMult = int(failure.New(c.FailureTimeout).Extend(failure.Gossip) / list.ProbeInterval)
		list.SuspicionMaxTimeoutMult = 1
	}

	list.AwarenessMaxMultiplier = 3
	list.GossipInterval = 50 * time.Millisecond
	list.GossipNodes = 4
	list.RetransmitMult = 8 // with the default of 4, a tenth of the changes misses one of nine members for seconds
	list.IndirectChecks = 2
	list.TCPTimeout = 2 * time.Second
	list.PushPullInterval = 5 * time.Second
	list.EnableCompression = false // packets are small, and each would allocate a dictionary
	list.LogOutput = nil
	list.Label = c.Cluster
	list.Transport = c.Transport

	keys, err := c.Read()
	if err != nil {
		return nil, err
	}

	if len(keys) > 0 {
		list.GossipVerifyIncoming = !c.Auth.AcceptsStrangers()
		list.GossipVerifyOutgoing = c.Auth != gossipkey.None
		list.Keyring, err = memberlist.NewKeyring(keys, keys[0])
		if err != nil {
			return nil, fmt.Errorf("gossip-keys: %w", err)
		}
	}

	if c.Transport != nil {
		return list, nil
	}

	list.BindAddr, list.BindPort, err = splitIP(c.Gossip)
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	list.AdvertisePort = list.BindPort
	if c.Advertise != "" {
		list.AdvertiseAddr, list.AdvertisePort, err = splitIP(c.Advertise)
		if err != nil {
			return nil, fmt.Errorf("gossip-advertise: %w", err)
		}
	}
	return list, nil
}

// splitIP splits "host:port" and resolves the host name, because memberlist needs an IP
// address. An empty host means all interfaces.
func splitIP(address string) (string, int, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: %w", address, err)
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: port: %w", address, err)
	}

	if host == "" {
		return "0.0.0.0", int(port), nil
	}
	ip, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: %w", address, err)
	}
	return ip.String(), int(port), nil
}
