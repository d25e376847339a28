//go:build e2e

package e2e

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// stuck is a handler that never responds.
type stuck struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (stuck) Join(ctx context.Context, _ *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (stuck) Push(ctx context.Context, _ *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (stuck) Leave(ctx context.Context, _ *handlerv1.LeaveRequest) (*handlerv1.LeaveResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// garbled is a handler that returns different invalid responses and errors.
type garbled struct {
	handlerv1.UnimplementedChannelHandlerServer

	joins, pushes atomic.Int64
}

func (g *garbled) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	switch g.joins.Add(1) % 4 {
	case 0:
		return &handlerv1.JoinResponse{Reply: jsonPayload(`{"no":`)}, nil
	case 1:
		return &handlerv1.JoinResponse{Pushes: []*handlerv1.Event{{}}}, nil
	case 2:
		return &handlerv1.JoinResponse{Assigns: huge()}, nil
	}
	return nil, status.Error(codes.Internal, "the handler failed")
}

func (g *garbled) Push(context.Context, *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	switch g.pushes.Add(1) % 4 {
	case 0:
		return &handlerv1.PushResponse{Reply: &handlerv1.Reply{Response: jsonPayload("no")}}, nil
	case 1:
		return &handlerv1.PushResponse{Broadcasts: []*handlerv1.Broadcast{{Event: &handlerv1.Event{}}}}, nil
	case 2:
		return &handlerv1.PushResponse{Reply: &handlerv1.Reply{}, Assigns: huge()}, nil
	}
	return nil, status.Error(codes.Internal, "the handler failed")
}

// healthy is a handler that broadcasts each payload and returns it in the reply. It
// delays events named hold until release is closed.
type healthy struct {
	handlerv1.UnimplementedChannelHandlerServer

	held    chan string   // receives the topics of delayed events
	release chan struct{} // closed to complete delayed events
}

func newHealthy() *healthy {
	return &healthy{held: make(chan string, 100), release: make(chan struct{})}
}

func (*healthy) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	return &handlerv1.JoinResponse{}, nil
}

func (h *healthy) Push(ctx context.Context, r *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	response := &handlerv1.PushResponse{Reply: &handlerv1.Reply{Response: r.GetPayload()}}
	if r.GetEvent() != "hold" {
		response.Broadcasts = []*handlerv1.Broadcast{{Event: &handlerv1.Event{Name: r.GetEvent(), Payload: r.GetPayload()}}}
		return response, nil
	}
	h.held <- r.GetCaller().GetTopic()
	select {
	case <-h.release:
		return response, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (*healthy) Leave(context.Context, *handlerv1.LeaveRequest) (*handlerv1.LeaveResponse, error) {
	return &handlerv1.LeaveResponse{}, nil
}

func jsonPayload(text string) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
}

// huge returns assigns that are twice as large as allowed.
func huge() string { return `{"a":"` + strings.Repeat("x", 2<<20) + `"}` }

// serveHandler runs a handler until the test ends, and returns its address.
func serveHandler(t *testing.T, address string, h handlerv1.ChannelHandlerServer) string {
	t.Helper()
	var config net.ListenConfig
	listener, err := config.Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server, done := grpc.NewServer(), make(chan struct{})
	handlerv1.RegisterChannelHandlerServer(server, h)
	go func() {
		defer close(done)
		_ = server.Serve(listener) // returns when the server is stopped
	}()
	t.Cleanup(func() {
		server.Stop()
		<-done
	})
	return listener.Addr().String()
}
