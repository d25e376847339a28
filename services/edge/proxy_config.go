package edge

import (
	"fmt"
	"net/netip"
)

// ProxyProtocol configures the PROXY protocol, with which load balancers send the
// addresses of clients.
type ProxyProtocol struct {
	Proxied bool     `conf:"proxy-protocol" usage:"require a PROXY protocol header (version 1 or 2) on every client connection and take the client address from it; enable it if your load balancer sends the header (HAProxy: send-proxy-v2, nginx: proxy_protocol on)"`
	From    []string `conf:"proxy-protocol-from" usage:"networks of your load balancers, such as 10.0.0.0/24; with proxy-protocol, connections from all other networks are rejected"`
}

func (p ProxyProtocol) validate(check func(ok bool, format string, args ...any)) {
	check(!p.Proxied || len(p.From) > 0, "proxy-protocol-from: proxy-protocol requires at least one network")
	for _, network := range p.From {
		_, err := parseNetwork(network)
		check(err == nil, "proxy-protocol-from: %q is neither a network such as 10.0.0.0/24 nor an address", network)
	}
}

// balancers returns the networks of the load balancers, or none if the PROXY protocol is
// off. p must be valid.
func (p ProxyProtocol) balancers() ([]netip.Prefix, error) {
	if !p.Proxied {
		return nil, nil
	}

	networks := make([]netip.Prefix, 0, len(p.From))
	for _, text := range p.From {
		network, err := parseNetwork(text)
		if err != nil {
			return nil, fmt.Errorf("proxy-protocol-from: %w", err)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// parseNetwork parses a network or a single address.
func parseNetwork(text string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		addr = addr.Unmap().WithZone("")
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}

	network, err := netip.ParsePrefix(text)
	if err == nil && network.Addr().Is4In6() {
		return network, fmt.Errorf("%s: use the IPv4 notation of the network", text) // otherwise it would contain no IPv4 address
	}
	return network.Masked(), err
}
