package handover

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	parallelMoves = 64
	retryPause    = 20 * time.Millisecond // doubles up to maxPause
	maxPause      = 320 * time.Millisecond
	partBytes     = 256 << 10 // of one TakeResponse, unless it has a single larger item
)

var errBusy = status.Error(codes.Aborted, "another router is taking the subscription; try again")

// Leave moves all sessions to other routers, within [MoveTime]. Those that no router takes continue here.
// Call it while this router is still ready: a router that joins does not wait for a leaving one, which
// could therefore miss its messages.
func (s *Sessions) Leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, MoveTime)
	defer cancel()

	sessions := s.stop()
	if len(s.successors()) == 0 {
		return
	}

	var moves errgroup.Group
	var failed atomic.Int64
	moves.SetLimit(parallelMoves)
	for _, se := range sessions {
		moves.Go(func() error {
			err := s.handOver(ctx, se)
			if err != nil {
				failed.Add(1)
			}
			return err
		})
	}

	if err := moves.Wait(); err != nil {
		s.config.Log.WarnContext(ctx, "no router has taken some subscriptions, their backends may miss messages",
			"subscriptions", failed.Load(), "error", err)
	}
}

// successors returns the other routers that may take a session. Those that started last come first, because a rolling
// restart is done with them. Joining routers follow the ready ones, because gossip also lists a router as joining while
// it is in standby, or has only just become ready.
func (s *Sessions) successors() (ids []string) {
	excluded := append(s.config.Suspects(), s.config.ID)
	members := slices.DeleteFunc(slices.Clone(s.config.View().GetMembers()), func(m *meshv1.Member) bool {
		return m.GetRole() != meshv1.Role_ROLE_ROUTER || slices.Contains(excluded, m.GetId())
	})
	slices.SortFunc(members, func(a, b *meshv1.Member) int {
		return cmp.Compare(b.GetIncarnation(), a.GetIncarnation())
	})

	for _, state := range []meshv1.State{meshv1.State_STATE_READY, meshv1.State_STATE_JOINING} {
		for _, m := range members {
			if m.GetState() == state {
				ids = append(ids, m.GetId())
			}
		}
	}
	return ids
}

func (s *Sessions) client(router string) (meshv1.HandoverServiceClient, error) {
	conn, ok := s.config.Conn(router)
	if !ok {
		return nil, status.Errorf(codes.Unavailable, "router %s is not connected", router)
	}
	return meshv1.NewHandoverServiceClient(conn), nil
}

// handOver returns when a session is gone, or no successor takes it.
func (s *Sessions) handOver(ctx context.Context, se *session) error {
	select {
	case <-se.arrived:
	case <-se.gone:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}

	err := errNotReady
	for _, router := range s.successors() {
		var successor meshv1.HandoverServiceClient
		successor, err = s.client(router)
		if err == nil {
			_, err = successor.Adopt(ctx, &meshv1.AdoptRequest{Router: s.config.ID, Id: se.id, Request: se.request})
		}
		if err == nil || isClosed(se.ctx.Done()) {
			return nil
		}
	}
	return err
}

// Adopt implements skein.mesh.v1.
func (s *Sessions) Adopt(ctx context.Context, req *meshv1.AdoptRequest) (*meshv1.AdoptResponse, error) {
	if !s.config.Settled() {
		return nil, errNotReady
	}
	if _, err := s.obtain(ctx, origin{req.GetId(), req.GetRouter()}, req.GetRequest()); err != nil {
		return nil, err
	}
	return &meshv1.AdoptResponse{}, nil
}

// fetch takes a session from a router, or from any if holder is empty. That router lists the session
// until acknowledge cancels the call of Take, so that a third one always finds it.
func (s *Sessions) fetch(se *session, holder string) (acknowledge func(), _ error) {
	ctx, cancel := context.WithTimeout(se.ctx, MoveTime)
	err := se.source.Establish(ctx)
	if err != nil && ctx.Err() != nil {
		err = errNotReady
	} else if err == nil {
		err = s.search(ctx, se, holder)
	}

	if err != nil {
		cancel()
		return nil, err
	}
	return cancel, nil
}

// search ends after two rounds in which no router has the session, because it can move during one.
func (s *Sessions) search(ctx context.Context, se *session, holder string) error {
	misses, pause := 0, retryPause
	for misses < 2 {
		err := s.takeFromAny(ctx, se, holder)
		retry := false
		if errors.Is(err, errBusy) {
			retry = wait.Sleep(ctx, pause)
		}

		switch {
		case errors.Is(err, errUnknown):
			misses++
		case retry:
			misses, pause = 0, min(2*pause, maxPause)
		case err != nil:
			s.config.Log.WarnContext(ctx, "taking a subscription from another router failed, its backend may miss messages",
				"error", err)
			return errUnknown
		default:
			return nil
		}
	}
	return errUnknown
}

// takeFromAny calls each router once.
func (s *Sessions) takeFromAny(ctx context.Context, se *session, holder string) error {
	req := &meshv1.TakeRequest{Id: se.id, Request: se.request, Cut: rand.Uint64()} //nolint:gosec // no secret
	req.Routers, req.Leaving = se.source.Gate().OpenAt(req.GetCut())
	routers := req.GetRouters()
	if holder != "" {
		routers = []string{holder}
	}

	for _, router := range routers {
		if router == s.config.ID {
			continue
		}
		began, err := s.take(ctx, se, router, req)
		switch {
		case began || status.Code(err) == codes.FailedPrecondition:
			return err
		case status.Code(err) == codes.Aborted:
			return errBusy
		}
	}
	return errUnknown
}

// take copies a session from a router. began reports whether that router has begun the cut.
func (s *Sessions) take(
	ctx context.Context, se *session, router string, req *meshv1.TakeRequest,
) (began bool, _ error) {
	holder, err := s.client(router)
	if err != nil {
		return false, err
	}
	stream, err := holder.Take(ctx, req)
	if err != nil {
		return false, err
	}

	var positions []*meshv1.TopicPosition
	se.backlog.hurry() // it has no reader yet
	for ; ; began = true {
		part, err := stream.Recv()
		if err != nil {
			return began, err
		}
		for _, r := range part.GetResponses() {
			if err := se.backlog.add(r); err != nil {
				return true, err
			}
		}

		positions = append(positions, part.GetPositions()...)
		if part.GetLast() {
			se.backlog.restore(part.GetForgotten(), part.GetSent(), positions)
			se.source.Continue(positions)
			return true, nil
		}
	}
}

// Take implements skein.mesh.v1.
func (s *Sessions) Take(req *meshv1.TakeRequest, stream meshv1.HandoverService_TakeServer) error {
	se, err := s.reserve(req)
	if err != nil {
		return err
	}

	closed, err := se.source.Gate().CloseAt(req.GetCut(), req.GetRouters(), req.GetLeaving())
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		se.giving = false
		return status.Error(codes.Aborted, err.Error())
	}

	if err := se.give(closed, stream); err != nil {
		se.end(errLost) // the gate does not open again
		return err
	}

	// The session stays listed until the other router acknowledges the move by cancelling, see [Sessions.fetch].
	<-stream.Context().Done()
	se.end(errMoved)
	return nil
}

// reserve returns a session that no other router is taking.
func (s *Sessions) reserve(req *meshv1.TakeRequest) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	se := s.byID[req.GetId()]
	switch {
	case se == nil || !isClosed(se.arrived) || se.ctx.Err() != nil || !sameTopics(se.request, req.GetRequest()):
		return nil, errUnknown
	case se.giving:
		return nil, errBusy
	}
	se.giving = true
	return se, nil
}

// give sends the state of a session after its gate has closed.
func (se *session) give(closed <-chan struct{}, stream meshv1.HandoverService_TakeServer) error {
	// The empty response shows the other router that the cut has begun; see [Sessions.take].
	if err := stream.Send(&meshv1.TakeResponse{}); err != nil {
		return err
	}

	se.backlog.hurry()
	if err := se.await(stream.Context(), closed); err != nil {
		return err
	}
	close(se.last)
	if err := se.await(stream.Context(), se.drained); err != nil {
		return err
	}

	copied := se.backlog.contents()
	for _, part := range inParts(copied.items, item.bytes) {
		if err := sendItems(stream, part); err != nil {
			return err
		}
	}

	positions := se.source.Positions()
	copied.skipReported(positions)
	for _, part := range inParts(positions, func(p *meshv1.TopicPosition) int { return proto.Size(p) }) {
		if err := stream.Send(&meshv1.TakeResponse{Positions: part}); err != nil {
			return err
		}
	}
	return stream.Send(&meshv1.TakeResponse{Last: true, Forgotten: copied.forgotten, Sent: copied.sent})
}

func sendItems(stream meshv1.HandoverService_TakeServer, items []item) error {
	part := &meshv1.TakeResponse{}
	for _, it := range items {
		part.Responses = append(part.Responses, it.response())
	}
	return stream.Send(part)
}

// await waits for an event, unless the session or ctx ends first.
func (se *session) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-se.ctx.Done():
		return context.Cause(se.ctx)
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// inParts divides a list into parts of at most partBytes.
func inParts[T any](list []T, sizeOf func(T) int) (parts [][]T) {
	begin, bytes := 0, 0
	for i, m := range list {
		size := sizeOf(m)
		if i > begin && bytes+size > partBytes {
			parts = append(parts, list[begin:i])
			begin, bytes = i, 0
		}
		bytes += size
	}
	return append(parts, list[begin:])
}
