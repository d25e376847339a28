// Package attach serves the streams of edges. It translates between messages and the
// exchange, which decides which edge receives what.
//
// Each stream has two goroutines: the handler of gRPC sends, and a second one receives.
// All messages to an edge pass through one bounded queue, so a delivery precedes the
// acknowledgement of its own publish. overload.go handles an edge that is too slow for its
// deliveries. Other messages do not count towards the limit. [Server.Call] has its own
// limits.
//
// Deliveries are buffered until the edge confirms them. After a stream breaks, the next
// stream continues after the last delivery that arrived. Clients do not notice the
// interruption.
//
// In this package, a session is one numbered sequence of deliveries to an edge, and can span several streams. It is
// unrelated to the session of a client.
package attach

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/tally"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// DefaultQueueBytes is the default limit for the queue to one edge.
const DefaultQueueBytes = 64 << 20

var (
	errReplaced = status.Error(codes.Aborted, "a later stream of this edge has replaced this stream")
	errOver     = errors.New("the stream has ended")
	errOutside  = status.Error(codes.Unavailable, "the other edges serve routers that this one does not know; check its option join")
)

// Server serves the Attach method of MeshService.
type Server struct {
	// Static after construction.
	exchange   *exchange.Exchange
	hello      *meshv1.Hello
	queueBytes int
	log        *slog.Logger
	groups     Groups // may be nil

	overrides choice.Latest // of operators, which the router only passes from edge to edge

	attaching sync.Mutex // makes the exchange and streams agree on the current stream of an edge

	mu      sync.Mutex             // guards the fields below
	streams map[string]*edgeStream // of attached edges, by id
	opaque  map[string]*edgeStream // the same, by [cluster.OpaqueID]
	leaving bool
}

// New returns a server for edges. hello describes this router. queueBytes limits the
// deliveries that wait for one edge.
func New(x *exchange.Exchange, hello *meshv1.Hello, queueBytes int, log *slog.Logger) *Server {
	return &Server{
		exchange: x, hello: hello, queueBytes: queueBytes, log: log,
		streams: map[string]*edgeStream{}, opaque: map[string]*edgeStream{},
	}
}

// Groups follows which routers the edges serve, in order to notice routers that have split into groups that do not
// know each other. These are not the groups of edges that operators address.
type Groups interface {
	// Deters reports whether to reject a bootstrap stream, with which an edge only asks for a view. An edge stays with
	// the first router that responds, so a router outside the fleet lets the others respond first.
	Deters(edge string, now time.Time) bool
	// Adopted receives the ready routers of each view that an edge adopts.
	Adopted(edge string, routers []string, now time.Time)
	// Detached follows the end of the edge's current stream.
	Detached(edge string)
}

// ReportTo sets the receiver of these events. Call it before s serves.
func (s *Server) ReportTo(groups Groups) { s.groups = groups }

// Attach serves one edge until its stream ends or a later one replaces it.
func (s *Server) Attach(stream meshv1.MeshService_AttachServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)

	p := &edgeStream{server: s, out: queue.New(s.queueBytes, item.cost), kick: cancel}
	newOverrides := choice.Changes(s.overrides.Get)
	heartbeat := func() *meshv1.AttachResponse {
		return &meshv1.AttachResponse{
			Heartbeat: true, Overrides: newOverrides(), Rounds: s.exchange.Absence.Rounds(), Tallies: p.newTallies(),
		}
	}

	err := pump.Stream[item, meshv1.AttachResponse, meshv1.AttachRequest]{
		First:     &meshv1.AttachResponse{Hello: s.hello, Overrides: newOverrides()},
		Queue:     p.out,
		Size:      item.size,
		Pack:      p.pack,
		Cut:       cut,
		Heartbeat: heartbeat,
		Handle:    func(m *meshv1.AttachRequest) error { return p.handle(ctx, m) },
	}.Server(ctx, stream)

	p.close(ctx, err)
	return pump.Status(err)
}

// attach makes p the current stream of its edge, for deliveries and for calls.
func (s *Server) attach(hello *meshv1.Hello, p *edgeStream) (replaced exchange.EdgeStream, err error) {
	s.attaching.Lock()
	defer s.attaching.Unlock()

	p.edge, replaced, err = s.exchange.Attach(hello, p)
	if err == nil {
		s.enter(p)
	} else if errors.Is(err, exchange.ErrEarlierIncarnation) {
		s.rejectedTwin(hello.GetId()) // A twin is an older process that still runs with the id of an attached edge.
	}
	return replaced, err
}

// edgeStream is the stream of one edge. It implements [exchange.EdgeStream], and passes through three states:
//
//   - It is new until the exchange accepts its hello. Until then, edge and kept are nil.
//   - While it is attached, each delivery goes to out, and also to kept until the edge confirms it.
//   - After it has ended, deliveries only go to kept, from which the next stream of the edge can continue.
type edgeStream struct {
	server  *Server
	out     *queue.Queue[item]
	kick    context.CancelCauseFunc
	edge    *exchange.Edge   // owned by the receiver after it is set
	last    *meshv1.Position // last delivery that the edge received on earlier streams; set before Attach
	kept    *kept            // set during Attach, under the lock of the exchange
	ended   atomic.Bool      // messages in out are no longer sent
	order   sync.Mutex       // out and kept must receive the deliveries of all topics in the same order
	gaps    map[string]bool  // topics with a gap notice in out; guarded by order
	delayed atomic.Int64     // until when confirmations count as late, in microseconds since 1970
	calls   calls
	twin    twin // guarded by the mutex of the server

	talliesSent tally.Cursor // owned by the sender

	mu   sync.Mutex // held while attaching and detaching
	over bool       // a hello that arrives now must not attach the stream
}

// handle processes one batch. The receiver may call it once more after the stream has
// ended.
func (p *edgeStream) handle(ctx context.Context, m *meshv1.AttachRequest) error {
	x := p.server.exchange
	x.Received() // Even a heartbeat shows that this router is not cut off.

	// A new router can become ready once its edges have attached, so it must know the absent routers by then.
	x.Absence.Learn(p.server.withinSite(m.GetAbsent()), m.GetRivals())
	if p.edge == nil {
		if err := p.attach(ctx, m.GetHello()); err != nil {
			return err
		}
	}

	x.Disconnects.Learn(m.GetTallies())
	if m.GetReceived() != 0 {
		p.kept.confirm(m.GetReceived())
	}

	for n, i := range m.GetInterest() {
		if fanout.Begins(i) {
			p.adopted(i.GetRouters())
		}
		view := p.edge.Interest(i)
		if n == len(m.GetInterest())-1 { // the last acknowledgement covers all
			p.acknowledge(m.GetInterest(), &meshv1.InterestAck{Seq: i.GetSeq(), View: view})
		}
	}

	p.noteDelay(m.GetPublishes())
	for _, publish := range m.GetPublishes() {
		x.Publish(exchange.FromEdge, p, publish)
	}

	if m.GetFenced() != 0 {
		p.edge.Fenced(m.GetFenced())
	}
	for _, a := range m.GetResponses() {
		p.calls.complete(a)
	}
	if o := m.GetOverrides(); o != nil {
		p.server.overrides.Offer(o)
	}
	return nil
}

// newTallies is part of every message, so no delivery can overtake a disconnect that the edge has missed.
func (p *edgeStream) newTallies() []*meshv1.Tally {
	return p.server.exchange.Disconnects.Latest.Changes(&p.talliesSent, time.Now())
}

// adopted reports the view of the edge, unless this stream has ended.
func (p *edgeStream) adopted(routers []string) {
	s := p.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.groups != nil && s.streams[p.edge.ID()] == p {
		s.groups.Adopted(p.edge.ID(), routers, time.Now())
	}
}

// withinSite leaves out the absent routers of other sites, because the bridge reports what it loses.
func (s *Server) withinSite(absent []*meshv1.AbsentRouter) []*meshv1.AbsentRouter {
	return slices.DeleteFunc(slices.Clone(absent), func(r *meshv1.AbsentRouter) bool {
		return r.GetSite() != "" && r.GetSite() != s.hello.GetSite()
	})
}

func (p *edgeStream) attach(ctx context.Context, hello *meshv1.Hello) error {
	if hello.GetId() == "" {
		return status.Error(codes.InvalidArgument, "the first message must be a hello with an id")
	}
	if err := p.server.checkVersion(ctx, hello); err != nil {
		return err
	}
	if groups := p.server.groups; groups != nil && hello.GetBootstrap() && groups.Deters(hello.GetId(), time.Now()) {
		return errOutside
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over {
		return errOver
	}

	p.last = hello.GetReceived()
	replaced, err := p.server.attach(hello, p)
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	if earlier, ok := replaced.(*edgeStream); ok {
		earlier.kick(errReplaced)
	}

	p.server.log.InfoContext(ctx, "edge attached",
		"edge", hello.GetId(), "incarnation", hello.GetIncarnation(), "version", hello.GetVersion(),
		"replaces", replaced != nil)
	return nil
}

// closedByEdge reports whether a stream ended from the other side: the edge has closed it, or its connection broke.
func closedByEdge(reason error) bool {
	return reason == nil || errors.Is(reason, context.Canceled) || status.Code(reason) == codes.Canceled
}

func (p *edgeStream) close(ctx context.Context, reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.over = true
	p.ended.Store(true)
	if p.edge != nil {
		p.server.exit(p)
		p.calls.end()
		if !closedByEdge(reason) { // The edge may only be paused.
			p.edge.StreamSilent()
		}
		p.edge.StreamLost()

		level := slog.LevelInfo
		if errors.Is(context.Cause(ctx), errReplaced) { // The edge is still attached. Every start of an edge does this.
			level = slog.LevelDebug
		}
		p.server.log.Log(ctx, level, "edge detached", "edge", p.edge.ID(), "reason", cmp.Or(reason, io.EOF))
	}
}

// Continue implements [exchange.EdgeStream]. The session of the earlier stream goes on only if it still has every
// delivery after the last one that the edge received.
func (p *edgeStream) Continue(earlier exchange.EdgeStream) {
	if old, ok := earlier.(*edgeStream); ok {
		if p.last.GetSession() != old.kept.session { // the edge sent its hello before this session began
			p.last = nil
		}

		rest, complete := old.kept.after(p.last)
		if complete {
			p.kept = old.kept

			// Deliveries carry no numbers, so the edge counts them from a position. The first position precedes the
			// repeated deliveries, and the second one tells the edge that the repetition is complete.
			p.push(item{next: &meshv1.Position{Session: p.kept.session, Number: p.last.GetNumber() + 1}})
			for _, b := range rest {
				p.push(item{delivery: b, again: true})
			}
			next := p.last.GetNumber() + 1 + uint64(len(rest))
			p.push(item{next: &meshv1.Position{Session: p.kept.session, Number: next}})
			return
		}
	}

	// The new session shows the edge that deliveries may be missing.
	p.kept = newKept(p.server.queueBytes)
	p.push(item{next: &meshv1.Position{Session: p.kept.session, Number: 1}})
}

// Deliver implements [exchange.EdgeStream]. While the stream runs, only a full queue loses a delivery: what kept has
// to forget is still sent, and is missed only if the stream breaks. After its end, kept has the only copy.
func (p *edgeStream) Deliver(b *meshv1.Broadcast) bool {
	p.order.Lock()
	defer p.order.Unlock()

	if p.ended.Load() {
		return p.kept.add(b)
	}

	err := p.out.Push(item{delivery: b})
	if err != nil {
		return p.overflow(b)
	}
	p.kept.add(b)
	return true
}

// Done implements [exchange.EdgeStream].
func (p *edgeStream) Done(seq uint64, o publish.Outcome) { p.push(item{seq: seq, refused: o.Error}) }

// Fence implements [exchange.EdgeStream].
func (p *edgeStream) Fence(number uint64) { p.push(item{fence: number}) }

// View implements [exchange.EdgeStream].
func (p *edgeStream) View(v *meshv1.View) { p.push(item{view: v}) }

// push queues a message that is not a delivery and must not be dropped.
func (p *edgeStream) push(it item) { p.out.Add(it) }
