//go:build e2e

package compat

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

func TestStepLargeGRPCRequests(t *testing.T) {
	t.Parallel()
	const bounded, unbounded = "some are refused, and succeed later", "the router holds all in its memory"
	step := upgradeStep{outcomes: []string{bounded, unbounded}, before: unbounded, after: bounded, now: bounded}
	step.check(t, func(t *testing.T, programs string) string {
		a := process.Addresses(t, 3)
		process.New(t, "router", programs+"/skein-router", a[0], "--admin", a[0], "--grpc", a[1], "--gossip", a[2]).
			With("GOMEMLIMIT=100MiB").Start(t)
		conn, err := grpc.NewClient(a[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		text := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 900_000))
		request := &routerv1.PublishRequest{
			Topic: "room:1", Event: "e", Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}},
		}
		outcome := unbounded
		for _, err := range publishAtOnce(t, conn, request, 64) {
			if status.Code(err) == codes.ResourceExhausted {
				outcome = bounded
				_, err = routerv1.NewRouterServiceClient(conn).Publish(t.Context(), request)
			}
			if err != nil {
				t.Error(err)
			}
		}
		return outcome
	})
}

// publishAtOnce returns the results of n calls. They overlap on every machine, because all but the last one
// keep their request open until there is a result.
func publishAtOnce(t *testing.T, conn *grpc.ClientConn, request *routerv1.PublishRequest, n int) []error {
	t.Helper()
	var calls []grpc.ClientStream
	results := make(chan error, n)
	for range n {
		call, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true},
			routerv1.RouterService_Publish_FullMethodName)
		if err != nil {
			t.Fatal(err)
		}
		call.SendMsg(request) // RecvMsg returns its error
		calls = append(calls, call)
		go func() { results <- call.RecvMsg(new(routerv1.PublishResponse)) }()
	}
	calls[n-1].CloseSend()
	all := []error{<-results}
	for _, call := range calls[:n-1] {
		call.CloseSend()
	}
	for len(all) < n {
		all = append(all, <-results)
	}
	return all
}

// One worker gets two pushes, each of which needs more than half of its timeout, and the server stops meanwhile.
func TestStepHandlersThatNeedMostOfTheirTimeout(t *testing.T) {
	t.Parallel()
	const work, timeout = 10 * time.Second, 19 * time.Second
	const both, one = "2 of 2 pushes succeed", "1 of 2 pushes succeed"
	step := upgradeStep{outcomes: []string{both, one}, before: one, after: both, now: both}
	step.check(t, func(t *testing.T, programs string) string {
		began := make(chan struct{})
		begin := sync.OnceFunc(func() { close(began) })
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/push" {
				begin()
				application{delay: work}.ServeHTTP(w, r)
			}
		}))
		t.Cleanup(app.Close)
		s := newServer(t, programs, fmt.Sprintf(`{handler_calls: 1, drain_deadline: 40s, drain_calls: 40s,
			namespaces: [{topics: "room:*", push: handler, handler: %q, timeout: %s}]}`, app.URL, timeout))
		s.Start(t)
		var clients []*wsclient.Conn
		for room := range 2 {
			c := connect(t, s.edge(), "")
			exchange(t, c, fmt.Sprintf(`["1","1","room:%d","phx_join",{}]`, room), 1)
			clients = append(clients, c)
		}
		for room, c := range clients {
			exchange(t, c, fmt.Sprintf(`["1","2","room:%d","e",{}]`, room), 0)
			exchange(t, c, `[null,"3","phoenix","heartbeat",{}]`, 1) // the server has read the push
		}
		<-began
		if err := s.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		succeeded := 0
		for _, c := range clients {
			if _, reply, err := c.Read(); err == nil && strings.Contains(string(reply), `"status":"ok"`) {
				succeeded++
			}
		}
		return fmt.Sprint(succeeded, " of 2 pushes succeed")
	})
}

func TestStepChangedPayloads(t *testing.T) {
	t.Parallel()
	const one, two = "1 in the history", "2 in the history"
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"user":"ada"}`)
	}))
	t.Cleanup(app.Close)
	for _, c := range []struct {
		name, second string
		step         upgradeStep
	}{
		{"another value", `{"n":2,"path":"/"}`, upgradeStep{[]string{two, one}, one, two, two}},
		{"another order", `{ "path": "/", "n": 1 }`, upgradeStep{[]string{one}, one, one, one}},
		// The digests that 0.5.0 has stored cover the bytes of each value. See TestKeysOfPushesSurviveAnUpgrade.
		{"another encoding", `{"n":1.0,"path":"\/"}`, upgradeStep{[]string{one, two}, one, two, two}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.step.check(t, func(t *testing.T, programs string) string {
				s := newServer(t, programs, fmt.Sprintf("%sconnect: handler\nconnect_handler: %q", withHistory, app.URL))
				s.Start(t)
				for _, payload := range []string{`{"n":1,"path":"/"}`, c.second} {
					client := connect(t, s.edge(), "")
					exchange(t, client, `["1","1","room:1","phx_join",{}]`, 1)
					// The first frame is the broadcast or the reply. Both follow the append.
					frame := exchange(t, client, `["1","2;key=k","room:1","e",`+payload+`]`, 1)[0]
					if strings.Contains(frame, "error") {
						t.Fatal(frame)
					}
				}
				_, history := call(t, http.MethodGet, s.http+"/v1/history?topic=room:1", "")
				return fmt.Sprint(strings.Count(history, `"event"`), " in the history")
			})
		})
	}
}
