package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// compareTimeout limits each call of a comparison.
const compareTimeout = 2 * time.Second

// CompareOptions implements [fleetv1.FleetServiceServer]. It calls the edges through the routers, because the responses
// that the overview keeps can be older than a reload.
func (s fleet) CompareOptions(
	ctx context.Context, req *fleetv1.CompareOptionsRequest,
) (*fleetv1.CompareOptionsResponse, error) {
	routers := map[string]cluster.Member{}
	for _, m := range readyOf(s.members.Members(), cluster.RoleRouter) {
		routers[m.ID] = m
	}

	ctx = s.peers.forward(ctx)
	survey := doctor.CallMembers(ctx, routers, s.peers.conn, compareTimeout, error.Error)
	if err := routersFailure(survey); err != nil {
		return nil, err
	}

	maps.DeleteFunc(survey.Edges, func(id string, _ *grpc.ClientConn) bool {
		return !slices.Contains(req.GetFrom(), id) && !slices.Contains(req.GetTo(), id)
	})
	survey.CallEdges(ctx)

	resp := &fleetv1.CompareOptionsResponse{Changes: map[string]string{}}
	rulesOf := func(ids []string) (all []doctor.Rules) {
		for _, id := range ids {
			if r := doctor.RulesOf(id, "", survey.Processes[id].Node); len(r.Digests) > 0 {
				all = append(all, r)
			} else {
				resp.Unanswered = append(resp.Unanswered, id)
			}
		}
		return all
	}
	from, to := rulesOf(req.GetFrom()), rulesOf(req.GetTo())

	resp.Options = differing(digestsOf(from), digestsOf(to))
	for _, key := range resp.GetOptions() {
		if change := doctor.Contrast(key, to, from); change != "" {
			resp.Changes[key] = change
		}
	}
	return resp, nil
}

// digestsOf returns the distinct digests of some edges, without the options that each one has for itself.
func digestsOf(edges []doctor.Rules) (all []digests) {
	for _, r := range edges {
		own := maps.Clone(r.Digests)
		maps.Copy(own, r.Fixed)
		maps.DeleteFunc(own, func(key, _ string) bool { return doctor.IsOwn(key) })
		if !slices.ContainsFunc(all, func(other digests) bool { return maps.Equal(own, other) }) {
			all = append(all, own)
		}
	}
	return all
}

// routersFailure returns the problem of a router, such as a missing API key, if none has listed an edge.
func routersFailure(survey *doctor.Survey) error {
	if len(survey.Edges) > 0 {
		return nil
	}

	for _, id := range slices.Sorted(maps.Keys(survey.Processes)) {
		if problem := survey.Processes[id].Problem; problem != "" {
			return status.Errorf(codes.FailedPrecondition, "presence cannot ask the router %s: %s", id, problem)
		}
	}
	return nil
}

// digests has the options of one edge, by their YAML keys.
type digests = map[string]string

// differing returns the most specific keys for which two groups do not have the same set of values.
func differing(from, to []digests) []string {
	all := digests{}
	for _, d := range slices.Concat(from, to) {
		maps.Copy(all, d)
	}

	differs := func(key string) bool {
		before, after := valuesOf(from, key), valuesOf(to, key)
		return len(before) > 0 && len(after) > 0 && !maps.Equal(before, after)
	}

	var keys []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		// An element that only one group has stands for its own keys.
		element := key[:strings.LastIndex(key, "]")+1]
		if differs(key) && !slices.Contains(keys, element) {
			keys = append(keys, key)
		}
	}

	return slices.DeleteFunc(slices.Clone(keys), func(table string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, table+"[") })
	})
}

// valuesOf returns the values of a key. It skips the edges whose version does not report the option.
func valuesOf(edges []digests, key string) map[string]bool {
	option, _, _ := strings.Cut(key, "[")
	values := map[string]bool{}
	for _, d := range edges {
		if d[option] != "" {
			values[d[key]] = true
		}
	}
	return values
}
