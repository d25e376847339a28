package rebalance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// comparison has the options in which the two groups of a rollout differ.
type comparison struct {
	from, to string

	differences choice.Differences
	known       bool
	problem     error // why the options are not known yet
}

// update asks presence for the options, unless they are known. The edges of s must have their names.
func (c *comparison) update(ctx context.Context, fleet command.Fleet, s snapshot) {
	if c.known {
		return
	}

	call := func(ctx context.Context, req *fleetv1.CompareOptionsRequest) (*fleetv1.CompareOptionsResponse, error) {
		return fleet.CompareOptions(ctx, req)
	}
	c.differences, c.problem = choice.CompareGroups(ctx, call, s.edges, c.from, c.to)
	c.known = c.problem == nil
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

// lines describes the result.
func (c *comparison) lines() []string {
	if !c.known {
		return []string{fmt.Sprintf("The options of %s and %s are not compared, because %v.", c.from, c.to, c.problem)}
	}

	lines := []string{c.differences.Summary}
	for _, line := range c.differences.Lines {
		lines = append(lines, "  "+line)
	}
	if c.differences.Omitted != "" {
		lines = append(lines, c.differences.Omitted)
	}
	return lines
}

// checkNamespaces returns an error if the namespaces differ. No count shows a push that skips its handler or history.
func (c *comparison) checkNamespaces() error {
	keys := slices.DeleteFunc(slices.Clone(c.differences.Keys), func(key string) bool {
		return !strings.HasPrefix(key, "namespaces") || strings.HasSuffix(key, "].handler_calls") // only routers use it
	})
	if len(keys) == 0 {
		return nil
	}
	return fmt.Errorf("the namespaces of %s differ from those of %s: %s\n"+
		"Both groups share their topics. If the change is intended, reload it on %[2]s and the routers first "+
		"(skein config reload). Otherwise, correct %[1]s and compare its namespaces with %[2]s again",
		c.to, c.from, strings.Join(keys, ", "))
}
