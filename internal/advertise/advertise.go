// Package advertise chooses the address that a process gives to its peers if it listens on all
// interfaces. It asks the routing table and the peers, because a machine can have several networks.
package advertise

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"syscall"
	"time"
)

// probeTime is the time in which a peer must accept or refuse a connection.
const probeTime = time.Second

var (
	// bridge matches the interfaces that container engines and libvirt create. Every machine has the same
	// address there. A probe cannot show that, because they translate the source of its packets.
	bridge = regexp.MustCompile(`^(docker|podman|cni|virbr|lx[cd]br|br-[0-9a-f]{12}$)`)
	// shared is the range that providers and VPNs use like a private one.
	shared = netip.MustParsePrefix("100.64.0.0/10") //nolint:gochecknoglobals // a constant
	// anywhere stands for the default route. No packet is sent to it.
	anywhere = netip.MustParseAddrPort("192.0.2.1:9") //nolint:gochecknoglobals // a constant
)

// Machine is the network of this machine. Tests replace its functions.
type Machine struct {
	// Private is the first private address that is not on a bridge, and Bridges are those that are.
	Private netip.Addr
	Bridges []netip.Addr
	// Several reports whether there is more than one address to choose from, or no private one.
	Several bool

	source   func(ctx context.Context, to netip.AddrPort) netip.Addr
	responds func(ctx context.Context, from netip.Addr, peer netip.AddrPort) bool
}

// Read returns the network of this machine.
func Read() (Machine, error) {
	m, count := Machine{source: source, responds: responds}, 0
	interfaces, err := net.Interfaces()
	if err != nil {
		return m, fmt.Errorf("list the network interfaces: %w", err)
	}
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil {
			return m, fmt.Errorf("list the addresses of %s: %w", i.Name, err)
		}
		for _, a := range addresses {
			network, err := netip.ParsePrefix(a.String())
			if err != nil || !network.Addr().IsGlobalUnicast() {
				continue
			}
			count++
			switch {
			case !network.Addr().IsPrivate():
			case bridge.MatchString(i.Name):
				m.Bridges = append(m.Bridges, network.Addr())
			case !m.Private.IsValid():
				m.Private = network.Addr()
			}
		}
	}
	m.Several = count > 1 || !m.Private.IsValid()
	return m, nil
}

// IsOwn reports whether the host of an address is an IP address of this machine.
func IsOwn(address string) (bool, error) {
	host, _, _ := net.SplitHostPort(address) // an invalid address has no host
	ip := net.ParseIP(host)
	all, err := net.InterfaceAddrs()
	if err != nil {
		return false, fmt.Errorf("list the addresses of this machine: %w", err)
	}
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	}), nil
}

// Route returns the address from which this machine reaches its peers. The result is invalid if they do not
// show one: they are on several networks, or on a public one while the machine also has a private one.
func (m Machine) Route(ctx context.Context, peers []netip.AddrPort) (route netip.Addr) {
	for _, peer := range peers {
		from := m.source(ctx, peer)
		internal := from.IsPrivate() || shared.Contains(from)
		switch {
		case !from.IsGlobalUnicast(), m.Private.IsValid() && from.Is4() != m.Private.Is4():
		case m.Private.IsValid() && slices.Contains(m.Bridges, from): // a container of this machine
		case route.IsValid() && from != route, m.Private.IsValid() && !internal:
			return netip.Addr{}
		default:
			route = from
		}
	}
	if !route.IsValid() && !m.Private.IsValid() && len(m.Bridges) > 0 {
		return m.source(ctx, anywhere)
	}
	return route
}

// Service returns the address for a service. That is the private address unless the peers are on another network
// and cannot respond to it, because further processes may reach only the private one. The result is invalid if
// there is no address.
func (m Machine) Service(ctx context.Context, peers []netip.AddrPort) netip.Addr {
	route := m.Route(ctx, peers)
	switch {
	case !route.IsValid() && !m.Private.IsValid() && len(m.Bridges) > 0:
		return m.Bridges[0]
	case !route.IsValid(), route == m.Private, m.Private.IsValid() && m.reachesPrivate(ctx, route, peers):
		return m.Private
	}
	return route
}

// reachesPrivate reports whether a peer on another machine responds to the private address.
func (m Machine) reachesPrivate(ctx context.Context, route netip.Addr, peers []netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	peers = slices.DeleteFunc(slices.Clone(peers), func(p netip.AddrPort) bool {
		return p.Addr() == route || m.source(ctx, p) != route
	})
	results := make(chan bool, len(peers))
	for _, peer := range peers {
		go func() { results <- m.responds(ctx, m.Private, peer) }()
	}
	for range peers {
		if <-results {
			return true
		}
	}
	return false
}

// source returns the address from which the kernel would send to a peer, or an invalid one without a route.
func source(ctx context.Context, to netip.AddrPort) netip.Addr {
	conn, err := new(net.Dialer).DialUDP(ctx, "udp", netip.AddrPort{}, to)
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	local, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	return local.Addr()
}

// responds reports whether the machine of a peer accepts or refuses a connection from an address.
func responds(ctx context.Context, from netip.Addr, peer netip.AddrPort) bool {
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPortFrom(from, 0), peer)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = conn.Close() // nothing was sent
	return true
}
