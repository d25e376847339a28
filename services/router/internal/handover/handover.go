// Package handover lets the subscriptions of backends outlive planned stops of routers.
//
// A subscription with a resume token is a session. It numbers its responses (backlog.go), and runs at
// one router, with or without a stream. Another router takes it by subscribing to the same topics,
// dividing the messages at a cut (see [fanout.Cuts]), and copying the backlog (move.go). That happens
// twice in a restart:
//
//  1. Before a router leaves, it makes a successor take its sessions. It relays the responses of the
//     successor until its own streams end, so the stop does not wait for a backend.
//  2. The backend sends its token to any router, which finds the session and takes it (stream.go).
//
// # Terms
//
//   - A cut divides the messages between the two routers: the old one delivers those before it, the new one the rest.
//   - A reader is the number that a backlog gives to a stream. Only the latest reader can take responses.
//   - The confirmation is the response Subscribed. It begins each stream, and tells the backend whether the stream
//     continues without a loss. A backend gets only one on a stream, so a later loss may have to end that stream;
//     see confirm.go.
//   - An erasure is the clearing of a topic's history, which also removes its messages from backlogs; see erase.go.
//   - A notice is the response that reports erased messages to the backend; see [ErasureNotice].
//   - In a relay, a stopping router keeps the stream of its backend open, and feeds it from the session's new router.
package handover

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
)

const (
	// HoldTime is how long a session waits for its backend after a planned stop.
	HoldTime = time.Minute
	// MoveTime limits the move of a session, and so the delay of a stop.
	MoveTime = 5 * time.Second

	idLength = 20 // characters of 5 random bits
)

var (
	errStopping = status.Error(codes.Unavailable, "this router is leaving")
	errNotReady = status.Error(codes.Unavailable, "this router is not connected to all routers yet; try again")
	errMoved    = status.Error(codes.Unavailable, "the subscription has moved to another router")
	errUnknown  = status.Error(codes.NotFound, "the subscription does not exist any more")
	errLost     = status.Error(codes.Aborted, "the subscription could not move, messages may be lost: subscribe again")
)

// Stream receives the responses of a subscription.
type Stream interface {
	Context() context.Context
	Send(response *routerv1.SubscribeResponse) error
}

// Source is a subscription at the exchange of this router. Only Gate may be called during Run.
type Source interface {
	Gate() *fanout.Gate
	// Establish returns when every router delivers to this subscription, and its topics have their positions.
	Establish(ctx context.Context) error
	// Run sends the responses that follow Subscribed. When last is closed, it sends the remaining ones
	// and returns nil.
	Run(out Stream, last <-chan struct{}) error
	// Positions returns how far Run has followed the histories of topics.
	Positions() []*meshv1.TopicPosition
	// Continue makes Run begin at the positions of an earlier source, instead of the cursors of the request.
	Continue(positions []*meshv1.TopicPosition)
	// Close unsubscribes.
	Close()
}

// Opener subscribes to the topics of a request. atCut is set if the source continues a session of another router. Its
// gate then admits no message before the cut.
type Opener func(request *routerv1.SubscribeRequest, atCut bool) (Source, error)

// Config connects the sessions with their router.
type Config struct {
	ID         string // of this router
	QueueBytes int    // maximum size of the queue of one source
	Log        *slog.Logger
	View       func() *meshv1.View
	Suspects   func() []string // the routers that are unreachable
	Settled    func() bool     // this router can take over subscriptions
	Conn       func(router string) (grpc.ClientConnInterface, bool)
}

// Sessions has the sessions of one router. All methods may be called concurrently.
type Sessions struct {
	meshv1.UnimplementedHandoverServiceServer

	// Open must be set before the first call.
	Open Opener

	config   Config
	memory   *memory
	erasures erasures
	running  sync.WaitGroup
	relays   atomic.Int64 // streams that this router relays

	mu       sync.Mutex // guards the fields below
	byID     map[string]*session
	stopping bool
}

// session is a subscription that does not depend on one stream. Its channels mark its states:
//
//   - It is listed from its start, but has no reader before arrived is closed.
//   - It then runs here. If it has no stream for [HoldTime], it ends.
//   - While another router takes it, last and then drained are closed, and the backlog is copied.
//
// It can end in any state. The cause of ctx says why, and gone is closed last.
type session struct {
	// Static after construction.
	id      string
	request *routerv1.SubscribeRequest
	backlog *backlog
	ctx     context.Context //nolint:containedctx // the life of the session
	end     context.CancelCauseFunc

	source  Source        // set before arrived is closed
	arrived chan struct{} // closed when the session runs at this router
	last    chan struct{} // closed when the source has all messages before a cut
	drained chan struct{} // closed when the backlog has them too
	gone    chan struct{} // closed when the session has ended, and is not listed any more

	// Guarded by the mutex of the sessions.
	giving bool        // another router is taking it
	expiry *time.Timer // runs while it has no stream
}

// New returns a router's sessions.
func New(c Config) *Sessions {
	return &Sessions{config: c, memory: newMemory(c.QueueBytes), byID: map[string]*session{}}
}

// Run ends all sessions when ctx ends.
func (s *Sessions) Run(ctx context.Context) error {
	<-ctx.Done()
	for _, se := range s.stop() {
		se.end(errStopping)
	}
	s.running.Wait()
	return nil
}

// stop rejects new sessions, and returns the present ones.
func (s *Sessions) stop() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	return slices.Collect(maps.Values(s.byID))
}

func (s *Sessions) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// origin says where a session comes from.
type origin struct {
	id     string // of the session; empty for a new one
	router string // that has it; empty if that is unknown
}

// obtain returns a session when it runs at this router. It fails with errUnknown if no router gives it.
func (s *Sessions) obtain(ctx context.Context, from origin, request *routerv1.SubscribeRequest) (*session, error) {
	for {
		se, started, err := s.start(from, request)
		if err != nil {
			return nil, err
		}

		arrived := se.arrived
		if isClosed(se.last) { // another router has it, and this one is about to learn that
			arrived = nil
		}

		select {
		case <-arrived:
			return se, nil
		case <-se.gone:
			if started { // otherwise another call has failed, which may have looked elsewhere
				return nil, context.Cause(se.ctx)
			}
		case <-ctx.Done():
			if from.id == "" { // nobody has its token
				se.end(ctx.Err())
			}
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// start returns a session of this router, or begins to get it.
func (s *Sessions) start(from origin, request *routerv1.SubscribeRequest) (se *session, started bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	se = s.byID[from.id]
	switch {
	case se != nil && !sameTopics(se.request, request):
		return nil, false, errUnknown
	case se != nil:
		return se, false, nil
	case s.stopping:
		return nil, false, errStopping
	}

	se = &session{
		id: from.id, request: request,
		arrived: make(chan struct{}), last: make(chan struct{}),
		drained: make(chan struct{}), gone: make(chan struct{}),
	}
	if se.id == "" {
		se.id = rand.Text()[:idLength]
	}

	se.backlog = newBacklog(s.memory)
	se.backlog.erasures = &s.erasures
	for topic, hasCursor := range patterns(request) {
		if hasCursor {
			se.backlog.cursors[topic] = ""
		}
	}
	se.ctx, se.end = context.WithCancelCause(context.Background()) //nolint:forbidigo // it outlives the call

	s.byID[se.id] = se
	s.running.Go(func() {
		reason := s.run(se, from)
		se.end(reason)
		se.backlog.release()
		s.remove(se)
	})
	return se, true, nil
}

// run is the life of a session at this router. It returns why that has ended.
func (s *Sessions) run(se *session, from origin) (err error) {
	se.source, err = s.Open(se.request, from.id != "")
	if err != nil {
		return err
	}
	defer se.source.Close()

	acknowledge := func() {}
	if from.id == "" {
		err = se.source.Establish(se.ctx)
	} else {
		acknowledge, err = s.fetch(se, from.router)
	}
	if err != nil {
		return err
	}

	s.hold(se)
	close(se.arrived)
	acknowledge()

	context.AfterFunc(se.ctx, func() { se.backlog.end(context.Cause(se.ctx)) })
	if err := se.source.Run(se, se.last); err != nil {
		return err
	}

	close(se.drained)
	<-se.ctx.Done()
	return context.Cause(se.ctx)
}

func (s *Sessions) remove(se *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if se.expiry != nil {
		se.expiry.Stop()
	}
	delete(s.byID, se.id)
	close(se.gone)
}

// hold ends a session after [HoldTime], unless a stream attaches.
func (s *Sessions) hold(se *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	se.expiry = time.AfterFunc(HoldTime, func() { se.end(errLost) })
}

// Context implements [Stream].
func (se *session) Context() context.Context { return se.ctx }

// Send implements [Stream].
func (se *session) Send(r *routerv1.SubscribeResponse) error { return se.backlog.add(r) }

// sameTopics reports whether two requests select the same messages. A token gives no access to other
// topics than the API key of its request allows.
func sameTopics(a, b *routerv1.SubscribeRequest) bool { return maps.Equal(patterns(a), patterns(b)) }

// patterns returns for each pattern of a request whether it has a cursor.
func patterns(request *routerv1.SubscribeRequest) map[string]bool {
	all := map[string]bool{}
	for _, t := range request.GetTopics() {
		all[t.GetPattern()] = all[t.GetPattern()] || t.Since != nil
	}
	return all
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
