package router_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/cluster"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// calledEdge starts an edge that records its calls and answers them with the given
// function.
func (f *fleet) calledEdge(id string, respond func(*meshv1.EdgeCall) *meshv1.EdgeResponse) (*edge, *calls) {
	c := &calls{}
	e := f.start(&edge{hello: &meshv1.Hello{Id: id, Incarnation: 1}, called: func(call *meshv1.EdgeCall) *meshv1.EdgeResponse {
		c.add(call)
		return respond(call)
	}})
	return e, c
}

// calls records the calls that an edge received.
type calls struct {
	mu   sync.Mutex
	list []*meshv1.EdgeCall
}

func (c *calls) add(call *meshv1.EdgeCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, call)
}

func (c *calls) all() []*meshv1.EdgeCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*meshv1.EdgeCall{}, c.list...)
}

func unresponsive(*meshv1.EdgeCall) *meshv1.EdgeResponse { return nil }

func ended(connections, channels uint64) func(*meshv1.EdgeCall) *meshv1.EdgeResponse {
	return func(*meshv1.EdgeCall) *meshv1.EdgeResponse {
		return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Disconnected{
			Disconnected: &meshv1.Disconnected{Connections: connections, Channels: channels},
		}}
	}
}

func polled(*meshv1.EdgeCall) *meshv1.EdgeResponse {
	return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Poll{Poll: &meshv1.PollResponse{
		Status: 200, Messages: []*meshv1.PollMessage{{Data: []byte("m")}},
	}}}
}

func (n *node) poll(ctx context.Context, edge string) (*meshv1.PollResponse, error) {
	return meshv1.NewMeshServiceClient(n.conn).Poll(ctx, &meshv1.PollRequest{Edge: edge, Session: "s", Mount: "/socket"})
}

func disconnectUser(user string) *routerv1.DisconnectRequest {
	return &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: user}}
}

func disconnectOne(connectionID string) *routerv1.DisconnectRequest {
	return &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_ConnectionId{ConnectionId: connectionID}}
}

func TestDisconnectCallsEveryEdge(t *testing.T) {
	inFleet(t, 2, func(t *testing.T, f *fleet) {
		e1, got1 := f.calledEdge("e1", ended(2, 1))
		e2, got2 := f.calledEdge("e2", ended(1, 3))
		defer e1.stop()
		defer e2.stop()
		f.converge()
		closed, err := f.nodes[1].api.Disconnect(t.Context(), disconnectUser("u"))
		if err != nil || closed.GetConnections() != 3 || closed.GetEdges() != 2 {
			t.Errorf("got %v, %v", closed, err)
		}
		channels, err := f.nodes[1].api.CloseChannels(t.Context(), &routerv1.CloseChannelsRequest{
			Topic: "room:1", Target: &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true},
		})
		if err != nil || channels.GetChannels() != 4 || channels.GetEdges() != 2 {
			t.Errorf("got %v, %v", channels, err)
		}
		closed, err = f.nodes[0].api.Disconnect(t.Context(), disconnectOne("e2/z/7"))
		if err != nil || closed.GetEdges() != 1 {
			t.Errorf("got %v, %v", closed, err)
		}
		want := []*meshv1.Disconnect{{User: "u"}, {Topic: "room:1"}, {Connection: &meshv1.Connection{Edge: "e2", Incarnation: 35, Id: 7}}}
		for name, c := range map[string]struct {
			got  *calls
			want []*meshv1.Disconnect
		}{"e1": {got1, want[:2]}, "e2": {got2, want}} {
			if !slices.EqualFunc(c.got.all(), c.want, func(call *meshv1.EdgeCall, want *meshv1.Disconnect) bool {
				return proto.Equal(call.GetDisconnect(), want)
			}) {
				t.Errorf("%s was called with %v", name, c.got.all())
			}
		}
	})
}

func TestDisconnectAlsoCallsAnEdgeThatAttachesMeanwhile(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		slow, _ := f.calledEdge("slow", func(call *meshv1.EdgeCall) *meshv1.EdgeResponse {
			time.Sleep(2 * time.Second) // virtual time
			return ended(1, 0)(call)
		})
		defer slow.stop()
		f.converge()

		result := make(chan *routerv1.DisconnectResponse)
		go func() {
			closed, err := f.nodes[0].api.Disconnect(t.Context(), disconnectUser("u"))
			if err != nil {
				t.Error(err)
			}
			result <- closed
		}()
		time.Sleep(100 * time.Millisecond) // virtual time
		late, _ := f.calledEdge("late", ended(2, 0))
		defer late.stop()

		if got := <-result; got.GetConnections() != 3 || got.GetEdges() != 2 {
			t.Errorf("got %v, want 3 connections at 2 edges", got)
		}
	})
}

func TestResponseConfirmsAPrefix(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		current, _ := f.calledEdge("current", func(*meshv1.EdgeCall) *meshv1.EdgeResponse {
			return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Disconnected{Disconnected: &meshv1.Disconnected{Channels: 2}}}
		})
		defer current.stop()
		f.converge()
		req := &routerv1.CloseChannelsRequest{Topic: "room:*", Target: &routerv1.CloseChannelsRequest_User{User: "u"}}
		if got, err := f.nodes[0].api.CloseChannels(t.Context(), req); err != nil || got.GetChannels() != 2 || !got.GetPrefix() {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

func TestDisconnectListsUnresponsiveEdges(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		good, _ := f.calledEdge("good", ended(1, 0))
		mute, _ := f.calledEdge("mute", unresponsive)
		old, _ := f.calledEdge("old", func(*meshv1.EdgeCall) *meshv1.EdgeResponse { return &meshv1.EdgeResponse{} })
		defer good.stop()
		defer mute.stop()
		defer old.stop()
		f.converge()
		began := time.Now()
		_, err := f.nodes[0].api.Disconnect(t.Context(), disconnectUser("u"))
		text := status.Convert(err).Message()
		if status.Code(err) != codes.Unavailable || !strings.Contains(text, "2 of 3 edges did not respond") ||
			!strings.Contains(text, "mute (") || !strings.Contains(text, "old (") || strings.Contains(text, "good") {
			t.Error(err)
		}
		if waited := time.Since(began); waited != 5*time.Second {
			t.Errorf("waited %s", waited)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.nodes[0].api.Disconnect(ctx, disconnectUser("u")); status.Code(err) != codes.Unavailable {
			t.Error("a caller with a deadline does not receive the unresponsive edges:", err)
		}
	})
}

func TestInvalidDisconnect(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		api := f.nodes[0].api
		channels := func(req *routerv1.CloseChannelsRequest) error {
			_, err := api.CloseChannels(t.Context(), req)
			return err
		}
		sockets := func(req *routerv1.DisconnectRequest) error {
			_, err := api.Disconnect(t.Context(), req)
			return err
		}
		for name, c := range map[string]struct {
			err    error
			fields string
		}{
			"nothing":         {sockets(&routerv1.DisconnectRequest{}), "user"},
			"an empty user":   {sockets(disconnectUser("")), "user"},
			"a long user":     {sockets(disconnectUser(strings.Repeat("u", 1025))), "user"},
			"no connection":   {sockets(disconnectOne("e1/7")), "connection_id"},
			"no clients":      {channels(&routerv1.CloseChannelsRequest{Topic: "room:1"}), "user"},
			"no user's topic": {channels(&routerv1.CloseChannelsRequest{Topic: "t", Target: &routerv1.CloseChannelsRequest_User{}}), "user"},
			"not all":         {channels(&routerv1.CloseChannelsRequest{Topic: "t", Target: &routerv1.CloseChannelsRequest_AllUsers{}}), "all_users"},
			"no topic": {
				channels(&routerv1.CloseChannelsRequest{Target: &routerv1.CloseChannelsRequest_ConnectionId{}}), "topic connection_id",
			},
		} {
			var fields []string
			for _, d := range status.Convert(c.err).Details() {
				if bad, ok := d.(*errdetails.BadRequest); ok {
					for _, v := range bad.GetFieldViolations() {
						fields = append(fields, v.GetField())
					}
				}
			}
			if status.Code(c.err) != codes.InvalidArgument || strings.Join(fields, " ") != c.fields {
				t.Errorf("%s: %v, fields %q", name, c.err, fields)
			}
		}
		if err := sockets(disconnectOne("e9/z/1")); status.Code(err) != codes.NotFound {
			t.Error(err)
		}
	})
}

func TestPollIsPassedOn(t *testing.T) {
	inFleet(t, 2, func(t *testing.T, f *fleet) {
		e, got := f.calledEdge("e1", polled)
		defer e.stop()
		f.converge()
		for _, n := range f.nodes {
			resp, err := n.poll(t.Context(), "e1")
			if err != nil || resp.GetStatus() != 200 || string(resp.GetMessages()[0].GetData()) != "m" {
				t.Errorf("got %v, %v", resp, err)
			}
		}
		if resp, err := f.nodes[0].poll(t.Context(), cluster.OpaqueID("e1")); err != nil || resp.GetStatus() != 200 {
			t.Errorf("with the id that clients see: %v, %v", resp, err)
		}
		if p := got.all()[0].GetPoll(); p.GetEdge() != "e1" || p.GetSession() != "s" || p.GetMount() != "/socket" {
			t.Errorf("passed on %v", p)
		}
		if _, err := f.nodes[0].poll(t.Context(), "e2"); status.Code(err) != codes.NotFound {
			t.Error(err)
		}
		if _, err := f.nodes[0].poll(t.Context(), ""); status.Code(err) != codes.InvalidArgument {
			t.Error(err)
		}
	})
}

func TestCallsFailWhenTheEdgeDisconnects(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		e, _ := f.calledEdge("e1", unresponsive)
		f.converge()
		time.AfterFunc(time.Second, e.cancel)
		began := time.Now()
		_, err := f.nodes[0].poll(t.Context(), "e1")
		if status.Code(err) != codes.Aborted || time.Since(began) != time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		e.stop()
	})
}

func TestCancelledPollIsCancelledOnTheEdge(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		e, got := f.calledEdge("e1", unresponsive)
		defer e.stop()
		f.converge()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := f.nodes[0].poll(ctx, "e1"); status.Code(err) != codes.Canceled {
			t.Error(err)
		}
		time.Sleep(time.Second) // virtual time
		all := got.all()
		if len(all) != 2 || !all[1].GetCancel() || all[1].GetSeq() != all[0].GetSeq() {
			t.Errorf("calls %v", all)
		}
	})
}

// A router that leaves must not lose messages of long-poll clients. It cancels the
// waiting polls and rejects new ones.
func TestARouterThatLeavesEndsPolls(t *testing.T) {
	inFleet(t, 2, func(t *testing.T, f *fleet) {
		waits := make(chan struct{})
		e, got := f.calledEdge("e1", unresponsive)
		defer e.stop()
		f.converge()
		leaver := f.nodes[0]
		e.mu.Lock()
		e.called = func(call *meshv1.EdgeCall) *meshv1.EdgeResponse {
			got.add(call)
			if call.GetCancel() {
				return polled(call)
			}
			close(waits)
			return nil
		}
		e.mu.Unlock()
		done := make(chan error, 1)
		go func() {
			resp, err := leaver.poll(t.Context(), "e1")
			if err == nil && resp.GetStatus() != 200 {
				err = status.Errorf(codes.Unknown, "status %d", resp.GetStatus())
			}
			done <- err
		}()
		<-waits
		leaver.cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		synctest.Wait()
		_, err := leaver.poll(t.Context(), "e1")
		if !leaving(err) {
			t.Error(err)
		}
		f.stop(leaver)
	})
}

// leaving reports whether an error tells the caller to use another router.
func leaving(err error) bool { return hasReason(err, "LEAVING") }

func hasReason(err error, reason string) bool {
	return status.Code(err) == codes.Unavailable && slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && info.GetReason() == reason
	})
}
