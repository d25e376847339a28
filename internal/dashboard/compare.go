package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// comparison has the options in which two groups differ. It has no values, because edges report only digests.
type comparison struct {
	Options []string `json:"options,omitempty"`
	Omitted []string `json:"omitted,omitempty"` // a sentence for each part that is not compared
}

// compare compares the options of two groups, with the same call as skein rollout.
func (f Fleet) compare(ctx context.Context, request []byte) (comparison, error) {
	var a arguments
	if err := json.Unmarshal(request, &a); err != nil {
		return comparison{}, fmt.Errorf("invalid arguments: %w", err)
	}

	list, err := call(ctx, f.Presence, fleetv1.NewFleetServiceClient, fleetv1.FleetServiceClient.List,
		&fleetv1.ListRequest{})
	if err != nil {
		return comparison{}, err
	}

	edges := list.GetFleet().GetEdges()
	resp, err := call(ctx, f.Presence, fleetv1.NewFleetServiceClient, fleetv1.FleetServiceClient.CompareOptions,
		&fleetv1.CompareOptionsRequest{From: lasting(edges, a.From), To: lasting(edges, a.To)})
	if err != nil {
		return comparison{}, err
	}
	return comparisonOf(resp, edges, a.From, a.To)
}

// comparisonOf fails if the options of a whole group are unknown, because the response then lists no true difference.
func comparisonOf(resp *fleetv1.CompareOptionsResponse, edges []*fleetv1.Edge, groups ...string) (comparison, error) {
	answers := func(id string) bool { return !slices.Contains(resp.GetUnanswered(), id) }
	for _, group := range groups {
		ids := lasting(edges, group)
		switch {
		case len(ids) == 0:
			return comparison{}, fmt.Errorf("the options are unknown, because group %.100s has no edge that serves", group)
		case !slices.ContainsFunc(ids, answers):
			return comparison{}, fmt.Errorf("the options are unknown, because no router reaches %s", strings.Join(ids, ", "))
		}
	}

	c := comparison{Options: resp.GetOptions()}
	if silent := resp.GetUnanswered(); len(silent) > 0 {
		c.Omitted = append(c.Omitted, "That leaves out "+strings.Join(silent, ", ")+", which no router reaches.")
	}
	return c, nil
}

// lasting returns the ids of the edges of a group that do not drain.
func lasting(edges []*fleetv1.Edge, group string) (ids []string) {
	for _, e := range edges {
		if choice.Includes(group, e.GetGroup()) && e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING {
			ids = append(ids, e.GetId())
		}
	}
	return ids
}
