package choice

import (
	"context"
	"fmt"
	"slices"
	"strings"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Differences are the options in which the new group of a rollout differs from the old one.
type Differences struct {
	Keys    []string `json:"-"`
	Summary string   `json:"summary"`           // a sentence that introduces the lines
	Lines   []string `json:"lines,omitempty"`   // for each key, with its values unless they are secret
	Omitted string   `json:"omitted,omitempty"` // a sentence that names the edges whose options are unknown
}

// CompareCall asks presence for the differences between two sets of edges.
type CompareCall func(context.Context, *fleetv1.CompareOptionsRequest) (*fleetv1.CompareOptionsResponse, error)

// CompareGroups fails if the options of a whole group are unknown, because presence then finds no difference.
func CompareGroups(ctx context.Context, call CompareCall, edges []*fleetv1.Edge, from, to string) (Differences, error) {
	ids := map[string][]string{}
	for _, group := range []string{from, to} {
		ids[group] = lasting(edges, group)
		if len(ids[group]) == 0 {
			return Differences{}, fmt.Errorf("group %.100s has no edge that serves", group)
		}
	}

	resp, err := call(ctx, &fleetv1.CompareOptionsRequest{From: ids[from], To: ids[to]})
	if err != nil {
		return Differences{}, err
	}

	silent := strings.Join(resp.GetUnanswered(), ", ")
	answers := func(id string) bool { return !slices.Contains(resp.GetUnanswered(), id) }
	if !slices.ContainsFunc(ids[from], answers) || !slices.ContainsFunc(ids[to], answers) {
		return Differences{}, fmt.Errorf("no router reaches %s", silent)
	}

	d := Differences{Keys: resp.GetOptions(), Summary: fmt.Sprintf("%s has the same options as %s.", to, from)}
	if len(d.Keys) > 0 {
		d.Summary = fmt.Sprintf("%s differs from %s in these options:", to, from)
	}
	for _, key := range d.Keys {
		line := key
		if change := resp.GetChanges()[key]; change != "" {
			line += ": " + change
		}
		d.Lines = append(d.Lines, line)
	}
	if silent != "" {
		d.Omitted = "That leaves out " + silent + ", which no router reaches."
	}
	return d, nil
}

// lasting returns the ids of the edges of a group that do not drain. Edges without a group stand in for blue only while
// no edge has that name.
func lasting(edges []*fleetv1.Edge, group string) (ids []string) {
	named := slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool { return e.GetGroup() == group })
	for _, e := range edges {
		belongs := e.GetGroup() == group || !named && Includes(group, e.GetGroup())
		if belongs && e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING {
			ids = append(ids, e.GetId())
		}
	}
	return ids
}
