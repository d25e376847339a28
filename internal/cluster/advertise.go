package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

//nolint:gochecknoglobals // constants
var (
	// bridge matches the interfaces that engines for containers and virtual machines create. No other machine reaches
	// the address there. A probe cannot show that, because they translate the source of its packets.
	bridge = regexp.MustCompile(
		`^(docker|podman|nerdctl|balena|cni|(vir|lx[cd]|incus|mp|mpqemu)br|nomad$|br-[0-9a-f]{12}$)`)
	// shared is the range that providers and VPNs use like a private one.
	shared = netip.MustParsePrefix("100.64.0.0/10")
	// anywhere stands for the default routes. No packet is sent to these addresses.
	anywhere = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:9"), netip.MustParseAddrPort("[2001:db8::1]:9")}
)

// Machine is the network of this machine. Tests replace its functions.
type Machine struct {
	own     []netip.Prefix // the addresses that other machines might reach, in the order of their interfaces
	bridges []netip.Addr   // the private ones among them that are on a bridge

	source func(ctx context.Context, to netip.AddrPort) netip.Addr
	probe  func(ctx context.Context, from netip.Addr, peer netip.AddrPort) response
}

// ReadMachine returns the network of this machine.
func ReadMachine() (Machine, error) {
	m := Machine{source: source, probe: probe}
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
			if network, err := netip.ParsePrefix(a.String()); err == nil {
				m = m.with(i.Name, network)
			}
		}
	}
	return m, nil
}

// with returns the machine with a further address.
func (m Machine) with(device string, network netip.Prefix) Machine {
	if !network.Addr().IsGlobalUnicast() {
		return m
	}

	m.own = append(m.own, network)
	if network.Addr().IsPrivate() && bridge.MatchString(device) {
		m.bridges = append(m.bridges, network.Addr())
	}
	return m
}

// NeedsSeeds reports whether the seeds affect the advertised address: the machine has several, or no private one.
func (m Machine) NeedsSeeds() bool { return len(m.own) > 1 || !m.private().IsValid() }

// first returns the first address that matches and is not on a bridge, or an invalid one.
func (m Machine) first(matches func(netip.Addr) bool) netip.Addr {
	for _, network := range m.own {
		if a := network.Addr(); matches(a) && !slices.Contains(m.bridges, a) {
			return a
		}
	}
	return netip.Addr{}
}

func (m Machine) private() netip.Addr { return m.first(netip.Addr.IsPrivate) }

func internal(a netip.Addr) bool { return a.IsPrivate() || shared.Contains(a) }

// has reports whether an address leads to this machine.
func (m Machine) has(a netip.Addr) bool {
	return a.IsLoopback() || slices.ContainsFunc(m.own, func(own netip.Prefix) bool { return own.Addr() == a })
}

// IsOwnAddress reports whether the host of an address is an IP address of this machine.
func IsOwnAddress(address string) (bool, error) {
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

// route returns the address from which this machine reaches its seeds. The result is invalid if they do not
// show one: they are on several networks, or on a public one while the machine also has a private one.
// If they have both IP versions, as a name can, only that of the first private address counts.
func (m Machine) route(ctx context.Context, seeds []netip.AddrPort) netip.Addr {
	private := m.private()
	var routes []netip.Addr
	for _, seed := range seeds {
		from := m.source(ctx, seed)
		inLocalContainer := private.IsValid() && slices.Contains(m.bridges, from)
		if from.IsGlobalUnicast() && !inLocalContainer && !slices.Contains(routes, from) {
			routes = append(routes, from)
		}
	}

	preferred := func(a netip.Addr) bool { return a.Is6() == private.Is6() }
	if slices.ContainsFunc(routes, preferred) {
		routes = slices.DeleteFunc(routes, func(a netip.Addr) bool { return !preferred(a) })
	}

	if len(routes) != 1 {
		return netip.Addr{}
	}
	if private.IsValid() && !internal(routes[0]) {
		return netip.Addr{}
	}
	return routes[0]
}

// defaultRoute returns the address from which this machine reaches the rest of the world, or an invalid one.
func (m Machine) defaultRoute(ctx context.Context) netip.Addr {
	for _, to := range anywhere {
		if from := m.source(ctx, to); from.IsGlobalUnicast() {
			return from
		}
	}
	return netip.Addr{}
}

// Gossip returns the address for gossip. It is invalid only if the machine has no address except loopback, and
// no seed is there. complete is false if some seeds are unknown. Gossip cannot change its address later.
func (m Machine) Gossip(ctx context.Context, seeds []netip.AddrPort, complete bool) netip.Addr {
	// The candidates are in the order of preference, and the first valid one wins.
	byDefaultRoute := m.defaultRoute(ctx)
	candidates := []netip.Addr{m.route(ctx, seeds)}

	// No seed is known yet, and a default route that ends at the host of a virtual machine reaches no other member.
	if !complete && len(seeds) == 0 && m.endsAtHost(byDefaultRoute) {
		candidates = append(candidates, m.first(func(a netip.Addr) bool { return internal(a) && !m.endsAtHost(a) }))
	}
	if internal(byDefaultRoute) {
		candidates = append(candidates, byDefaultRoute)
	}

	candidates = append(candidates, m.private())
	if len(m.bridges) == 0 { // with a bridge, the default route comes first, as in [Machine.Service]
		candidates = append(candidates, m.first(internal))
	}
	candidates = append(candidates, byDefaultRoute, m.first(netip.Addr.IsValid))
	candidates = append(candidates, m.bridges...)

	for _, seed := range seeds {
		if seed.Addr().IsLoopback() {
			candidates = append(candidates, seed.Addr())
		}
	}
	return cmp.Or(candidates...)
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
