//go:build e2e

package compat

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// announcer is a handler that broadcasts each push to all rooms.
type announcer struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (announcer) Push(_ context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	resp := &handlerv1.PushResponse{Reply: &handlerv1.Reply{}}
	for room := range rooms {
		resp.Broadcasts = append(resp.Broadcasts, &handlerv1.Broadcast{
			Topic: fmt.Sprint("room:", room), Event: &handlerv1.Event{Name: req.GetEvent(), Payload: req.GetPayload()},
		})
	}
	return resp, nil
}

// TestBroadcastsOfHandlersArriveOnceBeforeTheReply has a router and an edge of each version. Either
// router calls the handler for some rooms, and the other one owns the rest.
func TestBroadcastsOfHandlersArriveOnceBeforeTheReply(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	listener, err := net.Listen("tcp", process.Addresses(t, 1)[0])
	if err != nil {
		t.Fatal(err)
	}
	backend := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(backend, announcer{})
	go backend.Serve(listener)
	defer backend.Stop()
	f := startFleet(t, released, fmt.Sprintf(openAPI+"namespaces: [{topics: '*', join: open, push: handler, handler: %q}]", listener.Addr()))
	for _, p := range []*process.Process{f.processes[0], f.processes[3]} {
		p.Replace(current(t))
		p.Restart(t)
	}
	for range f.clients {
		pushInEveryRoom(t, f)
		slices.Reverse(f.clients)
	}
}

func pushInEveryRoom(t *testing.T, f *fleet) {
	t.Helper()
	c := connect(t, f, "")
	for room := range rooms {
		exchange(t, c, fmt.Sprintf(`["1","1","room:%d","phx_join",{}]`, room), 1)
	}
	for n := range 3 * rooms {
		frames := exchange(t, c, fmt.Sprintf(`["1","2","room:%d","m",{"n":%d}]`, n%rooms, n), rooms+1)
		slices.Sort(frames[:rooms])
		for room := range rooms {
			if want := fmt.Sprintf(`[null,null,"room:%d","m",{"n":%d}]`, room, n); frames[room] != want || !strings.Contains(frames[rooms], `"ok"`) {
				t.Fatalf("push %d: got %q", n, frames)
			}
		}
	}
}
