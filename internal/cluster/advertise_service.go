package cluster

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// probeTime is the time in which a peer must accept or refuse a connection.
	probeTime = time.Second
	// probeAttempts begin within that time, because the kernel resends a lost packet only after it.
	probeAttempts = 3
)

// userNAT is the address that VirtualBox and QEMU give to every guest.
var userNAT = netip.MustParseAddr("10.0.2.15") //nolint:gochecknoglobals // a constant

// Others is what a process knows about the rest of its fleet.
type Others struct {
	Seeds   []netip.AddrPort
	Members []netip.AddrPort // the addresses of their services
	Reached []netip.Addr     // addresses of this machine to which another one has connected
	Port    uint16           // of the service of this process
}

// Service returns the address for a service, or an invalid one if there is none. There are two candidates: private is
// the first private address, and route is the address from which this machine reaches its seeds. private wins, unless
// the other machines reach only route. If the candidates differ, the result is a guess until another machine runs.
func (m Machine) Service(ctx context.Context, f Others) (host netip.Addr, certain bool) {
	route, private := m.route(ctx, f.Seeds), m.private()
	if v4 := m.first(func(a netip.Addr) bool { return a.IsPrivate() && a.Is4() }); route.Is4() && v4.IsValid() {
		private = v4
	}

	switch {
	case !route.IsValid() && !private.IsValid() && len(m.bridges) > 0:
		return cmp.Or(m.defaultRoute(ctx), m.bridges[0]), true
	case !route.IsValid():
		return private, true
	case !private.IsValid(), route == private:
		return route, true
	}

	proven := m.probeOthers(ctx, f, private, route)
	if proven.IsValid() {
		return proven, true
	}
	if slices.Contains(f.Reached, route) || m.endsAtHost(private) {
		return route, false
	}
	return private, false
}

// endsAtHost reports whether an address looks as if it only connects a virtual machine with its host. Firecracker
// and Fly.io give each machine a network with a handful of addresses.
func (m Machine) endsAtHost(private netip.Addr) bool {
	return private == userNAT || slices.ContainsFunc(m.own, func(own netip.Prefix) bool {
		return own.Addr() == private && private.Is4() && own.Bits() >= 29 && !own.IsSingleIP()
	})
}

// probeOthers returns private if another machine reaches that address, and route if other machines run but none of
// them reaches private. The result is invalid if no other machine runs.
func (m Machine) probeOthers(ctx context.Context, f Others, private, route netip.Addr) netip.Addr {
	if slices.Contains(f.Reached, private) {
		return private
	}

	remote := func(peers []netip.AddrPort, keep func(from netip.Addr) bool) []netip.AddrPort {
		return slices.DeleteFunc(slices.Clone(peers), func(p netip.AddrPort) bool {
			return m.has(p.Addr()) || !keep(m.source(ctx, p))
		})
	}
	onRoute := remote(slices.Concat(f.Seeds, f.Members), func(from netip.Addr) bool { return from == route })
	onPrivate := remote(f.Members, func(from netip.Addr) bool { return from == private })

	// A gateway can refuse in the name of a member, so only an accepted connection shows that the network is shared.
	sharesPrivate := m.responds(ctx, private, onPrivate, accepted)
	if sharesPrivate {
		return private
	}
	othersRun := m.responds(ctx, route, onRoute, refused)
	if !othersRun { // silence at the private address would then mean nothing
		return netip.Addr{}
	}

	if route.Is4() == private.Is4() {
		// A peer can only respond to a probe from the private address if it has a route back to that address.
		reachesPrivate := m.responds(ctx, private, onRoute, refused)
		if reachesPrivate {
			return private
		}
		return route
	}

	// No packet goes from one IP version to the other, so only the address of a member on another machine can tell.
	privateIsTaken := slices.Contains(f.Members, netip.AddrPortFrom(private, f.Port))
	if privateIsTaken || slices.ContainsFunc(f.Members, func(p netip.AddrPort) bool { return !m.has(p.Addr()) }) {
		return route
	}
	return netip.Addr{}
}

// response is the result of an attempt to connect.
type response int

const (
	silent response = iota
	refused
	accepted
)

// responds connects to the peers from the address from, and reports whether any result is least or better. With
// refused, it is enough that a peer's machine responds at all.
func (m Machine) responds(ctx context.Context, from netip.Addr, peers []netip.AddrPort, least response) bool {
	var probes sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()

	var found atomic.Bool
	for _, peer := range peers {
		for attempt := range probeAttempts {
			delay := time.Duration(attempt) * probeTime / probeAttempts
			probes.Go(func() {
				if !wait.Sleep(ctx, delay) {
					return
				}

				result := m.probe(ctx, from, peer)
				if result >= least {
					found.Store(true)
					cancel()
				}
			})
		}
	}

	probes.Wait()
	return found.Load()
}

func probe(ctx context.Context, from netip.Addr, peer netip.AddrPort) response {
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPortFrom(from, 0), peer)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return refused
	case err != nil:
		return silent
	}
	_ = conn.Close() // nothing was sent
	return accepted
}
