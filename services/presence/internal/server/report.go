package server

import (
	"context"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/pkg/queue"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// reports serves the load reports of edges.
type reports struct {
	meshv1.UnimplementedLoadServiceServer
	*Service
}

// Report implements [meshv1.LoadServiceServer].
func (s reports) Report(stream grpc.BidiStreamingServer[meshv1.ReportRequest, meshv1.ReportResponse]) error {
	ctx := stream.Context()
	r := &reporter{
		Service:    s.Service,
		stream:     s.fleetState.openStream(),
		responders: queue.New(1, func(struct{}) int { return 1 }),
	}

	err := pump.Stream[struct{}, meshv1.ReportResponse, meshv1.ReportRequest]{
		Queue:     r.responders,
		Size:      func(struct{}) int { return 0 },
		Pack:      func([]struct{}) *meshv1.ReportResponse { return r.response() },
		Heartbeat: func() *meshv1.ReportResponse { return r.response() },
		Handle:    func(req *meshv1.ReportRequest) error { return r.handle(ctx, req) },
	}.Server(ctx, stream)

	r.ended(err)
	return ending(err)
}

// reporter is one stream of reports.
type reporter struct {
	// Static after construction.
	*Service
	stream     uint64
	responders *queue.Queue[struct{}] // an item requests a response before the next heartbeat

	// mu guards the fields below. It is locked before the mutex of fleetState.
	mu   sync.Mutex
	last *fleetv1.Edge
	done bool // the stream has ended, but its receiver may still run
}

func (r *reporter) response() *meshv1.ReportResponse {
	response := r.fleetState.response(r.stream)
	response.Polled = r.polled()
	return response
}

// handle processes one report. An error ends the stream.
func (r *reporter) handle(ctx context.Context, req *meshv1.ReportRequest) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.done {
		return io.EOF
	}

	edge := req.GetEdge()
	err := check(edge)
	otherProcess := edge.GetId() != r.last.GetId() || edge.GetIncarnation() != r.last.GetIncarnation()
	if r.last != nil && otherProcess {
		err = errors.Join(err, errors.New("id and incarnation must not change within a stream"))
	}
	if err != nil {
		r.metrics.refuse(ctx, refusedMalformed)
		return status.Errorf(codes.InvalidArgument, "presence: %v", err)
	}

	err = r.fleetState.storeReport(r.stream, edge)
	switch {
	case errors.Is(err, balance.ErrEarlierIncarnation):
		r.metrics.refuse(ctx, refusedEarlierIncarnation)
		return status.Error(codes.FailedPrecondition, "presence: another process with the same id started later")
	case errors.Is(err, balance.ErrReplaced):
		r.metrics.refuse(ctx, refusedReplaced)
		return status.Error(codes.Aborted, "presence: the edge has opened a newer stream")
	case err != nil:
		r.metrics.refuse(ctx, refusedFull)
		return status.Errorf(codes.ResourceExhausted, "presence: maximum of %d edges reached", balance.MaxEdges)
	}

	if r.last == nil {
		r.fleetState.addResponder(r.stream, edge.GetId(), r.responders)
	}
	r.last = edge
	return nil
}

// ended removes the edge immediately if it has stopped: it was draining, and it closed
// the stream or had no connection left. Otherwise the edge probably reconnects, and its
// report is valid until the lease ends.
func (r *reporter) ended(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.done = true
	finished := err == nil || r.last.GetConnections() == 0
	left := r.last.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING && finished
	r.fleetState.closeStream(r.stream, r.last.GetId(), left)
}

// ending converts the reason for the end of a stream to a gRPC status.
func ending(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pump.ErrUnresponsive):
		return status.Error(codes.DeadlineExceeded, "presence: no message within the timeout")
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, "presence: the stream was cancelled")
	}
	return err
}
