// Package handler lets a Go backend decide about sockets, joins and pushes with ordinary functions, which receive the
// backend's own structs for claims and payloads. Routers call them over gRPC, if the configuration has
// "connect: handler", or a namespace has "join: handler" or "push: handler".
//
//	handlerv1.RegisterChannelHandlerServer(server, handler.New(
//		handler.OnJoin("room:*", join),
//		handler.OnPush("room:*", "say", say),
//	))
//
// The functions of different channels run concurrently. Their context has the deadline and the trace of the call.
//
// # Errors
//
// A function accepts the socket, join or push by returning nil. If it returns an error, none of its replies and
// broadcasts are sent, and the error decides what the client does:
//
//   - After an error from [Reject], the client receives its reason.
//   - After a network error, a deadline, an outage of a database or another [Temporary] error, a client that uses
//     send tries again.
//   - After any other error or a panic, that message fails with "channel_crash", and a join with "join crashed".
//     The client joins again, and continues with its next message.
//   - A socket is refused after any error, and its client keeps trying to connect.
//
// Except for rejections, errors go to the default logger of package slog. Neither Skein nor the client gets their text.
//
// # Payloads
//
// Package encoding/json decodes and encodes all values. A payload that does not decode is rejected with
// "invalid payload", unless an UnmarshalJSON method returns an error from [Reject]. Use struct{} for claims or
// parameters that you do not need, and [client.Binary] for binary payloads. nil is sent as an empty object, and a value
// that cannot be encoded fails the call.
package handler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// Route is a function together with the calls that it handles. [OnConnect], [OnJoin] and [OnPush] make one.
type Route struct {
	topics, event pattern

	// One of these is set.
	connect func(context.Context, *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error)
	join    func(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error)
	push    func(context.Context, *handlerv1.PushRequest) (*handlerv1.PushResponse, error)
}

// pattern is a name, or a prefix followed by *.
type pattern string

func (p pattern) matches(name string) bool {
	if prefix, wildcard := strings.CutSuffix(string(p), "*"); wildcard {
		return strings.HasPrefix(name, prefix)
	}
	return name == string(p)
}

func (p pattern) valid() bool {
	return p != "" && !strings.ContainsAny(strings.TrimSuffix(string(p), "*"), "*{")
}

// check returns an error if no call can reach the route.
func (r Route) check(earlier []Route) error {
	if !r.topics.valid() || !r.event.valid() {
		return fmt.Errorf("handler: %s: use a name, or a prefix followed by *", r.describe())
	}

	for _, e := range earlier {
		if e.connect != nil && r.connect != nil {
			return errors.New("handler: the second OnConnect is never called: put both checks into one function")
		}

		bothJoin := e.join != nil && r.join != nil
		bothPush := e.push != nil && r.push != nil
		sameKind := bothJoin || bothPush
		if sameKind && e.topics.matches(string(r.topics)) && e.event.matches(string(r.event)) {
			return fmt.Errorf("handler: %s is never called: remove it, or put it before %s", r.describe(), e.describe())
		}
	}
	return nil
}

func (r Route) describe() string {
	if r.join != nil {
		return fmt.Sprintf("OnJoin(%q)", r.topics)
	}
	return fmt.Sprintf("OnPush(%q, %q)", r.topics, r.event)
}

// New returns a service for [handlerv1.RegisterChannelHandlerServer]. The first route that matches handles a call.
// Without one, a join is rejected with "unknown topic", and a push with "unknown event". New panics if a route has an
// invalid pattern, or if an earlier route hides it.
//
// The service ignores Leave, and does not implement CheckOrigin. To handle these calls, embed it in a struct that has
// their methods. Without [OnConnect], Connect fails, so "connect: handler" admits nobody.
func New(routes ...Route) handlerv1.ChannelHandlerServer {
	s := &service{}
	for _, route := range routes {
		if err := route.check(s.routes); err != nil {
			panic(err) //nolint:forbidigo // a mistake in the program, which shows at its start, as with http.ServeMux
		}
		s.routes = append(s.routes, route)
	}
	return s
}

type service struct {
	handlerv1.UnimplementedChannelHandlerServer

	routes    []Route
	ambiguous ambiguousFailures
}

// Connect implements skein.handler.v1.
func (s *service) Connect(
	ctx context.Context, req *handlerv1.ConnectRequest,
) (_ *handlerv1.ConnectResponse, err error) {
	i := slices.IndexFunc(s.routes, func(route Route) bool { return route.connect != nil })
	if i < 0 {
		return nil, status.Error(codes.Unimplemented, "method Connect not implemented: add handler.OnConnect")
	}

	ctx = continueTrace(ctx)
	id := messageID{user: subjectOf(req.GetClaims()), event: "connect"}
	defer func() {
		if cause := recover(); cause != nil {
			err = s.fail(ctx, id, panicError(cause))
		}
	}()

	resp, err := s.routes[i].connect(ctx, req)
	if err == nil {
		return resp, nil
	}

	if rejection := rejectionIn(err); rejection != nil {
		return &handlerv1.ConnectResponse{Rejection: rejection}, nil
	}
	return nil, s.fail(ctx, id, err)
}

// Join implements skein.handler.v1.
func (s *service) Join(ctx context.Context, req *handlerv1.JoinRequest) (_ *handlerv1.JoinResponse, err error) {
	ctx = continueTrace(ctx)
	id := identify(req.GetCaller(), "phx_join", "")
	defer func() {
		if cause := recover(); cause != nil {
			err = s.fail(ctx, id, panicError(cause))
		}
	}()

	resp, err := s.routeJoin(ctx, req)
	if err == nil {
		return resp, nil
	}

	if rejection := rejectionIn(err); rejection != nil {
		return &handlerv1.JoinResponse{Rejection: rejection}, nil
	}
	return nil, s.fail(ctx, id, err)
}

func (s *service) routeJoin(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	topic := req.GetCaller().GetTopic()
	for _, route := range s.routes {
		if route.join != nil && route.topics.matches(topic) {
			return route.join(ctx, req)
		}
	}

	//nolint:sloglint // a library has no other logger
	slog.WarnContext(ctx, "skein handler has no route for a join", "topic", topic)
	return nil, Reject("unknown topic")
}

// Push implements skein.handler.v1.
func (s *service) Push(ctx context.Context, req *handlerv1.PushRequest) (_ *handlerv1.PushResponse, err error) {
	ctx = continueTrace(ctx)
	id := identify(req.GetCaller(), req.GetEvent(), req.GetKey())
	defer func() {
		if cause := recover(); cause != nil {
			err = s.fail(ctx, id, panicError(cause))
		}
	}()

	resp, err := s.routePush(ctx, req)
	if err == nil {
		return resp, nil
	}

	if rejection := rejectionIn(err); rejection != nil {
		return &handlerv1.PushResponse{Rejection: rejection}, nil
	}
	return nil, s.fail(ctx, id, err)
}

func (s *service) routePush(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	topic := req.GetCaller().GetTopic()
	for _, route := range s.routes {
		if route.push != nil && route.topics.matches(topic) && route.event.matches(req.GetEvent()) {
			return route.push(ctx, req)
		}
	}
	return nil, Reject("unknown event")
}

// Leave implements skein.handler.v1. UNIMPLEMENTED would appear as an error in the backend's traces and metrics.
func (*service) Leave(context.Context, *handlerv1.LeaveRequest) (*handlerv1.LeaveResponse, error) {
	return &handlerv1.LeaveResponse{}, nil
}

// continueTrace adds the router's span to ctx, unless the server's instrumentation has begun a span for the call.
func continueTrace(ctx context.Context) context.Context {
	if trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}

	parent := metadata.ValueFromIncomingContext(ctx, "traceparent")
	if len(parent) == 0 {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{
		"traceparent": parent[0],
		"tracestate":  strings.Join(metadata.ValueFromIncomingContext(ctx, "tracestate"), ","),
	})
}
