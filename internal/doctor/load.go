package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Thresholds.
const (
	startupWindow = 10_000      // uptime in milliseconds below which an edge may have no planner yet
	pollLate      = time.Minute // load balancers read the weight about once per second
)

// planners finds edges without a planner.
func planners(f Fleet) []Finding {
	if len(f.Presence) == 0 {
		return []Finding{newFinding(
			checks.NoPlanner, "fleet", "the fleet has no presence instance",
			"Presence lists miss the joins and leaves at other edges, and connections are not rebalanced.",
			"Start two skein-presence with --join.",
		)}
	}

	hasReports := func(p Member) bool { return p.Problem == "" && !p.NoReports }
	if !slices.ContainsFunc(f.Presence, hasReports) {
		return nil // the load reports are unknown; another check reports the cause
	}

	var unreported, alone []string
	for _, e := range f.Edges {
		switch {
		case e.Report == nil:
			unreported = append(unreported, e.ID)
		case e.Report.GetPlanner() == "" && e.Report.GetUptimeMs() > startupWindow &&
			e.Report.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING:
			alone = append(alone, e.ID)
		}
	}

	var all []Finding
	if len(unreported) > 0 {
		all = append(all, newFinding(
			checks.NoPlanner, strings.Join(unreported, ", "), "edges are connected to routers but do not report to presence: "+strings.Join(unreported, ", "),
			"Their connections are not counted or rebalanced.",
			"Check that they can reach the gRPC addresses of the presence instances in skein members. Their logs contain the reason.",
		))
	}

	if len(alone) > 0 {
		all = append(all, newFinding(
			checks.NoPlanner, strings.Join(alone, ", "), "edges have no planner: "+strings.Join(alone, ", "),
			"Their load-balancer weight no longer changes, and their connections are not rebalanced.",
			"This is normal for some seconds after an election. If it lasts, check that the edges can reach the planner in skein rebalance status.",
		))
	}
	return all
}

// aboutBalancers reports whether a warning of the planner is about load balancers.
func aboutBalancers(warning string) bool {
	return strings.HasPrefix(warning, "load balancers ignore") || strings.HasPrefix(warning, "no load balancer reads")
}

// aboutStall reports whether a warning of the planner says that it has stopped moving clients.
func aboutStall(f Fleet, warning string) bool {
	return slices.ContainsFunc(f.Status.GetGates(), func(g *fleetv1.Gate) bool {
		return g.GetName() == checks.StalledGate && g.GetReason() == warning
	})
}

// aboutMoves reports whether a warning of the planner says that moved clients arrive at the wrong edges.
func aboutMoves(f Fleet, warning string) bool {
	return strings.HasPrefix(warning, "load balancers ignore") || aboutStall(f, warning)
}

// warnings returns the warnings of the planner.
func warnings(f Fleet) []Finding {
	var all []Finding
	lacking := strings.Join(unlistedEdges(f), ", ")
	for _, text := range f.Status.GetWarnings() {
		if lacking != "" && aboutMoves(f, text) {
			all = append(all, newFinding(
				checks.IgnoredHints, "balancers", "the load balancer seems to lack edge "+lacking+": moved clients do not arrive there",
				"Rebalancing and rollouts cannot fill it, so clients reconnect in vain.",
				listingAdvice+" If it is listed, turn off sticky sessions. Then run: skein rebalance apply",
			))
			continue
		}

		if aboutStall(f, text) {
			all = append(all, newFinding(
				checks.IgnoredHints, "balancers", text, "Rebalancing and rollouts have stopped, so that clients do not reconnect in vain.", checks.StalledAdvice,
			))
			continue
		}

		if aboutBalancers(text) {
			all = append(all, newFinding(
				checks.IgnoredHints, "balancers", text,
				"New clients do not go to the edges with free capacity, so rebalancing needs more moves and is slower.",
				"Configure the load balancer to read the weights of the edges (HAProxy: agent-check agent-port 4002 agent-inter 1s). deploy/haproxy has tested files.",
			))
			continue
		}

		all = append(all, newFinding(
			checks.PlannerWarning, text, text,
			"Rebalancing does not work as well as it could.",
			"Run skein rebalance status for the plan and its reasons; docs/rebalancing.md explains them.",
		))
	}
	return all
}

// polls finds edges whose weight was read by a load balancer before, but not any more.
func polls(f Fleet) []Finding {
	var all []Finding
	for _, e := range f.Edges {
		age := time.Duration(min(e.Report.GetPollAgeMs(), 1<<40)) * time.Millisecond // the limit prevents an overflow
		if e.Report.GetPolled() && age > pollLate {
			all = append(all, newFinding(
				checks.IgnoredHints, e.ID, fmt.Sprintf("no load balancer has read the weight of edge %s for %s", e.ID, age.Round(time.Second)),
				"A load balancer did so before. It continues with the last weight, or has no server entry for the edge any more.",
				"Check that the load balancer runs, has a server entry for the edge, and can reach its agent port.",
			))
		}
	}
	return all
}

// overrides finds operator overrides that stop the rebalancing.
func overrides(f Fleet) []Finding {
	var all []Finding
	found := func(subject, text, do string) {
		all = append(all, newFinding(
			checks.PausedRebalancing, subject, text, "No connections are rebalanced, even if edges start or stop.", do,
		))
	}

	if f.Status.GetOverrides().GetPaused() {
		found("fleet", "rebalancing is paused by "+cmp.Or(Operator(f.Status.GetOverrides().GetPausedBy()), "an operator"), "Continue with: skein rebalance resume")
	}
	if r := f.Status.GetOverrides().GetRollout(); r.GetPaused() {
		text := fmt.Sprintf("the rollout from group %q to %q is paused", r.GetFrom(), r.GetTo())
		advice := "Continue with: skein rollout resume"
		if c := choice.Canary(r); c != nil {
			text += " for a canary of " + choice.Share(c)
			advice = choice.CanaryAdvice(choice.Describe(f.Status, nil, time.Now())) // its stage depends on no edge
			advice = strings.ToUpper(advice[:1]) + advice[1:]
		}

		if choice.Of(f.Status.GetOverrides()).GetAbortable() {
			advice += ". To undo it, run: skein rollout abort"
		}
		found("rollout", text, advice)
	}
	return all
}

// Operator returns the name in the author of an override, without the program that the
// operator used and without the address. Without a name, it returns the host.
func Operator(author string) string {
	if name, _, named := strings.Cut(author, " through "); named {
		return name
	}

	name, _, named := strings.Cut(author, " at ")
	if !named {
		name, _, _ = strings.CutLast(name, ":") // the port
	}
	return name
}

// overload is the one warning of the planner that applies to a single process.
func overload(f Fleet) []Finding {
	for _, text := range f.Status.GetWarnings() {
		if strings.HasPrefix(text, "all edges have a high") {
			return []Finding{newFinding(checks.PlannerWarning, text, "Skein has a high CPU or memory usage", "Messages may be late.", "Give it more CPUs or memory.")}
		}
	}
	return nil
}
