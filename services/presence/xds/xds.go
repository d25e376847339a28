// Package xds sends the edges and their weights to Envoy, with the endpoint discovery
// service of the xDS protocol. Every instance serves it, because every edge reports its
// weight to every instance.
//
// Envoy keeps the last endpoints while no instance responds. Therefore an instance sends
// nothing until it knows all edges, and it never sends an empty list.
package xds

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/stream/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Cluster is the name of the cluster that contains all edges.
const Cluster = "skein-edges"

// Interval is the minimum time between two updates.
const Interval = time.Second

// learning is the time from the first report until all edges have reported. Edges report
// every second, and connect to a new instance at about the same time.
const learning = 3 * time.Second

// Server implements the discovery services. All methods may be called concurrently. Run
// must be called only once.
type Server struct {
	endpointservicev3.UnimplementedEndpointDiscoveryServiceServer
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer

	// Static after construction.
	log   *slog.Logger
	cache *cache.LinearCache

	streams  atomic.Int64 // open ones
	upToDate atomic.Int64 // those whose client has accepted the last response
}

// New returns a server without endpoints.
func New(log *slog.Logger) *Server {
	return &Server{log: log, cache: cache.NewLinearCache(resource.EndpointType)}
}

// Register adds the discovery services to server.
func (s *Server) Register(server grpc.ServiceRegistrar) {
	endpointservicev3.RegisterEndpointDiscoveryServiceServer(server, s)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, s)
}

// Polled reports whether a load balancer has accepted the current weights of this instance.
func (s *Server) Polled() bool { return s.upToDate.Load() > 0 }

// Run updates the endpoints until ctx ends. edges returns the last reports.
func (s *Server) Run(ctx context.Context, edges func() []*fleetv1.Edge) error {
	var (
		emptyAt = time.Now() // when there was no edge
		last    *endpointv3.ClusterLoadAssignment
		skipped string
	)

	for now := range wait.Ticks(ctx, Interval) {
		next, unusable := assignment(edges())
		if list := strings.Join(unusable, " "); list != skipped && s.streams.Load() > 0 {
			skipped = list
			if list != "" {
				s.log.WarnContext(ctx, "edges without an IP address for load balancers", "edges", list, "remedy", "set advertise of these edges to IP:port")
			}
		}

		if len(next.GetEndpoints()[0].GetLbEndpoints()) == 0 {
			emptyAt = now
			continue
		}
		if now.Sub(emptyAt) < learning || proto.Equal(last, next) {
			continue
		}

		if err := s.cache.UpdateResource(Cluster, next); err != nil {
			return err
		}
		last = next
	}
	return nil
}

// StreamEndpoints implements [endpointservicev3.EndpointDiscoveryServiceServer].
func (s *Server) StreamEndpoints(stream endpointservicev3.EndpointDiscoveryService_StreamEndpointsServer) error {
	return s.serve(stream, resource.EndpointType)
}

// StreamAggregatedResources implements [discoveryv3.AggregatedDiscoveryServiceServer].
// Endpoints are its only resources.
func (s *Server) StreamAggregatedResources(stream discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesServer) error {
	return s.serve(stream, resource.AnyType)
}

// serve sends the endpoints until the context of the stream ends. The library ends streams
// only with the context of their server, so each stream has its own server.
func (s *Server) serve(stream stream.Stream, typeURL string) error {
	s.streams.Add(1)
	defer s.streams.Add(-1)

	c := &client{Stream: stream, log: s.log, upToDate: &s.upToDate}
	defer c.expect("")

	ctx := stream.Context()
	if err := sotw.NewServer(ctx, s.cache, nil).StreamHandler(c, typeURL); err != nil {
		return err
	}
	return ctx.Err()
}
