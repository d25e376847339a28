//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	psutil "github.com/shirou/gopsutil/v4/process"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"google.golang.org/grpc"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var webSecret = "whsec_" + strings.Repeat("test", 8)

// webDev is skein dev with the HTTP API, for tests and benchmarks.
type webDev struct {
	*psutil.Process
	clients, api string
}

func startWebDev(tb testing.TB, flags ...string) webDev {
	cmd := exec.CommandContext(tb.Context(), filepath.Join(process.Root(), "bin", "skein"),
		append([]string{"dev", "--listen", anyPort, "--http", anyPort, "--handler-secret", webSecret}, flags...)...)
	cmd.Stderr = tb.Output()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { cmd.Wait() })
	address, found := regexp.MustCompile(`(Clients|Backends) .*?://([\d.:]+)`), map[string]string{}
	for lines := bufio.NewScanner(out); len(found) < 2 && lines.Scan(); {
		if m := address.FindStringSubmatch(lines.Text()); m != nil {
			found[m[1]] = m[2]
		}
	}
	return webDev{&psutil.Process{Pid: int32(cmd.Process.Pid)}, found["Clients"], found["Backends"]}
}

// returns repeats a call of the HTTP API until its response contains a text.
func (d webDev) returns(t *testing.T, path, body, want string) {
	t.Helper()
	process.Eventually(t, time.Minute, path+" returns "+want, func() bool {
		resp, err := http.Post("http://"+d.api+"/v1/presence/"+path, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		line, _ := bufio.NewReader(resp.Body).ReadString('\n')
		return strings.Contains(line, want)
	})
}

func joinOnce(tb testing.TB, conn *wsclient.Conn, topic string) {
	conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{"page":"inbox","since":1234}]`, topic))
	if _, reply, err := conn.Read(); !strings.Contains(string(reply), `"ok"`) {
		tb.Errorf("join: %s %v", reply, err)
	}
}

// webBackend verifies signatures, and describes each connect and each event in a line.
func webBackend(t *testing.T, lines chan<- string) http.HandlerFunc {
	verifier, _ := standardwebhooks.NewWebhook(webSecret)
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var req struct {
			Info   struct{ Cookies map[string]string }
			Events []struct{ Type, User, Topic string }
		}
		if verifier.Verify(body, r.Header) != nil || json.Unmarshal(body, &req) != nil || strings.Contains(string(body), "unchosen") {
			t.Errorf("got %v %s", r.Header, body)
		}
		for _, e := range req.Events {
			lines <- e.Type + " " + e.User + e.Topic
		}
		if r.URL.Path == "/connect" {
			lines <- r.Header.Get("Cookie") + " " + r.Header.Get("Accept-Language") + r.Header.Get("Authorization")
			json.NewEncoder(w).Encode(map[string]string{"user": req.Info.Cookies["sid"]})
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

func TestWebBackendWithCookiesAndEvents(t *testing.T) {
	t.Parallel()
	lines := make(chan string, 100)
	backend := httptest.NewServer(webBackend(t, lines))
	t.Cleanup(backend.Close)
	next := func(want string) {
		var got string
		if within(t, time.Minute, want, func() { got = <-lines }); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	dev := startWebDev(t, "--connect", "handler", "--connect-handler", backend.URL, "--connect-cookies", "sid,sb-*", "--connect-headers", "Accept-Language",
		"--check-origin", "conn",
		"--events-handler", backend.URL, "--events-grace", "100ms", "--events-topics", "ticket:*")
	header := http.Header{
		"Cookie": {`other=unchosen; sid=ada; sb-0={"a":1}; sid=unchosen`}, "Accept-Language": {"de"}, "Authorization": {"unchosen"}, "Origin": {"https://other.test"},
	}
	const path, forwarded = "/socket/websocket?vsn=2.0.0", `sb-0={"a":1}; sid=ada de`
	if conn, _, _ := wsclient.Upgrade(t.Context(), dev.clients, path, header); conn != nil || len(lines) > 0 {
		t.Fatal("a page of another origin has used the cookies")
	}
	header.Set("Origin", "http://"+dev.clients)
	conn, _, err := wsclient.Upgrade(t.Context(), dev.clients, path, header)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	next(forwarded)
	next("user.online ada")
	joinOnce(t, conn, "news")
	joinOnce(t, conn, "ticket:1")
	next("topic.occupied ticket:1")
	dev.returns(t, "online", `{"keys":["bob","ada"],"topics":["ticket:1","ticket:2"]}`, `{"online":["ada"],"occupied":["ticket:1"]}`)
	dev.returns(t, "online", `{"topics":["news"]}`, "has no events")
	dev.returns(t, "list", `{"topic":"ticket:1"}`, "has no presence list")
	dev.returns(t, "watch", `{"topic":"presence:*"}`, "is a pattern")
	dev.returns(t, "list", `{"topic":"presence:1"}`, `"presences":[]`)
	conn.Text(`["1","2","ticket:1","phx_leave",{}]`)
	next("topic.empty ticket:1")
	conn.Close()
	next("user.offline ada")

	poll, _ := http.NewRequest(http.MethodGet, "http://"+dev.clients+"/socket/longpoll?vsn=2.0.0", nil)
	poll.Header = header
	if _, err := backend.Client().Do(poll); err != nil {
		t.Fatal(err)
	}
	next(forwarded)
}

type greeter struct {
	handlerv1.UnimplementedChannelHandlerServer
}

const greeting = `{"role":"agent","unread":3}`

func (greeter) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	return &handlerv1.JoinResponse{User: "ada", Assigns: greeting, Reply: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: greeting}}}, nil
}

// BenchmarkJoinThroughHandler compares the CPU time of edge and router for the same joins through
// both transports. Clients and backends run in this process, and do not count.
func BenchmarkJoinThroughHandler(b *testing.B) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"user":"ada","assigns":`+greeting+`,"reply":`+greeting+`}`)
	}))
	b.Cleanup(web.Close)
	listener, _ := net.Listen("tcp", anyPort)
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, greeter{})
	go server.Serve(listener)
	b.Cleanup(server.Stop)
	dev := startWebDev(b, "--namespaces", fmt.Sprintf(`[{topics: "http:*", join: handler, push: relay, handler: %q}, {topics: "grpc:*", join: handler, push: relay, handler: %q}]`, web.URL, listener.Addr()))
	const sockets, topics = 32, 50
	seconds := map[string]float64{}
	for b.Loop() {
		for _, transport := range []string{"http", "grpc"} {
			before, _ := dev.Times()
			var clients sync.WaitGroup
			for range sockets {
				conn, err := wsclient.Open(b.Context(), dev.clients)
				if err != nil {
					b.Fatal(err)
				}
				context.AfterFunc(b.Context(), func() { conn.Close() }) // earlier, the calls of Leave would count
				clients.Go(func() {
					for i := range topics {
						joinOnce(b, conn, fmt.Sprint(transport, ":", i))
					}
				})
			}
			clients.Wait()
			after, _ := dev.Times()
			seconds[transport] += after.User + after.System - before.User - before.System
		}
	}
	for transport, s := range seconds {
		b.ReportMetric(s*1e6/float64(b.N*sockets*topics), transport+"-µs/join")
	}
	b.ReportMetric(seconds["http"]/seconds["grpc"], "http/grpc")
}
