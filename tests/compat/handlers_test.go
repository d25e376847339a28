//go:build e2e

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/wait"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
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

// TestAFleetRollsAndRollsBackUnderPushes replaces each process while clients make plain pushes, which nobody retries.
// As in the upgrade steps, only the routers get handler_calls.
func TestAFleetRollsAndRollsBackUnderPushes(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	app := &counter{}
	server := httptest.NewServer(app)
	defer server.Close()
	const rules = openAPI + "namespaces: [{topics: '*', join: open, push: handler, handler: %q, timeout: 30s}]"
	f := startFleet(t, released, fmt.Sprintf(rules, server.URL))

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for room := range rooms {
		clients.Go(func() { app.pushUntil(ctx, t, f.clients, room) })
	}

	for _, programs := range []string{current(t), released} {
		for _, p := range f.processes {
			p.Replace(programs)
			p.Restart(t)
			app.awaitPushes(t)
		}
	}
}

// counter is a handler whose clients number their pushes, each in its own room.
type counter struct {
	stored    [rooms]atomic.Int64 // the latest number
	confirmed [rooms]atomic.Int64 // by a reply
}

// ServeHTTP rejects a push that arrives twice, or after a later one.
func (c *counter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var push struct{ Payload struct{ Room, N int64 } }
	json.NewDecoder(r.Body).Decode(&push)
	if r.URL.Path == "/push" && c.stored[push.Payload.Room].Swap(push.Payload.N) >= push.Payload.N {
		http.Error(w, "out of order", http.StatusForbidden)
		return
	}
	io.WriteString(w, map[bool]string{true: `{"reply":{}}`, false: "{}"}[r.URL.Path == "/push"])
}

// pushUntil changes its edge when the socket closes. Only that may leave a push without the reply ok.
func (c *counter) pushUntil(ctx context.Context, t *testing.T, edges []string, room int) {
	n := int64(0)
	for turn := room; wait.Sleep(ctx, 50*time.Millisecond); turn++ {
		conn, _, err := wsclient.Upgrade(ctx, edges[turn%len(edges)], wsclient.Path, nil)
		if err != nil || conn == nil {
			continue
		}

		frame := fmt.Sprintf(`["1","1","room:%d","phx_join",{}]`, room)
		for pushed := int64(0); conn.Text(frame) == nil; pushed = n {
			conn.SetDeadline(time.Now().Add(2 * time.Minute))
			_, reply, err := conn.Read()
			if err != nil || !wait.Sleep(ctx, 20*time.Millisecond) {
				break
			}
			if !strings.Contains(string(reply), `"status":"ok"`) {
				t.Errorf("%s: got %s, want ok", frame, reply)
				break
			}

			c.confirmed[room].Store(pushed)
			n++
			frame = fmt.Sprintf(`["1","2","room:%d","m",{"room":%[1]d,"n":%d}]`, room, n)
		}
		conn.Close()
	}
}

// awaitPushes returns when each client has had further pushes confirmed.
func (c *counter) awaitPushes(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for room := range rooms {
		for next := c.stored[room].Load() + 2; c.confirmed[room].Load() < next; {
			if !wait.Sleep(ctx, 20*time.Millisecond) {
				t.Fatalf("room %d: push %d was not confirmed", room, next)
			}
		}
	}
}
