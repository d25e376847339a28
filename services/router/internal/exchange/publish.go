package exchange

import (
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/route"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Publish handles a publish of an edge or a backend. This router orders the message or
// forwards it to the owner. If neither is possible yet, it buffers the message.
func (x *Exchange) Publish(from Source, origin publish.Origin, m *meshv1.Publish) {
	x.pipeline.route(from, publish.Request{Publish: m, Origin: origin, Backend: from == FromBackend})
}

// Forward handles a publish that a peer forwarded. This router orders the message if it
// owns the topic. Otherwise it waits up to [route.ParkTime] for a view in which it does, and
// then sends the message to all edges. It never forwards the message again. A message of a
// topic with a history is not sent without an owner, because it would have no position.
// It is refused as soon as the peer knows the owner, and the peer sends it there.
func (x *Exchange) Forward(in *Inbound, m *meshv1.Publish) {
	x.pipeline.route(FromPeer, publish.Request{Publish: m, Origin: in.origin, Peer: in.id})
}

// ForwardDone handles the acknowledgement of a forwarded publish.
func (x *Exchange) ForwardDone(id string, link publish.Link, ack *meshv1.PublishAck) {
	x.mu.RLock()
	defer x.mu.RUnlock()

	// Only the forward knows its group, so it is taken before the lock of that group.
	forward := x.routes.Take(id, link, ack.GetSeq())
	if forward == nil {
		return
	}

	g := x.groups[forward.Group]
	g.mu.Lock()
	defer g.mu.Unlock()
	x.routes.Acknowledged(forward, ack)
}

// pipeline has the stages of a publish: route, order, deliver and acknowledge. A stage can keep a publish for a while,
// but never passes it back. Each publish ends in acknowledge exactly once, behind its deliveries.
//
// route takes the lock of the topic's group. The later stages are called with that lock, or during a change.
type pipeline struct {
	*locks
	opts     *Options
	members  *ownership.Members
	routes   *route.Table
	logs     *topiclog.Logs
	audience fanout.Audience
	fences   *ownership.Fences
	traffic  *Traffic

	chains     publish.Chains
	lastActive atomic.Int64 // when this router last handled a publish while leaving, in nanoseconds since 1970
}

// route is the first stage of every publish. The routing table calls order, now or later, if this router may order r.
func (p *pipeline) route(from Source, r publish.Request) {
	r.Group = ring.Group(r.Topic())
	p.inGroup(r.Group, func() {
		p.groups[r.Group].publishes[from]++
		if r.GetBroadcast() == nil {
			p.acknowledge(r, publish.Outcome{Error: publish.Unavailable})
			return
		}
		p.routes.Route(r, from == FromPeer)
	})
}

// order is the second stage: it passes r to the logs, which call deliver or notDelivered. It rejects r if the receivers
// are congested, unless another site or an earlier owner may have accepted it, or it is one of Skein's own events.
func (p *pipeline) order(r publish.Request) {
	// A chain is a series of publishes to one topic. Once one has failed, the rest must not overtake its retry.
	if p.chains.Stops(r) {
		p.acknowledge(r, publish.Stopped())
		return
	}

	b := r.GetBroadcast()
	fromOtherSite := r.GetSite() != ""
	admitted := p.audience.Edges.Admits(r.Group, b)
	if p.opts.Bridge != nil && admitted && !fromOtherSite {
		admitted = p.opts.Bridge.Admits(b)
	}

	// Sent means that r was forwarded to an earlier owner, with an unknown outcome.
	maybeAccepted := fromOtherSite || r.Sent
	if admitted || maybeAccepted || channel.ServerOwns(b.GetEvent(), false) {
		p.logs.Append(r)
		return
	}

	p.groups[r.Group].rejected++
	p.acknowledge(r, publish.Outcome{
		Error:  publish.Overloaded,
		Reason: "the receivers of the topic cannot keep up; publish less, or try again later",
	})
}

// deliver is the last stage. b is the broadcast of r with its position. The acknowledgement follows the deliveries,
// so that a publisher receives its own message first.
func (p *pipeline) deliver(r publish.Request, b *meshv1.Broadcast) {
	p.fanOut(r, b, false)
	position := channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}
	p.acknowledge(r, publish.Outcome{Owner: p.opts.ID, Position: position})
}

// notDelivered acknowledges a publish that the log has refused, or already had. The refusal of a publish of another
// site leaves a gap in the history, of which the bridge must learn. A retry by a peer would not fill it, because the
// key is now known, and the retry is dropped as a duplicate.
func (p *pipeline) notDelivered(r publish.Request, o publish.Outcome) {
	fromOtherSite := r.GetSite() != ""
	if p.opts.Bridge != nil && fromOtherSite && o.Error != publish.Accepted {
		p.opts.Bridge.Refused(r.Group)
	}
	if p.opts.Trace != nil && o.Repeated && !fromOtherSite { // sites repeat their publishes by design
		p.opts.Trace.Repeated(r.GetBroadcast(), o.Position)
	}

	p.acknowledge(r, o)
}

// fanOut queues b for the other sites, unless it came from one, and for the receivers in this site. With flood, edges
// receive it whether or not they have registered its topic.
func (p *pipeline) fanOut(r publish.Request, b *meshv1.Broadcast, flood bool) {
	if p.opts.Bridge != nil && r.GetSite() == "" {
		p.opts.Bridge.Send(r.Group, &meshv1.Publish{Broadcast: b, Key: r.GetKey(), Content: r.GetContent()})
	}

	var traced func(Fanout)
	if len(b.GetTrace()) > 0 && p.opts.Trace != nil {
		b, traced = p.opts.Trace.Order(b)
	}

	count := p.audience.Deliver(r.Group, b, flood)
	p.groups[r.Group].delivered.Add(count)
	p.traffic.add(b.GetTopic(), count.Interests+count.Floods)

	if traced != nil {
		traced(Fanout{
			Interests:     count.Interests,
			Floods:        count.Floods,
			Subscriptions: count.Subscriptions,
			Dropped:       count.FullEdges + count.FullRouters + count.FullBackends,
		})
	}
}

// acknowledge reports the outcome of r to its origin.
func (p *pipeline) acknowledge(r publish.Request, o publish.Outcome) {
	// A leaving router stays for [LeaveDelay], so that the outcome is sent. Backends do not count: they publish until
	// the router rejects them, and it waits for their outcomes after that. Other sites never stop, and expect no outcome.
	delaysLeave := !r.Backend && r.GetSite() == ""
	if delaysLeave && p.members.Self() == ownership.StateLeaving {
		p.lastActive.Store(p.now().UnixNano())
	}

	// After a failure that is worth a retry, order refuses the rest of r's chain.
	p.chains.Record(r, o, p.now)

	// If r was sent to an earlier owner, that router may have delivered it despite the failure here.
	maybeAccepted := o.Uncertain || r.Sent
	o.Uncertain = o.Error != publish.Accepted && maybeAccepted
	if r.Origin != nil {
		r.Origin.Done(r.GetSeq(), o)
	}
}

// flood sends publishes without an owner to all edges. They are acknowledged after all receivers
// have processed them, because another router may order the next message of the same publisher.
//
// The streams of a router that has given up its topics can end at any time, so its peers do not interrupt their
// subscriptions then. Such a router therefore reports success only if these peers have confirmed the message.
func (p *pipeline) flood(ownerless []publish.Request) {
	if len(ownerless) == 0 {
		return
	}

	for _, r := range ownerless {
		p.logs.Flooded(r)
		p.fanOut(r, r.GetBroadcast(), true)
	}

	var receipt fanout.Receipt
	p.fences.Begin(p.now(), func() {
		peersNoticeLosses := p.members.Self() == ownership.StateReady
		for _, r := range ownerless {
			outcome := publish.Outcome{Owner: p.opts.ID}
			if !peersNoticeLosses && !receipt.Covers(r.Topic()) {
				outcome = publish.Outcome{
					Error: publish.Unavailable, Uncertain: true,
					Reason: "the topic's previous owner has lost its connection to another router, " +
						"whose subscribers may miss the message; publish it again",
				}
			}
			p.acknowledge(r, outcome)
		}
	})
	receipt = p.audience.Routers.Receipt(ownerless)
}

// traceForward calls [Trace.Forward] if b is traced. Otherwise it returns b and no function.
func (p *pipeline) traceForward(b *meshv1.Broadcast, owner string) (*meshv1.Broadcast, func(publish.Outcome)) {
	if len(b.GetTrace()) == 0 || p.opts.Trace == nil {
		return b, nil
	}
	return p.opts.Trace.Forward(b, owner)
}
