package peers

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

var (
	errOver     = errors.New("the stream has ended")
	errReplaced = status.Error(codes.Aborted, "a later stream of this router has replaced this stream")
)

// Peer serves the stream that another router opened, until it ends.
func (m *Mesh) Peer(stream meshv1.MeshService_PeerServer) error {
	// The queue has only responses. Their number is limited by the number of requests
	// that the peer itself waits for.
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	a := &accepted{
		exchange: m.exchange, joining: m.joining, log: m.config.Log,
		out: queue.New(math.MaxInt, response.cost), end: cancel,
	}
	defer a.close()

	err := pump.Stream[response, meshv1.PeerResponse, meshv1.PeerRequest]{
		First:     &meshv1.PeerResponse{Hello: m.hello()},
		Queue:     a.out,
		Size:      func(response) int { return responseSize },
		Pack:      packResponse,
		Heartbeat: func() *meshv1.PeerResponse { return &meshv1.PeerResponse{Heartbeat: true} },
		Handle:    a.handle,
	}.Server(ctx, stream)
	return pump.Status(err)
}

// accepted is a stream that a peer opened. It implements [publish.Origin] for publishes
// that the peer forwards.
type accepted struct {
	exchange *exchange.Exchange
	joining  func() bool
	log      *slog.Logger
	out      *queue.Queue[response]
	end      context.CancelCauseFunc // of the stream
	in       *exchange.Inbound       // owned by the receiver after it is set

	mu   sync.Mutex // held while accepting and dismissing
	over bool
}

// handle processes one batch. The receiver may call it once more after the stream has
// ended.
func (a *accepted) handle(m *meshv1.PeerRequest) error {
	a.exchange.Received()
	if a.in == nil {
		if err := a.accept(m.GetHello()); err != nil {
			return err
		}
	}

	a.exchange.Disconnects.Learn(m.GetTallies())

	// A peer interrupts its subscriptions if this router has served without their filters, which a joining router has
	// not. The state is read before m is applied, because m can let this router become ready.
	joining := m.GetSubscriptions() != nil && a.joining()
	if hasState(m) {
		a.exchange.HandlePeerState(a.in, m)
	}
	for _, f := range m.GetForwards() {
		a.exchange.Forward(a.in, f)
	}
	for _, b := range m.GetDeliveries() {
		a.exchange.DeliverFrom(a.in, b)
	}
	if m.GetReleased() != 0 {
		a.exchange.Released(a.in, m.GetReleased())
	}

	if s := m.GetSubscriptions(); s.GetSeq() != 0 { // last, because it also acknowledges all other fields
		a.out.Add(response{subscriptions: s.GetSeq(), joining: joining})
	}
	return nil
}

// hasState reports whether m has more than publishes, deliveries and a release.
func hasState(m *meshv1.PeerRequest) bool {
	return m.GetSubscriptions() != nil || m.GetEdges() != nil || m.GetMissed() || m.GetHello() != nil ||
		len(m.GetHistories()) > 0 || len(m.GetHistoryResponses()) > 0 || m.GetHistoryQuery() != nil || m.GetNoHistories() != 0 || len(m.GetHistoryNotes()) > 0 ||
		len(m.GetCuts()) > 0 || m.GetAbsence() != nil || m.GetStoreReach() != nil || len(m.GetEdgeChanges()) > 0
}

func (a *accepted) accept(hello *meshv1.Hello) error {
	if hello.GetId() == "" {
		return status.Error(codes.InvalidArgument, "the first message must be a hello with an id")
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.over {
		return errOver
	}

	in, replaced, err := a.exchange.Accept(hello, a)
	if err != nil {
		a.log.Error("router rejected", "peer", hello.GetId(), "incarnation", hello.GetIncarnation(), "error", err)
		return status.Error(codes.FailedPrecondition, err.Error())
	}

	a.in = in
	if earlier, ok := replaced.(*accepted); ok {
		earlier.end(errReplaced)
	}
	return nil
}

func (a *accepted) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.over = true
	if a.in != nil {
		a.exchange.Dismiss(a.in)
	}
}

// Done implements [publish.Origin].
func (a *accepted) Done(seq uint64, o publish.Outcome) {
	a.out.Add(response{seq: seq, refused: o.Error, reason: o.Reason, uncertain: o.Uncertain, repeated: o.Repeated, position: o.Position})
}

// response is a response to a peer: the outcome of a forwarded publish, or the seq of
// subscriptions that this router has stored.
type response struct {
	seq           uint64
	refused       meshv1.PublishError
	reason        string
	uncertain     bool
	repeated      bool
	position      channel.Position // of the publish in the history of its topic
	subscriptions uint64
	joining       bool // this router was still joining when it received these subscriptions
}

const responseSize = 16 // on the wire, roughly

func (response) cost() int { return responseSize }

func packResponse(items []response) *meshv1.PeerResponse {
	m := &meshv1.PeerResponse{}
	for _, it := range items {
		if it.subscriptions != 0 {
			m.SubscriptionsAck = it.subscriptions
			m.Joining = m.GetJoining() || it.joining
			continue
		}
		m.Acks = append(m.Acks, &meshv1.PublishAck{
			Seq: it.seq, Error: it.refused, Reason: it.reason, Uncertain: it.uncertain, Repeated: it.repeated, Epoch: it.position.Epoch, Offset: it.position.Offset,
		})
	}
	return m
}
