package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/internal/advertise"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/cluster/serf"
)

// lookupTime is the time for finding the seeds before the first gossip.
const lookupTime = 2 * time.Second

// chooseAddresses fills in the advertised addresses of the ports that listen on all interfaces, if this
// machine has several addresses. listen is the address of the gRPC port.
func chooseAddresses(ctx context.Context, c *Config, listen net.Addr, log *slog.Logger) error {
	grpcPort, grpc := wildcardPort(listen.String(), c.GRPCAdvertise)
	gossipPort, gossip := wildcardPort(c.Gossip, c.Advertise)
	if !grpc && !gossip {
		return nil
	}
	machine, err := advertise.Read()
	if err != nil || !machine.Several {
		return err
	}
	peers, err := c.peers(ctx)
	if err != nil {
		log.WarnContext(ctx, "choosing the address of this process without some seeds; set grpc-advertise and "+
			"gossip-advertise if it is wrong", "error", err)
	}
	if route := machine.Route(ctx, peers); gossip && route.IsValid() {
		c.Advertise = net.JoinHostPort(route.String(), gossipPort)
	}
	if !grpc {
		return nil
	}
	if host := machine.Service(ctx, peers); host.IsValid() {
		c.GRPCAdvertise = net.JoinHostPort(host.String(), grpcPort)
	}
	return nil
}

// wildcardPort returns the port of an address on all interfaces, unless another address is advertised.
func wildcardPort(listen, advertised string) (port string, ok bool) {
	host, port, err := net.SplitHostPort(listen)
	return port, err == nil && advertised == "" && port != "0" && (host == "" || net.ParseIP(host).IsUnspecified())
}

// peers returns addresses on the network of the fleet: the seeds, and the gossip address of this process.
func (c Config) peers(ctx context.Context) (peers []netip.AddrPort, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	sources, err := c.Join.Sources("join", serf.DefaultPort)
	names := []string{c.Advertise, c.Gossip}
	for _, s := range sources {
		found, failure := s.Addresses(ctx)
		names, err = append(names, found...), errors.Join(err, failure)
	}
	for _, name := range names {
		host, service, invalid := cluster.SplitHostPort(name)
		port, _ := strconv.ParseUint(service, 10, 16)
		if invalid != nil || host == "" {
			continue
		}
		ips, failure := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("seed %s: %w", name, failure))
		}
		for _, ip := range slices.DeleteFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().IsUnspecified() }) {
			peers = append(peers, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
		}
	}
	return peers, err
}
