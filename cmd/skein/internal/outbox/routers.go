package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/limits"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// roundTime is the time after which a round starts no further call. It bounds how long a busy
// topic delays the others.
const roundTime = 100 * time.Millisecond

// routers publishes rows, and sets their outcomes. All methods may be called concurrently.
type routers struct {
	conns   []*grpc.ClientConn
	timeout time.Duration
	log     *slog.Logger

	current   atomic.Uint64         // modulo len(conns), the index of the router in use
	refusal   atomic.Pointer[error] // of the API key; nil after a successful call
	published atomic.Int64
}

// together publishes rows that are sorted by rank. After a row has failed, the later rows of its
// topic stay untried.
func (p *routers) together(ctx context.Context, rows []*row) {
	rows = slices.DeleteFunc(slices.Clone(rows), (*row).malformed)
	stopped, noHistory := map[int64]bool{}, map[string]bool{}
	ordered := true // until a router of an earlier version responds
	for end := time.Now().Add(roundTime); len(rows) > 0 && time.Now().Before(end); {
		n := min(len(rows), limits.List)
		if ordered = ordered && p.inOrder(ctx, rows[:n]); !ordered {
			// PublishBatch can reject the first row of a topic and accept the second.
			if next := slices.IndexFunc(rows, func(r *row) bool { return r.rank != rows[0].rank }); next > 0 {
				n = next
			}
			p.publish(ctx, rows[:n], noHistory)
		}
		for _, r := range rows[:n] {
			if r.outcome == failed && stopped[r.topicHash] {
				r.outcome = untried
			} else if r.outcome == failed {
				stopped[r.topicHash] = true
			}
		}
		rows = slices.DeleteFunc(rows[n:], func(r *row) bool { return stopped[r.topicHash] })
	}
}

// inOrder publishes rows with one call. It returns false if the router does not have this method.
func (p *routers) inOrder(ctx context.Context, rows []*row) bool {
	req := &routerv1.PublishInOrderRequest{}
	for _, r := range rows {
		req.Messages = append(req.Messages, r.message(true))
	}
	results := p.call(ctx, len(rows), func(conn *grpc.ClientConn) (response, error) {
		return routerv1.NewOutboxServiceClient(conn).PublishInOrder(ctx, req)
	})
	if codeOf(results[0]) == codes.Unimplemented {
		return false
	}
	for i, result := range results {
		p.conclude(ctx, rows[i], result)
	}
	return true
}

// separately publishes each row with its own call, so that no row shares the fate of another.
func (p *routers) separately(ctx context.Context, rows []*row) {
	var calls sync.WaitGroup
	for _, r := range rows {
		calls.Go(func() { p.publish(ctx, []*row{r}, map[string]bool{}) })
	}
	calls.Wait()
}

// publish sends rows of different topics. Routers reject a key if no history stores the message,
// so those rows are sent again without one. noHistory collects topics that need no first attempt.
func (p *routers) publish(ctx context.Context, rows []*row, noHistory map[string]bool) {
	rows = slices.DeleteFunc(slices.Clone(rows), (*row).malformed)
	for keys := true; len(rows) > 0; keys = false {
		messages := make([]*routerv1.PublishRequest, len(rows))
		for i, r := range rows {
			messages[i] = r.message(keys && !noHistory[r.topic])
		}
		results := p.call(ctx, len(rows), func(conn *grpc.ClientConn) (response, error) {
			return routerv1.NewRouterServiceClient(conn).PublishBatch(ctx, &routerv1.PublishBatchRequest{Messages: messages})
		})
		var again []*row
		for i, result := range results {
			r := rows[i]
			if codeOf(result) == codes.FailedPrecondition && messages[i].GetIdempotencyKey() != "" {
				noHistory[r.topic] = strings.Contains(result.GetError().GetMessage(), "has no history") // or else only this event skips it
				again = append(again, r)
			} else {
				p.conclude(ctx, r, result)
			}
		}
		rows = again
	}
}

func codeOf(result *routerv1.PublishResult) codes.Code {
	return codes.Code(result.GetError().GetCode()) //nolint:gosec // a status code
}

// conclude sets the outcome of a row.
func (p *routers) conclude(ctx context.Context, r *row, result *routerv1.PublishResult) {
	switch code, reason := codeOf(result), result.GetError().GetMessage(); {
	case result.GetError() == nil:
		r.outcome = published
		p.published.Add(1)
		if warning := result.GetWarning(); warning != "" {
			p.log.WarnContext(ctx, "probably no client receives the row", "row", r.id, "warning", warning)
		}
	case code == codes.InvalidArgument:
		r.outcome, r.reason = invalid, reason
	default:
		r.outcome, r.reason = failed, fmt.Sprintf("%s (%s)", reason, code)
	}
}

type response interface {
	GetResults() []*routerv1.PublishResult
}

// call sends n messages, and returns one result for each, also if the whole call fails.
func (p *routers) call(ctx context.Context, n int, send func(*grpc.ClientConn) (response, error)) []*routerv1.PublishResult {
	var resp response
	err := p.try(ctx, func(conn *grpc.ClientConn) (err error) {
		resp, err = send(conn)
		return err
	})
	s := status.Convert(err)
	switch {
	case err == nil && len(resp.GetResults()) == n:
		p.refusal.Store(nil)
		return resp.GetResults()
	case err == nil:
		s = status.Newf(codes.Internal, "the router returned %d results for %d messages", len(resp.GetResults()), n)
	case s.Code() == codes.Unauthenticated:
		p.refusal.Store(new(fmt.Errorf("router: %s; check SKEIN_API_KEY and the certificate", s.Message())))
	case s.Code() == codes.InvalidArgument && n > 1: // the retries show which row is invalid
		s = status.New(codes.Aborted, s.Message())
	}
	result := &routerv1.PublishResult{Error: &routerv1.PublishError{Code: s.Proto().GetCode(), Message: s.Message()}}
	return slices.Repeat([]*routerv1.PublishResult{result}, n)
}

// try calls f with each router in turn, until one responds.
func (p *routers) try(ctx context.Context, f func(*grpc.ClientConn) error) (err error) {
	first := p.current.Load()
	for i := range uint64(len(p.conns)) {
		err = f(p.conns[(first+i)%uint64(len(p.conns))])
		if !unresponsive(err) {
			break
		}
		p.current.CompareAndSwap(first+i, first+i+1)
		if ctx.Err() != nil {
			break
		}
	}
	return err
}

func unresponsive(err error) bool {
	return status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
}

// ready returns the reason why no router would accept a row, or nil.
func (p *routers) ready(ctx context.Context) error {
	if refusal := p.refusal.Load(); refusal != nil {
		return *refusal
	}
	err := p.try(ctx, func(conn *grpc.ClientConn) error {
		_, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
		return err
	})
	if unresponsive(err) {
		return errors.New("router: " + status.Convert(err).Message())
	}
	return nil
}

// malformed marks a row as invalid if it cannot become a message, and reports whether it did.
// Routers check everything else.
func (r *row) malformed() bool {
	switch {
	case r.size > maxRowBytes:
		r.outcome, r.reason = invalid, fmt.Sprintf("the row has %d bytes, and a payload can have %d; publish a link to the data instead", r.size, limits.Payload)
	case r.payload != nil && r.binary != nil:
		r.outcome, r.reason = invalid, "payload and binary_payload are both set; set only one"
	}
	return r.outcome == invalid
}

func (r *row) message(withKey bool) *routerv1.PublishRequest {
	m := &routerv1.PublishRequest{
		Topic: r.topic, Event: r.event, ExcludeUser: r.excludeUser, ExcludeConnectionId: r.excludeConnection, SkipHistory: r.skipHistory,
		LatestKey: r.latestKey,
	}
	if withKey && !r.skipHistory && r.latestKey == "" {
		m.IdempotencyKey = cmp.Or(r.key, r.uuid)
	}
	if r.payload != nil {
		m.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: *r.payload}}
	} else if r.binary != nil {
		m.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: r.binary}}
	}
	return m
}
