package server

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/internal/events"
	"github.com/skein-mesh/skein/services/presence/internal/events/census"
	"github.com/skein-mesh/skein/services/presence/store"
)

var (
	errLaterStream = status.Error(codes.Aborted, "presence: the edge has opened a newer stream")
	errBehind      = status.Error(codes.ResourceExhausted, "presence: the edge reads too slowly; it must open a new stream")
)

// edgeMessage is one item in the queue for an edge. It has one of the first three fields.
type edgeMessage struct {
	// update has changes of a presence list.
	update *meshv1.TrackUpdate
	// last is the latest event about a user or a topic, such as user.online, and whether the backend has it. The edge
	// stores it, because presence has no disk, and the next instance must not create that event again.
	last *meshv1.Occupancy
	// taken acknowledges the edge's requests up to this number.
	taken uint64
	// reserved is set for a part of a state that has its own room in the queue, see [edgePort.Send].
	reserved bool
}

// size returns the size of an update on the wire, in bytes.
func (s edgeMessage) size() int { return proto.Size(s.update) + proto.Size(s.last) }

// cost returns the memory of an update in the queue, in bytes. The presences in it are
// shared with the store. Acknowledgements cost nothing, so they always fit.
func (s edgeMessage) cost() int {
	if s.reserved || s.update == nil && s.last == nil {
		return 0
	}
	return changeBytes + presenceBytes*(len(s.update.GetPut())+len(s.update.GetGone()))
}

// trackingServer receives the presences from edges, and sends them those of other edges.
type trackingServer struct {
	meshv1.UnimplementedTrackingServiceServer
	*Service
}

// Track implements [meshv1.TrackingServiceServer].
func (s trackingServer) Track(
	stream grpc.BidiStreamingServer[meshv1.TrackRequest, meshv1.TrackResponse],
) error {
	ctx := stream.Context()
	ctx, kick := context.WithCancelCause(ctx)
	defer kick(nil)

	p := &edgePort{store: s.store, events: s.events, kick: kick, out: queue.New(s.queues.edge, edgeMessage.cost)}
	err := pump.Stream[edgeMessage, meshv1.TrackResponse, meshv1.TrackRequest]{
		First:     &meshv1.TrackResponse{Instance: s.members.Self().ID},
		Queue:     p.out,
		Size:      edgeMessage.size,
		Pack:      p.pack,
		Heartbeat: func() *meshv1.TrackResponse { return &meshv1.TrackResponse{} },
		Handle:    p.handle,
	}.Server(ctx, stream)

	p.ended()
	if errors.Is(err, errBehind) {
		s.metrics.cutOff(ctx, cutEdge)
	}
	return ending(err)
}

// edgePort is the stream of one edge. It implements [store.Port] and [census.Port].
//
// It waits for the hello while edge is nil, is attached after it, and is over when the stream has ended. A message
// changes the store only while the stream is not over, and is the current one of its edge.
type edgePort struct {
	// Static after construction.
	store  *presenceStore
	events *events.Sender
	kick   context.CancelCauseFunc
	out    *queue.Queue[edgeMessage]

	states   atomic.Int64 // the number of states in out that do not count towards its limit
	reserves bool         // the state that is being sent is one of them; guarded by the mutex of the store

	// mu guards the fields below. It is locked before the mutex of the store.
	mu   sync.Mutex
	edge *store.Edge // set with the mutex of the store too
	over bool        // the stream has ended, but its receiver may still run
}

// Send implements [store.Port]. A state is the whole list of a topic, in updates from a Reset to a Complete.
//
// A new stream or owner sends the states of all topics. If they overflowed the queue, the stream would end, and the
// next one would overflow too. So the queue has room for one state of each topic, besides its limit.
func (p *edgePort) Send(u *meshv1.TrackUpdate) {
	if u.GetReset_() && p.states.Load() < int64(p.edge.Topics()) {
		p.states.Add(1)
		p.reserves = true
	}

	p.push(edgeMessage{update: u, reserved: p.reserves})
	if u.GetComplete() {
		p.reserves = false
	}
}

// pack frees the room of the states that it packs.
func (p *edgePort) pack(items []edgeMessage) *meshv1.TrackResponse {
	for _, s := range items {
		if s.reserved && s.update.GetComplete() {
			p.states.Add(-1)
		}
	}
	return packMessages(items)
}

// Store implements [census.Port].
func (p *edgePort) Store(m *meshv1.Occupancy) { p.push(edgeMessage{last: m}) }

func (p *edgePort) push(s edgeMessage) {
	if err := p.out.Push(s); err != nil {
		p.kick(errBehind)
	}
}

// handle processes one message. An error ends the stream.
func (p *edgePort) handle(m *meshv1.TrackRequest) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.over {
		return io.EOF
	}
	if p.edge == nil {
		if err := p.attach(m.GetHello()); err != nil {
			return err
		}
	}

	current := true
	p.store.do(func(l *store.Store, now time.Time) {
		current = l.Current(p.edge, p)
		if !current {
			return
		}
		for _, step := range m.GetSteps() {
			switch step := step.GetStep().(type) {
			case *meshv1.TrackStep_Change:
				l.Change(p.edge, step.Change, now)
			case *meshv1.TrackStep_Announcing:
				l.Announcing(p.edge, now)
			case *meshv1.TrackStep_Announced:
				l.Announced(p.edge, step.Announced, now)
			}
		}
	})
	if !current {
		return errLaterStream
	}

	p.events.Do(func(c *census.Census, now time.Time) {
		for _, step := range m.GetSteps() {
			c.Step(p, step, now)
		}
	})

	if m.GetSeq() > 0 {
		p.push(edgeMessage{taken: m.GetSeq()})
	}
	return nil
}

func (p *edgePort) attach(hello *meshv1.TrackHello) error {
	var replaced store.Port
	var err error
	p.store.do(func(l *store.Store, now time.Time) {
		p.edge, replaced, err = l.Attach(hello, p, now)
		if err == nil {
			p.events.Do(func(c *census.Census, _ time.Time) { c.Attach(hello, p) }) // both must have the same current stream
		}
	})

	if earlier, ok := replaced.(*edgePort); ok {
		earlier.kick(errLaterStream)
	}

	switch {
	case errors.Is(err, store.ErrNoEdge):
		return status.Errorf(codes.InvalidArgument, "presence: the first message must be a hello: %v", err)
	case errors.Is(err, store.ErrEarlierIncarnation):
		return status.Errorf(codes.FailedPrecondition, "presence: %v", err)
	case err != nil:
		return status.Errorf(codes.ResourceExhausted, "presence: %v", err)
	}
	return nil
}

// ended keeps the presences of the edge for a moment, because it usually reconnects.
func (p *edgePort) ended() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.over = true
	if p.edge != nil {
		p.store.do(func(l *store.Store, now time.Time) { l.Detach(p.edge, p, now) })
		p.events.Do(func(c *census.Census, now time.Time) { c.Detach(p, now) })
	}
}

// packMessages combines several messages into one. The last acknowledgement includes all
// earlier ones.
func packMessages(items []edgeMessage) *meshv1.TrackResponse {
	m := &meshv1.TrackResponse{}
	for _, s := range items {
		switch {
		case s.update != nil:
			m.Updates = append(m.Updates, s.update)
		case s.last != nil:
			m.Store = append(m.Store, s.last)
		default:
			m.Taken = s.taken
		}
	}
	return m
}
