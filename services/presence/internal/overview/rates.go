package overview

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// closedGroup returns the group of a reason for which an edge closed a connection, as in
// skein_socket_closes_total.
func closedGroup(reason string) string {
	switch reason {
	case "client", "slow", tooBig:
		return reason
	case "gone", "idle":
		return "network"
	case "restart":
		return "moved"
	}
	return "other"
}

// rejectedGroup returns the group of a reason for which an edge rejected a join, as in
// skein_edge_protocol_total.
func rejectedGroup(reason string) string {
	switch reason {
	case "join_refused":
		return "handler"
	case "join_unauthorized":
		return "token"
	case "join_failed":
		return "unavailable"
	}
	return "other"
}

// rates computes rates from the counters of edges.
type rates struct {
	edges  map[string]*counters              // by id
	failed map[string]*[failedMinutes]uint64 // failed calls in each of the last minutes, by namespace
	minute int64                             // of failed

	rejections rejections
}

// failedMinutes is the time for which failed calls are counted.
const failedMinutes = 10

// counters contains the last report of an edge with new values, and the increase since the
// report before it.
type counters struct {
	report *fleetv1.Edge
	rates  map[lineName]float64 // per second
	calls  map[string]float64   // per second, by namespace
}

// step processes the reports of a sample, and records the rates of the fleet.
func (r *rates) step(at time.Time, edges []doctor.Edge, h *history) []*fleetv1.HandlerRate {
	r.begin(at)

	latest := map[string]*counters{}
	sums := map[lineName]float64{{lineOpened, ""}: 0}
	handlers := map[string]*fleetv1.HandlerRate{}
	for _, e := range edges {
		if e.Report == nil {
			continue
		}

		c := r.counters(at, e.Report)
		latest[e.ID] = c
		for name, rate := range c.rates {
			sums[name] += rate
		}

		for _, calls := range e.Report.GetActivity().GetHandlers() {
			namespace := calls.GetNamespace()
			if handlers[namespace] == nil {
				handlers[namespace] = &fleetv1.HandlerRate{Namespace: namespace}
			}
			handlers[namespace].Calls += c.calls[namespace]
			handlers[namespace].P99Ms = max(handlers[namespace].GetP99Ms(), calls.GetP99Ms())
		}
	}
	r.edges = latest

	for name, sum := range sums {
		h.set(name, sum)
	}

	list := make([]*fleetv1.HandlerRate, 0, len(handlers))
	for _, rate := range handlers {
		rate.Failed = r.failures(rate.GetNamespace())
		list = append(list, rate)
	}
	slices.SortFunc(list, func(a, b *fleetv1.HandlerRate) int { return cmp.Compare(a.GetNamespace(), b.GetNamespace()) })
	return list
}

// begin removes the failed calls of earlier minutes.
func (r *rates) begin(at time.Time) {
	// now counts minutes since 1970. Each array in failed is a ring, indexed by this number modulo its length.
	now := at.Unix() / 60
	if r.failed == nil {
		r.failed, r.minute = map[string]*[failedMinutes]uint64{}, now
	}

	r.minute = max(r.minute, now-failedMinutes)
	for ; r.minute < now; r.minute++ {
		for _, minutes := range r.failed {
			minutes[(r.minute+1)%failedMinutes] = 0
		}
	}
}

func (r *rates) failures(namespace string) uint32 {
	minutes := r.failed[namespace]
	if minutes == nil {
		return 0
	}

	var sum uint64
	for _, n := range minutes {
		sum += n
	}
	return uint32(min(sum, 1<<32-1))
}

// counters returns the rates of an edge between its previous report and its current report, now. If the edge has not
// reported again since the last sample, its rates have not changed.
func (r *rates) counters(at time.Time, now *fleetv1.Edge) *counters {
	known := r.edges[now.GetId()]
	if known == nil { // A rate needs two reports, and the sum of the fleet is unknown without it.
		return &counters{report: now, rates: map[lineName]float64{{lineDelivered, ""}: math.NaN()}}
	}

	before := known.report
	if before.GetIncarnation() != now.GetIncarnation() {
		before = &fleetv1.Edge{} // its counters began at 0
	} else if now.GetUptimeMs() <= before.GetUptimeMs() {
		return known
	}

	passed := float64(now.GetUptimeMs()-before.GetUptimeMs()) / 1000
	c := &counters{report: now, rates: map[lineName]float64{}, calls: map[string]float64{}}
	c.rates[lineName{lineOpened, ""}] = increase(before.GetOpened(), now.GetOpened()) / passed
	c.rates[lineName{lineDelivered, ""}] = increase(before.GetDeliveries(), now.GetDeliveries()) / passed
	for name, n := range r.reasons(at, now.GetGroup(), before.GetActivity(), now.GetActivity()) {
		c.rates[name] = n / passed
	}

	earlier := map[string]*fleetv1.HandlerCalls{}
	for _, b := range before.GetActivity().GetHandlers() {
		earlier[b.GetNamespace()] = b
	}
	for _, n := range now.GetActivity().GetHandlers() {
		b := earlier[n.GetNamespace()]
		c.calls[n.GetNamespace()] = increase(b.GetCalls(), n.GetCalls()) / passed
		if r.failed[n.GetNamespace()] == nil {
			r.failed[n.GetNamespace()] = new([failedMinutes]uint64)
		}
		r.failed[n.GetNamespace()][r.minute%failedMinutes] += uint64(increase(b.GetFailed(), n.GetFailed()))
	}
	return c
}

// reasons returns the numbers of closes and rejections between two reports of an edge, by group. It also adds the
// rejections to r.rejections, with their exact reasons.
func (r *rates) reasons(at time.Time, edgeGroup string, before, now *fleetv1.Activity) map[lineName]float64 {
	counts := map[lineName]float64{}
	for reason, n := range increases(before.GetClosed(), now.GetClosed()) {
		counts[lineName{lineClosed, closedGroup(reason)}] += n
		if reason == tooBig {
			r.rejections.add(at, edgeGroup, "messages", reason, n)
		}
	}
	for reason, n := range increases(before.GetRejectedJoins(), now.GetRejectedJoins()) {
		counts[lineName{lineRejected, rejectedGroup(reason)}] += n
	}
	for reason, n := range increases(before.GetRejectedSockets(), now.GetRejectedSockets()) {
		counts[lineName{lineSockets, socketGroup(reason)}] += n
		r.rejections.add(at, edgeGroup, "sockets", reason, n)
	}

	// JoinRejections counts joins of RejectedJoins again, by the reason in the log of the edge. Only that text shows
	// whether a token was valid but did not allow the topic. Such joins move from the group "token" to "forbidden".
	for reason, n := range increases(before.GetJoinRejections(), now.GetJoinRejections()) {
		r.rejections.add(at, edgeGroup, "joins", reason, n)
		validToken := strings.HasPrefix(reason, "not allowed") || strings.HasPrefix(reason, "private channel")
		if validToken {
			counts[lineName{lineRejected, "forbidden"}] += n
			counts[lineName{lineRejected, "token"}] = max(counts[lineName{lineRejected, "token"}]-n, 0)
		}
	}
	return counts
}

func increases(before, now []*fleetv1.ReasonCount) map[string]float64 {
	earlier, all := map[string]uint64{}, map[string]float64{}
	for _, b := range before {
		earlier[b.GetReason()] = b.GetCount()
	}
	for _, n := range now {
		all[n.GetReason()] = increase(earlier[n.GetReason()], n.GetCount())
	}
	return all
}

// increase returns the difference of a counter, or 0 if it became smaller.
func increase(before, now uint64) float64 { return float64(now - min(before, now)) }
