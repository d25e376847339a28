package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/attach"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// A disconnect succeeds only if every edge that this router or a peer has attached confirms it. Any other edge learns
// that it has missed one from the tally, which is the number of this router's latest successful disconnect.
// docs/decisions/0061-a-ban-holds.md has the reasons.

// Edges calls the edges that are attached to this router.
type Edges interface {
	// Call calls one edge and waits for its response, see [attach.Server.Call].
	Call(ctx context.Context, edge string, call *meshv1.EdgeCall) (*meshv1.EdgeResponse, error)
}

// closed counts what all edges closed.
type closed struct {
	connections, channels, edges uint32
}

// disconnection is one call of a backend on its way to the edges.
type disconnection struct {
	server *Server
	what   *meshv1.Disconnect
	tally  *meshv1.Tally // nil unless it goes to all edges
	sum    closed
}

// disconnect calls the edge of a connection, or all edges. Its errors have a gRPC status.
func (s *Server) disconnect(ctx context.Context, what *meshv1.Disconnect) (closed, error) {
	calling, cancel := attach.Within(ctx)
	defer cancel()

	d := &disconnection{server: s, what: what}
	var err error
	if what.GetConnection() != nil {
		err = d.toItsEdge(calling)
	} else {
		err = d.toAllEdges(calling)
	}

	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return d.sum, status.FromContextError(ctx.Err()).Err()
	}
	return d.sum, err
}

func (d *disconnection) toItsEdge(ctx context.Context) error {
	targets, err := d.server.exchange.Disconnects.Targets()
	if err != nil {
		return d.rejection(err)
	}

	edge := d.what.GetConnection().GetEdge()
	i := slices.IndexFunc(targets, func(t fanout.Target) bool { return t.ID == edge || cluster.OpaqueID(t.ID) == edge })
	if i >= 0 {
		return d.callEdges(ctx, targets[i:i+1])
	}

	// The edge may only be unreachable for a while. A disconnect at all edges raises the tally, so that this edge
	// notices on its return that it has missed one, whereas the other edges have missed nothing.
	if err := d.toAllEdges(ctx); err != nil {
		return err
	}
	return status.Errorf(codes.NotFound, "edge %q is not attached to router %s", edge, d.server.config.ID)
}

// toAllEdges also calls the edges that attach while it waits for the others.
func (d *disconnection) toAllEdges(ctx context.Context) error {
	s := d.server
	d.tally = &meshv1.Tally{
		Router: s.config.ID, Incarnation: s.config.Incarnation, Site: s.config.Site, Latest: s.disconnects.Add(1),
	}
	if d.what.GetUser() == "" {
		d.tally.LatestWithoutUser = d.tally.GetLatest()
	}

	confirmed := publish.Edges{}
	for {
		remaining, err := s.exchange.Disconnects.Complete(d.tally, confirmed)
		if err != nil {
			return d.rejection(err)
		}
		if len(remaining) == 0 {
			return nil
		}

		if err := d.callEdges(ctx, remaining); err != nil {
			return err
		}
		for _, t := range remaining {
			confirmed[t.ID] = t.Incarnation
		}
	}
}

func (d *disconnection) rejection(why error) error {
	return status.Errorf(codes.Unavailable, "router %s cannot reach the clients: %v", d.server.config.ID, why)
}

// callEdges calls the edges at the same time, and adds up their responses.
func (d *disconnection) callEdges(ctx context.Context, targets []fanout.Target) error {
	var calls sync.WaitGroup
	responses := make([]*meshv1.Disconnected, len(targets))
	errs := make([]error, len(targets))
	for i, t := range targets {
		calls.Go(func() { responses[i], errs[i] = d.callEdge(ctx, t) })
	}
	calls.Wait()

	var failures []string
	for i, t := range targets {
		if errs[i] != nil {
			failures = append(failures, fmt.Sprintf("%s (%v)", t.ID, errs[i]))
			continue
		}
		d.sum.edges++
		d.sum.connections += uint32(responses[i].GetConnections()) //nolint:gosec // an edge has fewer connections
		d.sum.channels += uint32(responses[i].GetChannels())       //nolint:gosec // and fewer channels
	}

	if len(failures) == 0 {
		return nil
	}
	return status.Errorf(codes.Unavailable, "%d of %d edges did not respond, try again: %s",
		len(failures), len(failures)+int(d.sum.edges), strings.Join(failures, ", "))
}

// callEdge tries the stream of this router, or else one relay after the other.
func (d *disconnection) callEdge(ctx context.Context, t fanout.Target) (response *meshv1.Disconnected, err error) {
	s := d.server
	if len(t.Relays) == 0 {
		return s.callAttached(ctx, t.ID, d.what, d.tally)
	}

	req := &meshv1.RelayDisconnectRequest{
		Edge: t.ID, Disconnect: d.what, Tally: d.tally, Earlier: s.exchange.Disconnects.Latest.All(time.Now()),
	}
	for _, peer := range t.Relays {
		response, err = s.callRelay(ctx, peer, req)
		if err == nil {
			break
		}
	}
	return response, err
}

func (s *Server) callAttached(
	ctx context.Context, edge string, what *meshv1.Disconnect, tally *meshv1.Tally,
) (*meshv1.Disconnected, error) {
	// Each edge has its own call, because a call belongs to one stream.
	call := &meshv1.EdgeCall{Call: &meshv1.EdgeCall_Disconnect{Disconnect: what}, Tally: tally}
	response, err := s.edges.Call(ctx, edge, call)
	if err == nil && response.GetDisconnected() == nil {
		return nil, attach.ErrUnknown
	}
	return response.GetDisconnected(), err
}

func (s *Server) callRelay(
	ctx context.Context, peer string, req *meshv1.RelayDisconnectRequest,
) (*meshv1.Disconnected, error) {
	conn, connected := s.config.Peer(peer)
	if !connected {
		return nil, fmt.Errorf("it is attached to router %s, which is unreachable", peer)
	}

	response, err := meshv1.NewMeshServiceClient(conn).RelayDisconnect(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("through router %s: %s", peer, status.Convert(err).Message())
	}
	return response.GetDisconnected(), nil
}

// RelayDisconnect serves the method of skein.mesh.v1.
func (s *Server) RelayDisconnect(
	ctx context.Context, req *meshv1.RelayDisconnectRequest,
) (*meshv1.RelayDisconnectResponse, error) {
	s.exchange.Disconnects.Learn(req.GetEarlier())

	calling, cancel := attach.Within(ctx)
	defer cancel()
	response, err := s.callAttached(calling, req.GetEdge(), req.GetDisconnect(), req.GetTally())
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &meshv1.RelayDisconnectResponse{Disconnected: response}, nil
}
