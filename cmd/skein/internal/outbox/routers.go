package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/limits"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const (
	// roundTime is the time after which a round starts no further call. It bounds how long a busy
	// topic delays the others.
	roundTime = 100 * time.Millisecond
	// maxCalls is the number of concurrent calls for single topics.
	maxCalls = 256
)

// routers sends rows to the fleet, and sets their outcomes. It uses one router until that one stops responding or
// rejects the reader, and then moves on to the next.
//
// There are two kinds of failure. One that concerns a row becomes the row's outcome. An outage, in which no router
// accepts any row, leaves the remaining rows untried, so that they do not all move to the retry worker. It is the only
// error that publishTogether, sendSeparately and act return.
//
// The workers, the claim and health checks call its methods concurrently, so all fields that change are atomic.
type routers struct {
	conns       []*grpc.ClientConn
	sendTimeout time.Duration
	// checkInTimeout does not follow failure_timeout, because the claim must reach another router before it expires.
	checkInTimeout time.Duration
	log            *slog.Logger

	current   atomic.Uint64         // modulo len(conns), the index of the router in use
	refusal   atomic.Pointer[error] // why a router rejected the API key or the whole API; nil after a successful send
	published atomic.Int64
}

// publishTogether publishes rows that are sorted by rank, with many topics in each call. After a row has failed, the
// later rows of its topic stay untried, as do all rows that are left after roundTime.
func (rs *routers) publishTogether(ctx context.Context, rows []*row) error {
	rows = slices.Clone(rows)
	stopped := map[int64]bool{}
	deadline := time.Now().Add(roundTime)

	for len(rows) > 0 {
		n := min(len(rows), limits.List)
		err := rs.publishInOrder(ctx, rows[:n])

		code := status.Code(err)
		switch {
		case err == nil:
		case code == codes.PermissionDenied && hasSeveralTopics(rows):
			// One forbidden topic fails the whole call.
			return rs.sendSeparately(ctx, slices.DeleteFunc(rows, (*row).done))
		case code == codes.Unavailable || rs.probeOutage(ctx, err):
			return rs.noteOutage(err)
		default:
			failAll(rows[:n], status.Convert(err))
		}

		stopFailedTopics(rows[:n], stopped)
		if time.Now().After(deadline) {
			break
		}
		rows = slices.DeleteFunc(rows[n:], func(r *row) bool { return stopped[r.topicHash] })
	}
	return nil
}

// stopFailedTopics adds the topics of failed rows to stopped. Only a topic's first failure counts, because a router
// fails the later rows just to keep their order.
func stopFailedTopics(rows []*row, stopped map[int64]bool) {
	for _, r := range rows {
		if r.outcome != failed {
			continue
		}
		if stopped[r.topicHash] {
			r.outcome = untried
		} else {
			stopped[r.topicHash] = true
		}
	}
}

func hasSeveralTopics(rows []*row) bool {
	return slices.ContainsFunc(rows, func(r *row) bool { return r.topicHash != rows[0].topicHash })
}

// failAll gives the error of a whole call to its rows.
func failAll(rows []*row, s *status.Status) {
	code := s.Code()
	if code == codes.InvalidArgument && len(rows) > 1 { // the retries show which row is invalid
		code = codes.Aborted
	}
	for _, r := range rows {
		if r.outcome == untried {
			r.fail(code, s.Message())
		}
	}
}

// sendSeparately sends each topic with its own calls, so that no topic shares the fate of another.
func (rs *routers) sendSeparately(ctx context.Context, rows []*row) error {
	topics := map[int64][]*row{}
	for _, r := range rows {
		topics[r.topicHash] = append(topics[r.topicHash], r)
	}

	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for _, rows := range topics {
		calls.Go(func() error {
			if rows[0].action == publishAction {
				return rs.publishTogether(ctx, rows)
			}
			return rs.act(ctx, rows[0])
		})
	}
	return calls.Wait()
}

// publishInOrder publishes rows with one call, and returns the error of the call.
func (rs *routers) publishInOrder(ctx context.Context, rows []*row) error {
	req := &routerv1.PublishInOrderRequest{}
	for _, r := range rows {
		req.Messages = append(req.Messages, r.message())
	}

	var resp *routerv1.PublishInOrderResponse
	err := rs.withFailover(ctx, func(conn *grpc.ClientConn) (err error) {
		resp, err = routerv1.NewOutboxServiceClient(conn).PublishInOrder(ctx, req)
		return err
	})
	if err != nil {
		return err
	}

	results := resp.GetResults()
	if len(results) != len(rows) {
		return status.Errorf(codes.Internal, "the router returned %d results for %d messages", len(results), len(rows))
	}

	rs.refusal.Store(nil)
	for i, result := range results {
		rs.setOutcome(ctx, rows[i], result)
	}
	return nil
}

func codeOf(result *routerv1.PublishResult) codes.Code {
	return codes.Code(result.GetError().GetCode()) //nolint:gosec // a status code
}

// setOutcome sets the outcome of a row.
func (rs *routers) setOutcome(ctx context.Context, r *row, result *routerv1.PublishResult) {
	if result.GetError() != nil {
		r.fail(codeOf(result), result.GetError().GetMessage())
		return
	}

	r.outcome = published
	rs.published.Add(1)
	if warning := result.GetWarning(); warning != "" {
		rs.log.WarnContext(ctx, "row published with a warning", "row", r.id, "warning", warning)
	}
}

// checkIn returns the identity of the fleet. That is nil if a proxy in front of the routers does not pass this call.
func (rs *routers) checkIn(
	ctx context.Context, req *routerv1.CheckInRequest,
) (resp *routerv1.CheckInResponse, err error) {
	err = rs.withFailover(ctx, func(conn *grpc.ClientConn) (err error) {
		ctx, cancel := context.WithTimeout(ctx, rs.checkInTimeout)
		defer cancel()
		resp, err = routerv1.NewOutboxReaderServiceClient(conn).CheckIn(ctx, req)
		return err
	})
	if code := status.Code(err); code == codes.Unimplemented || code == codes.PermissionDenied {
		return nil, nil
	}
	return resp, err
}

// withFailover calls f with each router in turn, until one responds.
func (rs *routers) withFailover(ctx context.Context, f func(*grpc.ClientConn) error) (err error) {
	first := rs.current.Load()
	for i := range uint64(len(rs.conns)) {
		err = f(rs.conns[(first+i)%uint64(len(rs.conns))])
		if !unresponsive(err) {
			break
		}

		// Concurrent calls that fail at the same router must not skip the next one.
		rs.current.CompareAndSwap(first+i, first+i+1)
		if ctx.Err() != nil {
			break
		}
	}
	return err
}

func unresponsive(err error) bool {
	return status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
}

// probeOutage reports whether the error of a call would be the same for every row. A call without a response may only
// be waiting for one topic's owner, or for one edge, so a health check decides that case.
func (rs *routers) probeOutage(ctx context.Context, err error) bool {
	if unresponsive(err) {
		return rs.ping(context.WithoutCancel(ctx)) != nil
	}
	return status.Code(err) == codes.Unauthenticated || status.Code(err) == codes.Unimplemented
}

// noteOutage returns the error of an outage with its remedy. A health check would not show that a router rejects the
// reader, so such an error is also kept for [routers.ready].
func (rs *routers) noteOutage(err error) error {
	s := status.Convert(err)
	switch s.Code() {
	case codes.Unauthenticated:
		err = fmt.Errorf("router: %s; check SKEIN_API_KEY and the certificate", s.Message())
	case codes.Unimplemented:
		err = fmt.Errorf("router: %s; set --router to the gRPC address of a router", s.Message())
	default:
		return errors.New("router: " + s.Message())
	}

	rs.current.Add(1) // the next address may be right
	rs.refusal.Store(&err)
	return err
}

// ready returns the reason why no router would accept a row, or nil.
func (rs *routers) ready(ctx context.Context) error {
	if refusal := rs.refusal.Load(); refusal != nil {
		return *refusal
	}
	return rs.ping(ctx)
}

// ping returns an error if no router responds. Even a rejection counts as a response.
func (rs *routers) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	err := rs.withFailover(ctx, func(conn *grpc.ClientConn) error {
		_, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
		return err
	})
	if unresponsive(err) {
		return rs.noteOutage(err)
	}
	return nil
}
