package command

import (
	"context"
	"fmt"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Fleet calls one presence instance about edges and their planner.
type Fleet struct {
	fleetv1.RebalanceServiceClient
	fleetv1.FleetServiceClient

	Target string
}

// WithFleet connects to a presence instance, calls use, and closes the connection.
func (c *Client) WithFleet(ctx context.Context, use func(Fleet) error) error {
	return c.With(ctx, c.Presence, func(r Conn) error {
		return use(Fleet{fleetv1.NewRebalanceServiceClient(r), fleetv1.NewFleetServiceClient(r), r.Target()})
	})
}

// PlannerStatus returns the status of the planner.
func (f Fleet) PlannerStatus(ctx context.Context) (*fleetv1.Status, error) {
	resp, err := f.Status(ctx, &fleetv1.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("read the rebalancing status through %s: %w", f.Target, err)
	}
	return resp.GetStatus(), nil
}

// Edges returns the load reports of the edges.
func (f Fleet) Edges(ctx context.Context) ([]*fleetv1.Edge, error) {
	resp, err := f.List(ctx, &fleetv1.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the edges through %s: %w", f.Target, err)
	}
	return resp.GetFleet().GetEdges(), nil
}
