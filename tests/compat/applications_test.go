//go:build e2e

package compat

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// application is a backend that treats every call in the same way.
type application struct {
	name  string
	grpc  bool
	down  bool
	delay time.Duration

	code   codes.Code // over gRPC
	status int        // over HTTP; 0 is 200
	body   string     // over HTTP; empty accepts the call
}

const forever = time.Hour

func applications() []application {
	all := []application{
		{name: "gRPC is slow", grpc: true, delay: time.Second},
		{name: "gRPC hangs", grpc: true, delay: forever},
		{name: "gRPC is down", grpc: true, down: true},
		{name: "HTTP is slow", delay: time.Second},
		{name: "HTTP hangs", delay: forever},
		{name: "HTTP is down", down: true},
		{name: "HTTP returns a page", body: "<html>"},
		{name: "HTTP replies []", body: `{"reply":[]}`},
	}
	for _, code := range []codes.Code{codes.PermissionDenied, codes.ResourceExhausted, codes.Internal} {
		all = append(all, application{name: "gRPC returns " + code.String(), grpc: true, code: code})
	}
	for _, s := range []int{401, 429, 500, 503} {
		all = append(all, application{name: fmt.Sprint("HTTP returns ", s), status: s})
	}
	for _, s := range []int{429, 503} {
		all = append(all, application{name: fmt.Sprint("HTTP rejects with ", s), body: fmt.Sprintf(`{"rejection":{"reason":"no","http_status":%d}}`, s)})
	}
	return all
}

// timeout is short only if every call ends with it, so that no result depends on the machine.
func (a application) timeout() string {
	if a.delay == forever {
		return "2s"
	}
	return "30s"
}

// start serves the application at a new address, and returns it as a handler.
func (a application) start(t *testing.T) string {
	t.Helper()
	scheme := "http://"
	if a.grpc {
		scheme = ""
	}
	if a.down {
		return scheme + process.Addresses(t, 1)[0]
	}
	listener, err := net.Listen("tcp", process.Host()+":0")
	if err != nil {
		t.Fatal(err)
	}
	if a.grpc {
		server := grpc.NewServer(grpc.UnknownServiceHandler(a.serveGRPC))
		go server.Serve(listener)
		t.Cleanup(server.Stop)
	} else {
		server := &http.Server{Handler: a}
		go server.Serve(listener)
		t.Cleanup(func() { server.Close() })
	}
	return scheme + listener.Addr().String()
}

func (a application) work(ctx context.Context) error {
	select {
	case <-time.After(a.delay):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (a application) serveGRPC(_ any, call grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(call)
	var response any = new(emptypb.Empty)
	switch method {
	case handlerv1.ChannelHandler_Connect_FullMethodName, handlerv1.ChannelHandler_Join_FullMethodName:
	case handlerv1.ChannelHandler_Push_FullMethodName:
		response = &handlerv1.PushResponse{Reply: &handlerv1.Reply{}}
	default:
		return status.Error(codes.Unimplemented, method)
	}
	if err := cmp.Or(call.RecvMsg(new(emptypb.Empty)), a.work(call.Context()), status.Error(a.code, "no")); err != nil {
		return err
	}
	return call.SendMsg(response)
}

func (a application) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body) // only then does net/http notice a caller that gives up
	if a.work(r.Context()) != nil {
		return
	}
	w.WriteHeader(cmp.Or(a.status, http.StatusOK))
	io.WriteString(w, cmp.Or(a.body, map[string]string{"/push": `{"reply":{}}`}[r.URL.Path], "{}"))
}
