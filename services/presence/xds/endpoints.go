package xds

import (
	"maps"
	"net/netip"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// assignment returns the endpoints of all edges that have started, and the ids of the
// edges without an IP address: Envoy would reject the whole list because of one of them.
func assignment(edges []*fleetv1.Edge) (a *endpointv3.ClusterLoadAssignment, unusable []string) {
	latest := map[netip.AddrPort]*fleetv1.Edge{}
	for _, e := range edges {
		address, err := netip.ParseAddrPort(e.GetAddress())
		if err != nil || address.Addr().IsUnspecified() {
			unusable = append(unusable, e.GetId())
			continue
		}

		// After a crash, the next process can have the same address and another id.
		if latest[address].GetIncarnation() <= e.GetIncarnation() {
			latest[address] = e
		}
	}

	// The clients of gRPC require a locality with a weight.
	all := &endpointv3.LocalityLbEndpoints{Locality: &corev3.Locality{}, LoadBalancingWeight: wrapperspb.UInt32(1)}
	for _, address := range slices.SortedFunc(maps.Keys(latest), netip.AddrPort.Compare) {
		if e := latest[address]; e.GetState() != fleetv1.EdgeState_EDGE_STATE_STARTING {
			all.LbEndpoints = append(all.LbEndpoints, endpoint(address, e))
		}
	}
	return &endpointv3.ClusterLoadAssignment{ClusterName: Cluster, Endpoints: []*endpointv3.LocalityLbEndpoints{all}}, unusable
}

// endpoint returns what HAProxy would read from the agent port of e: a weight, or that e
// accepts no new clients.
func endpoint(address netip.AddrPort, e *fleetv1.Edge) *endpointv3.LbEndpoint {
	health := corev3.HealthStatus_HEALTHY
	if e.GetWeight() == 0 || e.GetFull() {
		health = corev3.HealthStatus_DRAINING
	}
	return &endpointv3.LbEndpoint{
		HealthStatus:        health,
		LoadBalancingWeight: wrapperspb.UInt32(max(e.GetWeight(), 1)), // Envoy rejects 0
		HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: &corev3.Address{
			Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
				Address:       address.Addr().Unmap().String(),
				PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(address.Port())},
			}},
		}}},
	}
}
