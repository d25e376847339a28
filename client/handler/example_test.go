package handler_test

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/client/handler"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// This backend serves the namespace {topics: "room:*", join: handler, push: handler, handler: "127.0.0.1:50051"}.
func Example() {
	type claims struct {
		Staff bool `json:"staff"`
	}
	type message struct {
		Author string `json:"author"`
		Text   string `json:"text"`
	}

	admit := func(_ context.Context, join *handler.Join[claims], _ struct{}) error {
		if join.Topic == "room:staff" && !join.Claims.Staff {
			return handler.Reject("staff only")
		}
		return nil
	}
	say := func(_ context.Context, push *handler.Push[claims], m message) error {
		push.Broadcast("message", message{Author: push.User, Text: m.Text})
		return nil
	}

	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, handler.New(
		handler.OnJoin("room:*", admit),
		handler.OnPush("room:*", "say", say),
	))

	listener, err := net.Listen("tcp", "127.0.0.1:50051")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(server.Serve(listener))
}
