package edge

import (
	"cmp"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// activity returns what the edge did for its clients. Latencies are those since the last
// call. The cost does not depend on the number of clients.
func (e *Edge) activity() *fleetv1.Activity {
	delivery := e.uplink.Latency()
	pushes, pushers := e.clients.failedPushes()
	streams := e.clients.sockets.Streams()
	return &fleetv1.Activity{
		Closed: e.clients.closed(), RejectedJoins: e.clients.rejectedJoins(), RejectedJoiners: new(e.clients.joiners()),
		RejectedSockets: e.rejections("socket refused"), JoinRejections: e.rejections("join refused"),
		FailedPushes: pushes, FailedPushers: pushers, RefusedConnections: e.rejections("connection refused"),
		AcceptedStreams: streams.Accepted.Load(), StoppedStreams: streams.Stopped.Load(),
		DeliveryP50Ms: delivery.Quantile(0.5), DeliveryP99Ms: delivery.Quantile(0.99),
		SlowClients: e.monitor.Slowest(), Handlers: e.callout.Activity(),
	}
}

// reasonCounts has an entry for each reason with events.
type reasonCounts []*fleetv1.ReasonCount

func (all *reasonCounts) add(reason string, n uint64) {
	if n == 0 {
		return
	}

	for _, c := range *all {
		if c.GetReason() == reason {
			c.Count += n
			return
		}
	}
	*all = append(*all, &fleetv1.ReasonCount{Reason: reason, Count: n})
}

// closed counts the closed connections of all transports.
func (cs *clients) closed() (all reasonCounts) {
	for why := range phx.ConnectionEndings {
		for s := range cs.servers {
			all.add(why.String(), s.Closed(why))
		}
	}
	return all
}

// rejectedJoins counts the rejected joins on all mounts.
func (cs *clients) rejectedJoins() (all reasonCounts) {
	for _, m := range cs.mounts {
		for reason, n := range m.sessions.RejectedJoins {
			all.add(reason, n)
		}
	}
	return all
}

// joiners counts the connections on all mounts that lack a topic because its join was rejected.
func (cs *clients) joiners() (n uint64) {
	for _, m := range cs.mounts {
		n += m.sessions.RejectedJoiners()
	}
	return n
}

// failedPushes counts the pushes that have failed or were delayed on all mounts, and their connections.
func (cs *clients) failedPushes() (pushes, pushers reasonCounts) {
	for _, m := range cs.mounts {
		m.sessions.FailedPushes(func(reason string, count, connections uint64) {
			pushes.add(reason, count)
			pushers.add(reason, connections)
		})
	}
	return pushes, pushers
}

// rejections counts the refusals that the log describes with what.
func (e *Edge) rejections(what string) (all reasonCounts) {
	for reason, n := range e.rejected.Totals(what) {
		all.add(reason, n)
	}
	return all
}

// describe returns what the edge reports about itself to operators.
func (e *Edge) describe() *adminv1.NodeInfo {
	info := e.node.Describe()
	userClaim := cmp.Or(e.current().UserClaim, grant.UserClaim)
	info.Steps = append(e.rejected.Steps(), steps.ClaimsOf(e.rejected).Steps(userClaim)...)
	return info
}
