package api

import (
	"context"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// maxUser is the maximum length of a user, in bytes.
const maxUser = 1024

// Disconnect implements skein.router.v1.
func (s *Server) Disconnect(ctx context.Context, req *routerv1.DisconnectRequest) (*routerv1.DisconnectResponse, error) {
	what := &meshv1.Disconnect{Reason: req.GetReason()}
	var bad problems
	switch t := req.GetTarget().(type) {
	case *routerv1.DisconnectRequest_User:
		what.User, bad = t.User, validateUser(t.User)
	case *routerv1.DisconnectRequest_ConnectionId:
		what.Connection, bad = connectionOf(t.ConnectionId)
	default:
		bad = badField("user", "is missing: set user or connection_id")
	}

	bad = append(bad, validateReason(req.GetReason())...)
	if len(bad) > 0 {
		return nil, bad.err()
	}

	ended, err := s.disconnect(ctx, what)
	if err != nil {
		return nil, err
	}
	return &routerv1.DisconnectResponse{Connections: ended.connections, Edges: ended.edges}, nil
}

// CloseChannels implements skein.router.v1.
func (s *Server) CloseChannels(ctx context.Context, req *routerv1.CloseChannelsRequest) (*routerv1.CloseChannelsResponse, error) {
	what := &meshv1.Disconnect{Topic: req.GetTopic(), Reason: req.GetReason()}
	var bad problems
	switch t := req.GetTarget().(type) {
	case *routerv1.CloseChannelsRequest_User:
		what.User, bad = t.User, validateUser(t.User)
	case *routerv1.CloseChannelsRequest_ConnectionId:
		what.Connection, bad = connectionOf(t.ConnectionId)
	case *routerv1.CloseChannelsRequest_AllUsers:
		if !t.AllUsers {
			bad = badField("all_users", "must be true if it is set")
		}
	default:
		bad = badField("user", "is missing: set user, connection_id or all_users")
	}

	bad = slices.Concat(validateTopic(req.GetTopic(), "topic"), bad, validateReason(req.GetReason()))
	if len(bad) > 0 {
		return nil, bad.err()
	}

	ended, err := s.disconnect(ctx, what)
	if err != nil {
		return nil, err
	}

	resp := &routerv1.CloseChannelsResponse{Channels: ended.channels, Edges: ended.edges}
	if strings.HasSuffix(req.GetTopic(), "*") {
		resp.Prefix = new(true)
	}
	return resp, nil
}

// validateUser also rejects an empty user, because edges treat it as all users.
func validateUser(user string) problems {
	if n := len(user); n == 0 || n > maxUser {
		return badField("user", "must be 1 to %d bytes, got %d", maxUser, n)
	}
	return nil
}

// maxReason is the maximum length of the reason in a close frame, in bytes.
const maxReason = 123

func validateReason(reason string) problems {
	if n := len(reason); n > maxReason {
		return badField("reason", "must be at most %d bytes, got %d", maxReason, n)
	}
	return nil
}

func connectionOf(text string) (*meshv1.Connection, problems) {
	id, err := cluster.ParseConnectionID(text)
	if err != nil {
		return nil, because("connection_id", err)
	}
	return &meshv1.Connection{Edge: id.Edge, Incarnation: id.Incarnation, Id: id.Number}, nil
}
