package overview

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// host returns the host part of an address.
func host(address string) string {
	name, _, err := cluster.SplitHostPort(address)
	if err != nil {
		return address
	}
	return name
}

// rounded removes digits that do not matter, because every change is sent to all watchers.
func rounded(v, parts float64) float64 { return math.Round(v*parts) / parts }

// edges describes the edges that report.
func edges(s Sample, problems []*fleetv1.Problem) map[string]*fleetv1.EdgeOverview {
	targets := map[string]uint64{}
	for _, share := range s.Fleet.Status.GetPlan().GetShares() {
		targets[share.GetEdge()] = share.GetTarget()
	}
	all := map[string]*fleetv1.EdgeOverview{}
	for _, e := range s.Fleet.Edges {
		if e.Report == nil {
			continue
		}
		all[e.ID] = &fleetv1.EdgeOverview{
			Id: e.ID, Host: host(e.Report.GetAddress()), Group: e.Report.GetGroup(), Version: e.Report.GetVersion(), State: e.Report.GetState(),
			Connections: uint32(e.Report.GetConnections()), Target: uint32(targets[e.ID]), Weight: e.Report.GetWeight(), //nolint:gosec // bounded where it is received
			Cpu:           rounded(e.Report.GetCpu()/max(e.Report.GetCpuLimit(), 1), 100),
			DeliveryP50Ms: rounded(e.Report.GetActivity().GetDeliveryP50Ms(), 10), DeliveryP99Ms: rounded(e.Report.GetActivity().GetDeliveryP99Ms(), 10),
			Late: slices.ContainsFunc(problems, func(p *fleetv1.Problem) bool {
				return p.GetCheck() == checks.EdgeSlow.Name() && p.GetSubject() == e.ID
			}),
		}
		if pace := e.Report.GetPace(); pace.GetLimit() == fleetv1.PaceLimit_PACE_LIMIT_HANDLER {
			all[e.ID].WaitsFor = pace.GetHandler()
		}
	}
	return all
}

// routers describes the routers that gossip lists.
func routers(s Sample) map[string]*fleetv1.RouterOverview {
	called := map[string]doctor.Member{}
	for _, r := range s.Fleet.Routers {
		called[r.ID] = r
	}
	all := map[string]*fleetv1.RouterOverview{}
	for _, m := range s.Members {
		if m.Role != cluster.RoleRouter {
			continue
		}
		r := &fleetv1.RouterOverview{
			Id: m.ID, Host: host(m.Address), Version: m.Version, State: string(m.State),
			Topics: uint32(min(called[m.ID].Activity.GetTopics(), 1<<32-1)), Unknown: whyUnknown(called[m.ID]),
		}
		for _, q := range called[m.ID].Activity.GetQueues() {
			r.QueueBytes += float64(q.GetBytes())
		}
		all[m.ID] = r
	}
	return all
}

// notAsked is the reason why a presence instance calls no other process.
const notAsked = "presence cannot ask the routers, because the fleet has API keys but no TLS"

// whyUnknown returns why the figures of a router are missing, or "".
func whyUnknown(r doctor.Member) string {
	switch {
	case r.Activity != nil:
		return ""
	case r.Unknown:
		return notAsked
	}
	return "router " + r.ID + " does not respond"
}

// busiest returns the topics with the most deliveries. While the owner of a topic changes,
// two routers report it.
func busiest(routers []doctor.Member) []*fleetv1.BusyTopic {
	byName := map[string]*fleetv1.BusyTopic{}
	for _, r := range routers {
		for _, t := range r.Activity.GetBusiestTopics() {
			if known := byName[t.GetTopic()]; known == nil || known.GetDeliveries() < t.GetDeliveries() {
				byName[t.GetTopic()] = t
			}
		}
	}
	all := slices.SortedFunc(maps.Values(byName), func(a, b *fleetv1.BusyTopic) int {
		return cmp.Or(cmp.Compare(b.GetDeliveries(), a.GetDeliveries()), cmp.Compare(a.GetTopic(), b.GetTopic()))
	})
	return all[:min(len(all), maxListed)]
}

// slowest returns the clients with the largest outboxes.
func slowest(edges []doctor.Edge) []*fleetv1.SlowClient {
	var all []*fleetv1.SlowClient
	for _, e := range edges {
		all = append(all, e.Report.GetActivity().GetSlowClients()...)
	}
	slices.SortFunc(all, func(a, b *fleetv1.SlowClient) int {
		return cmp.Or(cmp.Compare(b.GetQueueBytes(), a.GetQueueBytes()), cmp.Compare(a.GetConnectionId(), b.GetConnectionId()))
	})
	return all[:min(len(all), maxListed)]
}

// rebalancing summarizes the status of the planner.
func rebalancing(s *fleetv1.Status) *fleetv1.RebalancingOverview {
	current := s.GetCurrent()
	o := &fleetv1.RebalancingOverview{
		Phase: s.GetPhase(), Reason: s.GetPlan().GetReason(), Gates: s.GetGates(), Overrides: s.GetOverrides(),
		Began: current.GetBegan(), Predicted: uint32(min(current.GetPredicted(), 1<<32-1)), Moved: uint32(min(current.GetMoved(), 1<<32-1)),
	}
	o.Predicted = max(o.GetPredicted(), o.GetMoved()) // a client that returns to its old edge moves twice
	if current != nil {
		o.Reason, o.Rate = current.GetReason(), s.GetPlan().GetRate()
		o.SecondsLeft = (time.Duration(min(s.GetPlan().GetDurationMs(), 1<<40)) * time.Millisecond).Round(time.Second).Seconds()
	}
	return o
}
