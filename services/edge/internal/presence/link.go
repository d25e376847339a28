package presence

import (
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// target identifies one presence instance.
type target struct{ id, address string }

// link maintains a stream to one instance.
type link struct {
	target
	tracker *Tracker
	cancel  context.CancelFunc
}

func (t *Tracker) start(ctx context.Context, at target) *link {
	ctx, cancel := context.WithCancel(ctx)
	l := &link{target: at, tracker: t, cancel: cancel}
	stream := pump.Link{Name: "presences", Address: at.address, Peer: at.id,
		Dial: t.deps.Dial, Stream: l.attach, Log: t.deps.Log}
	t.running.Go(func() { stream.Run(ctx) })
	return l
}

// attach runs one stream over a new connection.
func (l *link) attach(ctx context.Context, conn *grpc.ClientConn, accepted pump.Accepted) error {
	t := l.tracker
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	s := &stream{target: l.target, core: t.core, accepted: accepted, kick: cancel, out: queue.New(math.MaxInt, cost)}
	s.grace = t.announcedGrace()
	hello := &meshv1.TrackHello{Edge: t.cfg.ID, Incarnation: t.cfg.Incarnation}
	if s.grace >= 0 {
		hello.EventsGraceMs = new(s.grace.Milliseconds())
	}

	err := pump.Stream[*meshv1.TrackStep, meshv1.TrackRequest, meshv1.TrackResponse]{
		First:     &meshv1.TrackRequest{Hello: hello},
		Queue:     s.out,
		Size:      size,
		Pack:      s.pack,
		Heartbeat: func() *meshv1.TrackRequest { return &meshv1.TrackRequest{} },
		Handle:    func(m *meshv1.TrackResponse) error { return t.handle(s, m) },
	}.Client(ctx, meshv1.NewTrackingServiceClient(conn).Track)

	t.do(func(c *core) {
		c.detach(l.id, s)
		if errors.Is(err, queue.ErrFull) {
			c.counts.cut++
		}
	})
	return err
}

// stream is one stream to an instance. It implements port.
type stream struct {
	// Static after construction.
	target
	core     *core
	accepted pump.Accepted
	kick     context.CancelCauseFunc
	out      *queue.Queue[*meshv1.TrackStep]
	grace    time.Duration // in its hello; see [Tracker.announcedGrace]

	instance string // id in its first response; owned by the receiver
	packed   uint64 // number of sent steps; owned by the sender

	// Guarded by the mutex of the tracker.
	pushed uint64 // number of steps
	taken  uint64 // number of acknowledged steps
	full   bool   // a step was dropped, so no later one may follow
}

// send implements port. If the queue is full, the stream ends, and the next one sends
// everything again. That must fit, so the limit grows with the edge.
func (s *stream) send(step *meshv1.TrackStep) {
	s.pushed++
	s.full = s.full || s.out.Cost() > s.core.cfg.QueueBytes+s.core.announcementBytes()
	if s.full {
		s.kick(queue.ErrFull)
		return
	}
	s.out.Add(step)
}

// progress implements port.
func (s *stream) progress() (sent, taken uint64) { return s.pushed, s.taken }

func (s *stream) pack(steps []*meshv1.TrackStep) *meshv1.TrackRequest {
	s.packed += uint64(len(steps))
	m := &meshv1.TrackRequest{Seq: s.packed}
	m.Steps = append(m.Steps, steps...) // the pump reuses the slice
	return m
}

// size returns the size of a step on the wire, in bytes.
func size(step *meshv1.TrackStep) int { return proto.Size(step) }

// Memory of a step in a queue, and of each presence in it, in bytes.
const (
	stepBytes     = 128
	presenceBytes = 16
)

// cost returns the memory of a step in the queue, in bytes. Its presences are shared with
// the replica.
func cost(step *meshv1.TrackStep) int {
	c := step.GetChange()
	items := len(c.GetPut()) + len(c.GetGone()) + len(c.GetMoving()) + len(c.GetUnverified())
	items += len(step.GetOccupancies().GetItems())
	return stepBytes + presenceBytes*items
}
