package advertise

import (
	"context"
	"net/netip"
	"strings"
	"testing"
)

func TestAddressThatPeersReach(t *testing.T) {
	for _, c := range []struct {
		name, private, bridge string
		networks              string // of the machine; the first has the default route
		peers                 string
		reachPrivate          bool
		service, route        string
	}{
		{"one network", "10.0.0.1", "", "10.0.0.1/24", "10.0.0.2", true, "10.0.0.1", "10.0.0.1"},
		{"a bridge", "", "172.17.0.1", "100.75.0.1/24", "100.75.0.2", false, "100.75.0.1", "100.75.0.1"},
		{"a bridge without seeds", "", "172.17.0.1", "203.0.113.1/24", "", false, "203.0.113.1", "203.0.113.1"},
		{"only a bridge", "", "172.17.0.1", "", "", false, "172.17.0.1", ""},
		{"a seed on a bridge", "10.0.0.1", "172.17.0.1", "10.0.0.1/24 172.17.0.1/16", "172.17.0.2", false, "10.0.0.1", ""},
		{"only a public network", "", "", "203.0.113.1/24", "203.0.113.2", false, "203.0.113.1", "203.0.113.1"},
		{"the same without seeds", "", "", "203.0.113.1/24", "", false, "", ""},
		{"NAT on the first network", "10.0.2.15", "", "10.0.2.15/24 10.9.0.1/24", "10.9.0.2", false, "10.9.0.1", "10.9.0.1"},
		{"it is its only seed", "10.0.2.15", "", "10.0.2.15/24 10.9.0.1/24", "10.9.0.1", true, "10.9.0.1", "10.9.0.1"},
		{"peers reach both networks", "10.0.0.1", "", "10.0.0.1/24 10.9.0.1/24", "10.9.0.2", true, "10.0.0.1", "10.9.0.1"},
		{"seeds on both", "10.0.0.1", "", "10.0.0.1/24 10.9.0.1/24", "10.9.0.2 10.0.0.2", false, "10.0.0.1", ""},
		{"public seeds", "10.0.0.1", "", "203.0.113.1/24 10.0.0.1/24", "198.51.100.7", false, "10.0.0.1", ""},
		{"seeds on loopback", "10.0.0.1", "", "10.0.0.1/24 127.0.0.1/8", "127.0.0.1", false, "10.0.0.1", ""},
		{"seeds with IPv6", "10.0.0.1", "", "10.0.0.1/24 fd00::1/64", "fd00::2", false, "10.0.0.1", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			address := func(text string) netip.Addr { a, _ := netip.ParseAddr(text); return a }
			m := Machine{Private: address(c.private)}
			if c.bridge != "" {
				m.Bridges = []netip.Addr{address(c.bridge)}
			}
			m.responds = func(context.Context, netip.Addr, netip.AddrPort) bool { return c.reachPrivate }
			m.source = func(_ context.Context, to netip.AddrPort) (from netip.Addr) {
				for text := range strings.FieldsSeq(c.networks) {
					if network := netip.MustParsePrefix(text); !from.IsValid() || network.Contains(to.Addr()) {
						from = network.Addr()
					}
				}
				return from
			}
			var peers []netip.AddrPort
			for text := range strings.FieldsSeq(c.peers) {
				peers = append(peers, netip.AddrPortFrom(address(text), 7946))
			}
			if got := m.Service(t.Context(), peers); got != address(c.service) {
				t.Errorf("the service has the address %v, want %q", got, c.service)
			}
			if got := m.Route(t.Context(), peers); got != address(c.route) {
				t.Errorf("the route is %v, want %q", got, c.route)
			}
		})
	}
}

func TestOwnAddresses(t *testing.T) {
	for address, want := range map[string]bool{
		"127.0.0.1:5000": true, "[::ffff:127.0.0.1]:5000": true, "192.0.2.7:5000": false, "localhost:5000": false, "": false,
	} {
		if got, err := IsOwn(address); got != want || err != nil {
			t.Errorf("%q: got %t and %v, want %t", address, got, err, want)
		}
	}
}
