package server

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// Limits for the interval between two responses of Watch.
const (
	defaultInterval = time.Second
	minInterval     = 100 * time.Millisecond
)

// fleet serves the list of edges to operators.
type fleet struct {
	fleetv1.UnimplementedFleetServiceServer
	*Service
}

// List implements [fleetv1.FleetServiceServer].
func (s fleet) List(context.Context, *fleetv1.ListRequest) (*fleetv1.ListResponse, error) {
	now, _ := s.now()
	return &fleetv1.ListResponse{Fleet: now}, nil
}

// Watch implements [fleetv1.FleetServiceServer].
func (s fleet) Watch(req *fleetv1.WatchRequest, stream grpc.ServerStreamingServer[fleetv1.WatchResponse]) error {
	ctx := stream.Context()
	s.metrics.watchers.Add(ctx, 1)
	defer s.metrics.watchers.Add(context.WithoutCancel(ctx), -1)

	interval := intervalOf(req)
	for {
		now, changed := s.now()
		if err := stream.Send(&fleetv1.WatchResponse{Fleet: now}); err != nil {
			return err
		}

		due := wait.Sleep(ctx, interval)
		if due {
			due = wait.For(ctx, changed)
		}
		if !due {
			return ending(context.Cause(ctx))
		}
	}
}

// now returns the fleet, and a channel that is closed when it changes.
func (s fleet) now() (*fleetv1.Fleet, <-chan struct{}) {
	edges, planner, changed := s.fleetState.snapshot()
	return &fleetv1.Fleet{
		Edges: edges, Connections: balance.Connections(edges), Elected: planner, Instance: s.members.Self().ID,
		Unheard: s.fleetState.unheard(edges),
	}, changed
}

func intervalOf(req *fleetv1.WatchRequest) time.Duration {
	if req.GetIntervalMs() == 0 {
		return defaultInterval
	}
	return max(time.Duration(req.GetIntervalMs())*time.Millisecond, minInterval)
}
