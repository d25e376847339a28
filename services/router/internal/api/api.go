// Package api implements skein.router.v1, the API for backends. It validates requests,
// passes messages to package exchange, and converts the results to gRPC status codes.
//
// [PresenceServer] serves skein.presence.v1 at a router, so that backends need the address of routers only. It forwards
// each call to a presence instance, which forwards it to the owner of the topic if necessary.
//
// The files about subscriptions use these terms:
//
//   - The confirmation is the response Subscribed. It promises the backend every later message, or a sign of its loss.
//   - The head is the latest position in the history of a topic. A feed follows one such history (feed.go).
//   - A cut is the point at which a subscription moves between routers: the old router delivers the messages before
//     it, and the new one the rest. See [fanout.Cuts] and package handover.
package api

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/telemetry"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/handover"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// MaxBatch is the maximum number of messages in one PublishBatch.
const MaxBatch = limits.List

// DefaultQueueBytes is the default of [Config.QueueBytes].
const DefaultQueueBytes = 8 << 20

// Config of the API.
type Config struct {
	ID          string // of this router
	Incarnation uint64 // of this router
	Site        string // of this router; may be empty
	QueueBytes  int    // maximum size of the queue of one subscriber

	Namespaces func() *namespace.Set // the current ones, for their rules about publishes; may be nil
	Late       *solo.Late            // exceptions to [Server.Refuse]; nil for none

	Sessions *handover.Sessions // serves subscriptions with a resume token; nil ignores the token
	Eraser   Eraser             // nil leaves ClearHistory unimplemented

	Peer func(id string) (grpc.ClientConnInterface, bool) // returns the connection to another router
}

// Server implements RouterService. All methods may be called concurrently.
//
// It accepts publishes until [Server.Refuse], which is final. From then on, inFlight only falls, because the calls
// that [Config.Late] still accepts are not counted.
type Server struct {
	routerv1.UnimplementedRouterServiceServer

	config    Config
	exchange  *exchange.Exchange
	tracer    telemetry.Tracer
	edges     Edges
	histories Histories
	locating  *semaphore.Weighted // see [maxLocating]
	warnings  *openWarnings

	disconnects atomic.Uint64 // the number of the last one that went to all edges

	mu       sync.Mutex // guards the fields below
	refusing bool
	inFlight int // calls that publish
}

// New returns the API of an exchange.
func New(x *exchange.Exchange, edges Edges, histories Histories, tracer telemetry.Tracer, c Config) *Server {
	s := &Server{config: c, exchange: x, tracer: tracer, edges: edges, histories: histories}
	s.locating = semaphore.NewWeighted(maxLocating)
	s.warnings = &openWarnings{counts: map[string]int{}}

	if c.Sessions != nil {
		c.Sessions.Open = s.open
	}
	return s
}

// topics returns the namespaces, or nil if the router knows none.
func (s *Server) topics() *namespace.Set {
	if s.config.Namespaces == nil {
		return nil
	}
	return s.config.Namespaces()
}

// Refuse rejects all further publishes, because this router will not receive their
// results any more. Calls in flight continue, see [Server.Idle].
func (s *Server) Refuse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusing = true
}

// stopping reports whether [Server.Refuse] was called.
func (s *Server) stopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refusing
}

// Idle reports whether no call that began to publish before [Server.Refuse] is in flight.
func (s *Server) Idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inFlight == 0
}

// enter begins a call that publishes. If it returns true, the caller must call leave after the call.
func (s *Server) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.refusing {
		s.inFlight++
	}
	return !s.refusing
}

func (s *Server) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
}

// checkLate returns the error for a call after [Server.Refuse], unless late accepts it.
func (s *Server) checkLate(ctx context.Context, late *solo.Late, messages ...*routerv1.PublishRequest) error {
	if late != nil {
		allOutlastProcess := !slices.ContainsFunc(messages, s.endsWithProcess)
		accepted := late.Accepts(ctx, allOutlastProcess)
		if accepted {
			return nil
		}
	}
	return grpccall.NotPublished.Status(codes.Unavailable, "router "+s.config.ID+" is stopping, use another router or try again").Err()
}

// endsWithProcess reports whether the next process will not have a message. It needs [Config.Late].
func (s *Server) endsWithProcess(m *routerv1.PublishRequest) bool {
	p, invalid := s.prepare(m, new(lastObject))
	stored := s.config.Late.Store && invalid == nil && s.histories.Has(m.GetTopic()) && !p.GetBroadcast().GetSkipHistory()
	return !stored
}

// result receives the outcome of one publish. It implements [publish.Origin].
type result chan publish.Outcome

// Done implements [publish.Origin].
func (r result) Done(_ uint64, o publish.Outcome) { r <- o } // has room for one

// Publish implements skein.router.v1.
func (s *Server) Publish(ctx context.Context, req *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
	p, invalid := s.prepare(req, new(lastObject))
	if invalid != nil {
		return nil, invalid.Err()
	}

	inTime := s.enter()
	if inTime {
		defer s.leave()
	} else if err := s.checkLate(ctx, s.config.Late, req); err != nil {
		return nil, err
	}

	done := make(result, 1)
	s.publishRequest(ctx, req, done, p)

	select {
	case o := <-done:
		if err := explain(o).Err(); err != nil {
			return nil, err
		}
		return &routerv1.PublishResponse{Owner: o.Owner, Cursor: cursorOf(o.Position), Warning: s.warning(req, inTime)}, nil
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
}

// numbered receives the outcomes of several publishes by their index. It implements
// [publish.Origin].
type numbered chan numberedOutcome

type numberedOutcome struct {
	index   uint64
	outcome publish.Outcome
}

// Done implements [publish.Origin].
func (n numbered) Done(seq uint64, o publish.Outcome) { n <- numberedOutcome{seq, o} } // has room for all

// PublishBatch implements skein.router.v1.
func (s *Server) PublishBatch(ctx context.Context, req *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
	results, err := s.publishAll(ctx, req.GetMessages(), s.config.Late, s.prepare)
	if err != nil {
		return nil, err
	}
	return &routerv1.PublishBatchResponse{Results: results}, nil
}

// preparer converts the message of a backend to a publish, or returns why it is invalid.
type preparer func(*routerv1.PublishRequest, *lastObject) (*meshv1.Publish, *status.Status)

// publishAll publishes messages without waiting in between, and returns the result of each.
func (s *Server) publishAll(
	ctx context.Context, messages []*routerv1.PublishRequest, late *solo.Late, prepare preparer,
) ([]*routerv1.PublishResult, error) {
	if len(messages) > MaxBatch {
		return nil, badField("messages", "must be at most %d, got %d", MaxBatch, len(messages)).err()
	}

	inTime := s.enter()
	if inTime {
		defer s.leave()
	} else if err := s.checkLate(ctx, late, messages...); err != nil {
		return nil, err
	}

	results := make([]*routerv1.PublishResult, len(messages))
	done := make(numbered, len(messages))
	last := new(lastObject)
	waiting := 0
	for i, m := range messages {
		p, invalid := prepare(m, last)
		if invalid != nil {
			s.traceInvalid(ctx, m, invalid)
			results[i] = &routerv1.PublishResult{Error: publishError(invalid)}
			continue
		}

		waiting++
		p.Seq = uint64(i)
		s.publishRequest(ctx, m, done, p)
	}

	errs := map[publish.Outcome]*routerv1.PublishError{} // shared, so that a rejection costs less than a publish
	for ; waiting > 0; waiting-- {
		select {
		case d := <-done:
			if known := errs[d.outcome]; known != nil {
				results[d.index] = &routerv1.PublishResult{Error: known}
			} else {
				results[d.index] = resultOf(d.outcome)
				if failed := results[d.index].GetError(); failed != nil {
					errs[d.outcome] = failed
				}
			}
			results[d.index].Warning = s.warning(messages[d.index], inTime)
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	return results, nil
}
