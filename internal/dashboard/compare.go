package dashboard

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// compare compares the options of two groups, in the words of skein rollout.
func (f Fleet) compare(ctx context.Context, request []byte) (choice.Differences, error) {
	var a arguments
	if err := json.Unmarshal(request, &a); err != nil {
		return choice.Differences{}, fmt.Errorf("invalid arguments: %w", err)
	}

	list, err := call(ctx, f.Presence, fleetv1.NewFleetServiceClient, fleetv1.FleetServiceClient.List,
		&fleetv1.ListRequest{})
	if err != nil {
		return choice.Differences{}, err
	}

	differences, err := choice.CompareGroups(ctx, f.compareOptions, list.GetFleet().GetEdges(), a.From, a.To)
	if err != nil {
		return choice.Differences{}, fmt.Errorf("the options are unknown, because %s", reason(err))
	}
	return differences, nil
}

func (f Fleet) compareOptions(
	ctx context.Context, req *fleetv1.CompareOptionsRequest,
) (*fleetv1.CompareOptionsResponse, error) {
	return call(ctx, f.Presence, fleetv1.NewFleetServiceClient, fleetv1.FleetServiceClient.CompareOptions, req)
}
