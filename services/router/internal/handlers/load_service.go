package handlers

import (
	"context"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// movingTime is how long an edge counts as moving clients after its last call.
const movingTime = time.Second

// handlerLoad reports the queues of the handlers to edges that move clients, because each moved client causes new
// handler calls. It also counts the edges that poll, so that each can limit itself to its share of the capacity.
type handlerLoad struct {
	meshv1.UnimplementedHandlerLoadServiceServer

	handlers *Proxy

	mu     sync.Mutex           // guards moving
	moving map[string]time.Time // latest call by edge id
}

// LoadService returns a new service from which edges learn how busy the handlers are.
func (p *Proxy) LoadService() meshv1.HandlerLoadServiceServer {
	return &handlerLoad{handlers: p, moving: map[string]time.Time{}}
}

// GetHandlerLoad implements skein.mesh.v1.
func (s *handlerLoad) GetHandlerLoad(
	_ context.Context, req *meshv1.GetHandlerLoadRequest,
) (*meshv1.GetHandlerLoadResponse, error) {
	if err := cluster.CheckID(req.GetEdge()); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "edge: %v", err)
	}

	states := s.handlers.States()
	movingEdges := s.recordMoving(req.GetEdge(), time.Now())

	resp := &meshv1.GetHandlerLoadResponse{Handlers: states, MovingEdges: movingEdges}
	for _, h := range resp.GetHandlers() {
		h.BusiestTenants = nil
	}
	return resp, nil
}

// recordMoving records a call of an edge, and returns the number of edges that move clients.
func (s *handlerLoad) recordMoving(edge string, now time.Time) uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.moving[edge] = now
	maps.DeleteFunc(s.moving, func(_ string, at time.Time) bool { return now.Sub(at) > movingTime })
	return uint32(len(s.moving)) //nolint:gosec // the calls of one second
}
