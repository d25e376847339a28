package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

var errNoEdge = errors.New("one of the groups has no edge that serves")

// comparison has the options in which the two groups of a rollout differ.
type comparison struct {
	from, to string

	options    []string
	unanswered []string // the edges whose options are not included
	known      bool
	problem    error // why the options are not known yet
}

// update asks presence for the options, unless they are known. The edges of s must have their names.
func (c *comparison) update(ctx context.Context, fleet command.Fleet, s snapshot) {
	if c.known {
		return
	}

	req := &fleetv1.CompareOptionsRequest{From: lasting(s.of(c.from)), To: lasting(s.of(c.to))}
	if len(req.GetFrom()) == 0 || len(req.GetTo()) == 0 {
		c.problem = cmp.Or(c.problem, errNoEdge) // an earlier failure says more
		return
	}

	resp, err := fleet.CompareOptions(ctx, req)
	answers := func(id string) bool { return !slices.Contains(resp.GetUnanswered(), id) }
	switch {
	case err != nil:
		c.problem = err
	case !slices.ContainsFunc(req.GetFrom(), answers) || !slices.ContainsFunc(req.GetTo(), answers):
		c.problem = fmt.Errorf("no router reaches %s", strings.Join(resp.GetUnanswered(), ", "))
	default:
		c.options, c.unanswered = resp.GetOptions(), resp.GetUnanswered()
		c.known, c.problem = true, nil
	}
}

// unreached returns the error of a comparison that should have been possible, or nil.
func (c *comparison) unreached() error {
	if c.known || errors.Is(c.problem, errNoEdge) {
		return nil
	}
	return c.problem
}

// prepare is update for a canary. It returns why the canary should wait for the options, or "".
func (c *comparison) prepare(ctx context.Context, fleet command.Fleet, s snapshot) string {
	c.update(ctx, fleet, s)

	// Presence has the better error for an old group without edges.
	if c.known || len(s.of(c.from)) == 0 {
		return ""
	}
	return "the options of the groups are unknown: " + c.problem.Error()
}

// lasting returns the ids of the edges that do not drain.
func lasting(edges []*fleetv1.Edge) (ids []string) {
	for _, e := range edges {
		if e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING {
			ids = append(ids, e.GetId())
		}
	}
	return ids
}

// lines describes the result.
func (c *comparison) lines() []string {
	if !c.known {
		return []string{fmt.Sprintf("The options of %s and %s are not compared, because %v. "+
			"Closed connections and failed pushes cannot be judged without that.", c.from, c.to, c.problem)}
	}

	lines := []string{fmt.Sprintf("%s has the same options as %s.", c.to, c.from)}
	if len(c.options) > 0 {
		lines[0] = fmt.Sprintf("%s differs from %s in these options:", c.to, c.from)
	}
	for _, key := range c.options {
		lines = append(lines, "  "+key)
	}
	if len(c.unanswered) > 0 {
		lines = append(lines, "That leaves out "+strings.Join(c.unanswered, ", ")+", which no router reaches.")
	}
	return lines
}

// checkNamespaces returns an error if the namespaces differ. No count shows a push that skips its handler or history.
func (c *comparison) checkNamespaces() error {
	keys := slices.DeleteFunc(slices.Clone(c.options), func(key string) bool {
		return !strings.HasPrefix(key, "namespaces")
	})
	if len(keys) == 0 {
		return nil
	}
	return fmt.Errorf("the namespaces of %s differ from those of %s: %s\n"+
		"Both groups share their topics. If the change is intended, reload it on %[2]s and the routers first "+
		"(skein config reload). Otherwise, correct %[1]s and compare its namespaces with %[2]s again",
		c.to, c.from, strings.Join(keys, ", "))
}
