//go:build e2e

package handlers

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// grpcApp is the handler of testdata/app.mjs, for gRPC.
type grpcApp struct {
	handlerv1.UnimplementedChannelHandlerServer

	requests *os.File
	ended    <-chan struct{}
}

func (b *backend) serveGRPC(t *testing.T) {
	requests, err := os.Create(b.file("requests"))
	must(t, err)
	t.Cleanup(func() { requests.Close() })
	listener, err := net.Listen("tcp", b.address)
	must(t, err)

	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, &grpcApp{requests: requests, ended: t.Context().Done()})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
}

func (a *grpcApp) Join(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	return &handlerv1.JoinResponse{}, a.follow(ctx, req, req.GetParams())
}

func (a *grpcApp) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	return &handlerv1.PushResponse{
		Reply:      &handlerv1.Reply{Status: "ok"},
		Broadcasts: []*handlerv1.Broadcast{{Event: &handlerv1.Event{Name: "said"}}},
	}, a.follow(ctx, req, req.GetPayload())
}

// follow records a call, and returns the error that its script demands.
func (a *grpcApp) follow(ctx context.Context, req any, payload *payloadv1.Payload) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}

	r := request{Body: string(body)}
	r.Path, _ = grpc.Method(ctx)
	headers, _ := metadata.FromIncomingContext(ctx)
	for name, values := range headers {
		r.Headers = append(r.Headers, name+": "+strings.Join(values, ","))
	}
	slices.Sort(r.Headers)
	if err := json.NewEncoder(a.requests).Encode(r); err != nil {
		return err
	}

	var s script
	if err := json.Unmarshal([]byte(cmp.Or(payload.GetJson(), "{}")), &s); err != nil {
		return err
	}
	if s.Hang {
		<-a.ended
	}
	return status.Error(s.Code, "scripted")
}
