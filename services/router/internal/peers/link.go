package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// link is the stream to one peer. One goroutine runs it, and its pump starts a second one
// that receives.
type link struct {
	pump.Link

	mesh   *Mesh
	member cluster.Member
	cancel context.CancelFunc
	done   chan struct{}
	out    atomic.Pointer[outbound] // of the current stream; nil while disconnected
}

// newLink returns a link. The caller starts it.
func newLink(m *Mesh, member cluster.Member, cancel context.CancelFunc) *link {
	l := &link{mesh: m, member: member, cancel: cancel, done: make(chan struct{})}
	l.Link = pump.Link{Name: "router to router", Address: member.Address, Peer: member.ID, Dial: l.dial, Stream: l.stream, Log: m.config.Log}
	return l
}

func (l *link) run(ctx context.Context) {
	defer close(l.done)
	l.Run(ctx)
}

// dial connects to the peer. If its address is invalid, the peer is suspected.
func (l *link) dial(address string) (*grpc.ClientConn, error) {
	conn, err := l.mesh.config.Dial(address)
	if err != nil {
		l.mesh.exchange.LinkDown(l.member.ID, nil)
		return nil, fmt.Errorf("invalid address of router %s; correct grpc-advertise of that router: %w", l.member.ID, err)
	}
	return conn, nil
}

// stream runs one stream on a new connection.
func (l *link) stream(ctx context.Context, conn *grpc.ClientConn, accepted pump.Accepted) error {
	x, id := l.mesh.exchange, l.member.ID
	out := &outbound{queue: queue.New(l.mesh.config.QueueBytes, outItem.cost)}
	up := false
	out.load.Limit = l.mesh.config.QueueBytes
	l.out.Store(out)
	defer l.out.Store(nil)

	err := pump.Stream[outItem, meshv1.PeerRequest, meshv1.PeerResponse]{
		First:     &meshv1.PeerRequest{Hello: l.mesh.hello()},
		Queue:     out.queue,
		Size:      outItem.size,
		Pack:      out.pack,
		Cut:       itemsThatFit,
		Heartbeat: func() *meshv1.PeerRequest { return &meshv1.PeerRequest{Heartbeat: true} },
		Handle: func(m *meshv1.PeerResponse) error {
			x.Received()
			if !up {
				if err := l.check(m.GetHello()); err != nil {
					return err
				}
				up = true
				x.LinkUp(id, out)
				accepted(id)
			}

			for _, ack := range m.GetAcks() {
				x.ForwardDone(id, out, ack)
			}
			if m.GetSubscriptionsAck() != 0 {
				x.SubscriptionsDone(id, out, m.GetSubscriptionsAck(), !m.GetJoining())
			}
			return nil
		},
	}.Client(ctx, meshv1.NewMeshServiceClient(conn).Peer)

	if up {
		timedOut := errors.Is(err, pump.ErrUnresponsive) || status.Code(err) == codes.DeadlineExceeded
		if ctx.Err() == nil && !timedOut {
			x.Absence.LinkClosed(id)
		}
		x.LinkDown(id, out)
		if ctx.Err() == nil {
			l.mesh.config.Membership.Disconnected(l.member)
		}
	} else {
		x.LinkDown(id, nil)
	}
	return err
}

// check rejects a peer that is not the member that gossip lists, because another process
// may use the address now.
func (l *link) check(hello *meshv1.Hello) error {
	if hello.GetId() != l.member.ID || hello.GetIncarnation() != l.member.Incarnation {
		return fmt.Errorf("expected router %s with incarnation %d, but the address belongs to %q with incarnation %d",
			l.member.ID, l.member.Incarnation, hello.GetId(), hello.GetIncarnation())
	}
	return nil
}

// outbound is the queue of one stream to a peer. It implements [publish.Link].
type outbound struct {
	queue *queue.Queue[outItem]
	load  queue.Congestion
}

// Forward implements [publish.Link]. Congestion never rejects a publish of another site, which has acknowledged it.
func (o *outbound) Forward(p *meshv1.Publish) bool {
	it := outItem{forward: p}
	admitted := p.GetSite() != "" || o.load.Admits(p.GetBroadcast().GetTopic(), it.cost())
	if !admitted {
		return false
	}
	return o.push(it)
}

// Deliver implements [publish.Link].
func (o *outbound) Deliver(b *meshv1.Broadcast) bool {
	return o.push(outItem{delivery: b})
}

func (o *outbound) push(it outItem) bool {
	if err := o.queue.Push(it); err != nil {
		return false
	}
	o.load.Add(it.cost())
	return true
}

func (o *outbound) pack(items []outItem) *meshv1.PeerRequest {
	bytes := 0
	for _, it := range items {
		bytes += it.cost()
	}
	o.load.Done(bytes)
	return packRequest(items)
}

// Control implements [publish.Link].
func (o *outbound) Control(m *meshv1.PeerRequest) {
	o.queue.Add(outItem{control: m})
}

// outItem is one message to a peer. Exactly one field is set.
type outItem struct {
	forward  *meshv1.Publish
	delivery *meshv1.Broadcast
	control  *meshv1.PeerRequest
}

const overhead = 64 // of a broadcast, in the message and in memory

func (it outItem) cost() int {
	if it.control != nil {
		return 0
	}
	return it.size()
}

func (it outItem) size() int {
	if it.control != nil {
		return controlSize(it.control)
	}
	b := it.delivery
	if it.forward != nil {
		b = it.forward.GetBroadcast()
	}
	return overhead + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload())
}

func controlSize(m *meshv1.PeerRequest) int {
	size := overhead * (1 + len(m.GetEdges().GetEdges()) + len(m.GetEdgeChanges()))
	for _, r := range m.GetHistoryResponses() {
		size += overhead + len(r.GetTopic())
	}
	for _, note := range m.GetHistoryNotes() {
		size += overhead + len(note.GetTopic())
	}
	for _, h := range m.GetHistories() {
		for _, e := range h.GetEntries() {
			b := e.GetBroadcast()
			size += overhead + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload())
		}
	}

	s := m.GetSubscriptions()
	for _, names := range [][]string{s.GetTopics(), s.GetPrefixes(), s.GetRemovedTopics(), s.GetRemovedPrefixes()} {
		for _, name := range names {
			size += len(name) + 2
		}
	}
	return size
}

// itemsThatFit returns how many of the first items fit into one message. A message can have
// only one change of subscriptions. The peer handles the cuts of a message (see [fanout.Cuts]) before its deliveries,
// so a cut that follows a delivery must begin the next message.
func itemsThatFit(items []outItem) int {
	changes, delivers := 0, false
	for i := range items {
		if delivers && len(items[i].control.GetCuts()) > 0 {
			return i
		}

		delivers = delivers || items[i].delivery != nil
		if items[i].control.GetSubscriptions() != nil {
			changes++
			if changes > 1 {
				return i
			}
		}
	}
	return len(items)
}

// packRequest puts items into one message. The peer processes the fields in a fixed
// order. Of several hellos, edge lists, releases or queries, only the last one is sent.
func packRequest(items []outItem) *meshv1.PeerRequest {
	m := &meshv1.PeerRequest{}
	for _, it := range items {
		switch {
		case it.forward != nil:
			m.Forwards = append(m.Forwards, it.forward)
		case it.delivery != nil:
			m.Deliveries = append(m.Deliveries, it.delivery)
		default:
			m.Hello = cmp.Or(it.control.GetHello(), m.GetHello())
			m.Subscriptions = cmp.Or(it.control.GetSubscriptions(), m.GetSubscriptions())
			m.Edges = cmp.Or(it.control.GetEdges(), m.GetEdges())
			m.EdgeChanges = append(m.EdgeChanges, it.control.GetEdgeChanges()...) // no list follows a change
			m.Released = cmp.Or(it.control.GetReleased(), m.GetReleased())
			m.Missed = m.GetMissed() || it.control.GetMissed()
			m.Histories = append(m.Histories, it.control.GetHistories()...)
			m.HistoryResponses = append(m.HistoryResponses, it.control.GetHistoryResponses()...)
			m.HistoryQuery = cmp.Or(it.control.GetHistoryQuery(), m.GetHistoryQuery())
			m.HistoryNotes = append(m.HistoryNotes, it.control.GetHistoryNotes()...)
			m.NoHistories = max(m.GetNoHistories(), it.control.GetNoHistories())
			m.Tallies = append(m.Tallies, it.control.GetTallies()...)
			m.Cuts = append(m.Cuts, it.control.GetCuts()...)
			m.Absence = cmp.Or(it.control.GetAbsence(), m.GetAbsence())
			m.StoreReach = cmp.Or(it.control.GetStoreReach(), m.GetStoreReach())
		}
	}
	return m
}
