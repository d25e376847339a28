//go:build e2e

package xds_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	grpcxds "google.golang.org/grpc/xds"
	"google.golang.org/protobuf/encoding/protojson"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/xds"
)

// The listener and the cluster come from another control plane, as with an ingress
// controller. Only the endpoints come from Skein.
const (
	grpcBootstrap = `{
		"node": {"id": "client"},
		"xds_servers": [{"server_uri": %q, "channel_creds": [{"type": "insecure"}]}],
		"authorities": {"ingress": {"xds_servers": [{"server_uri": %q, "channel_creds": [{"type": "insecure"}]}]}}
	}`
	grpcListener = `{"name": "xdstp://ingress/envoy.config.listener.v3.Listener/edges", "api_listener": {"api_listener": {
		"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
		"http_filters": [{"name": "router", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}],
		"route_config": {"virtual_hosts": [{"domains": ["*"], "routes": [
			{"match": {"prefix": "/"}, "route": {"cluster": "xdstp://ingress/envoy.config.cluster.v3.Cluster/edges"}}
		]}]}
	}}}`
	// The round robin of grpc-go ignores the weights of endpoints.
	grpcCluster = `{
		"name": "xdstp://ingress/envoy.config.cluster.v3.Cluster/edges", "type": "EDS", "lb_policy": "RING_HASH",
		"eds_cluster_config": {"service_name": "skein-edges", "eds_config": {"ads": {}}}
	}`
)

// The xDS client of grpc-go is an independent implementation that validates each resource.
func TestClientOfGRPCFollowsWeights(t *testing.T) {
	t.Parallel()
	var edges []*fleetv1.Edge
	for _, weight := range []uint32{250, 25, 0} {
		address := serve(t, func(s grpc.ServiceRegistrar) { healthv1.RegisterHealthServer(s, health.NewServer()) })
		edges = append(edges, &fleetv1.Edge{Address: address, Weight: weight, State: fleetv1.EdgeState_EDGE_STATE_READY})
	}
	skein := xds.New(slog.New(slog.DiscardHandler))
	go skein.Run(t.Context(), func() []*fleetv1.Edge { return edges })

	resolver, err := grpcxds.NewXDSResolverWithConfigForTesting(fmt.Appendf(nil, grpcBootstrap, serve(t, skein.Register), serveIngress(t)))
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("xds://ingress/edges", grpc.WithResolvers(resolver), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	calls := map[string]int{}
	for range 500 {
		var edge peer.Peer
		if _, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{}, grpc.WaitForReady(true), grpc.Peer(&edge)); err != nil {
			t.Fatal(err)
		}
		calls[edge.Addr.String()]++
	}
	high, low, draining := calls[edges[0].GetAddress()], calls[edges[1].GetAddress()], calls[edges[2].GetAddress()]
	if high < 3*low || low == 0 || draining > 0 {
		t.Errorf("edges with the weights 250, 25 and 0 received %d, %d and %d calls", high, low, draining)
	}
}

// serveIngress starts a control plane with the listener and the cluster, and returns its address.
func serveIngress(t *testing.T) string {
	t.Helper()
	listener, cluster := &listenerv3.Listener{}, &clusterv3.Cluster{}
	for text, into := range map[string]types.Resource{grpcListener: listener, grpcCluster: cluster} {
		if err := protojson.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	snapshot, err := cache.NewSnapshot("1", map[resource.Type][]types.Resource{resource.ListenerType: {listener}, resource.ClusterType: {cluster}})
	if err != nil {
		t.Fatal(err)
	}
	snapshots := cache.NewSnapshotCache(false, cache.IDHash{}, nil)
	if err := snapshots.SetSnapshot(t.Context(), "client", snapshot); err != nil {
		t.Fatal(err)
	}
	return serve(t, func(s grpc.ServiceRegistrar) {
		discoveryv3.RegisterAggregatedDiscoveryServiceServer(s, server.NewServer(t.Context(), snapshots, nil))
	})
}

// serve starts a gRPC server, and returns its address.
func serve(t *testing.T, register func(grpc.ServiceRegistrar)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	register(s)
	go s.Serve(listener)
	t.Cleanup(s.Stop)
	return listener.Addr().String()
}
