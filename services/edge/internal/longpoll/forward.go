package longpoll

import (
	"context"
	"errors"
	"net/http"
	"time"

	grpcstatus "google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Timeouts for forwarding a request.
const (
	passTime   = 5 * time.Second        // in addition to the window, for the network
	retryTime  = 2 * time.Second        // for retries after a router did not forward the request
	retryPause = 100 * time.Millisecond // before the next attempt
)

// forward sends a request through a router to the edge with its session. It retries
// only if the request certainly did not reach that edge, so that no message is handled
// twice. After every other failure, the client gets status 500 and connects again.
func (s *Server) forward(ctx context.Context, req *meshv1.PollRequest) *meshv1.PollResponse {
	if !req.GetPublish() && s.leaving() {
		return status(http.StatusNoContent) // the next poll reaches another edge
	}

	s.count.forwards.Add(1)
	ctx, cancel := context.WithTimeout(ctx, s.opts.Limits.Window+passTime)
	defer cancel()
	undo := s.cutting(&cancel)
	defer undo()

	began := time.Now()
	for {
		response, err := s.pass(ctx, req)
		if err == nil {
			return response
		}

		retry := notForwarded(err) && time.Since(began) < retryTime
		if retry {
			retry = wait.Sleep(ctx, retryPause)
		}
		if !retry {
			s.opts.Log.DebugContext(ctx, "forwarding a long-poll request failed", "edge", req.GetEdge(), "error", err)
			return status(http.StatusInternalServerError)
		}
	}
}

// pass sends the request to one router.
func (s *Server) pass(ctx context.Context, req *meshv1.PollRequest) (*meshv1.PollResponse, error) {
	conn, ok := s.opts.Router()
	if !ok {
		return nil, errNoRouter
	}
	return meshv1.NewMeshServiceClient(conn).Poll(ctx, req)
}

var errNoRouter = errors.New("longpoll: not connected to a router")

// leaving is the error reason of a router that did not forward a request.
const leaving grpccall.Reason = "LEAVING"

func notForwarded(err error) bool {
	return errors.Is(err, errNoRouter) || leaving.In(grpcstatus.Convert(err))
}

// cutting registers a request that the end of a drain cancels. undo removes it.
func (s *Server) cutting(cancel *context.CancelFunc) (undo func()) {
	s.mu.Lock()
	s.forwards[cancel] = struct{}{}
	s.mu.Unlock()
	return func() {
		s.mu.Lock()
		delete(s.forwards, cancel)
		s.mu.Unlock()
		wait.Wake(s.ending)
	}
}

// cut cancels all requests to other edges.
func (s *Server) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for cancel := range s.forwards {
		(*cancel)()
	}
}
