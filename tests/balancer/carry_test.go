//go:build e2e

package balancer

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// backend is a handler that accepts every client, and records the requests.
type backend struct {
	handlerv1.UnimplementedChannelHandlerServer

	address string
	came    chan *handlerv1.ConnectInfo
}

// Connect implements [handlerv1.ChannelHandlerServer].
func (b *backend) Connect(_ context.Context, r *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	b.came <- r.GetInfo()
	return &handlerv1.ConnectResponse{}, nil
}

func startBackend(t *testing.T) *backend {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &backend{address: l.Addr().String(), came: make(chan *handlerv1.ConnectInfo, 100)}
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, b)
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		<-done
	})
	return b
}

// config is a load balancer with one configuration of deploy/.
type config struct {
	name    string
	proxied bool // sends the PROXY protocol
	tcp     bool // does not change HTTP headers
	start   func(t *testing.T, hosts []string) *balancer
}

// configs returns all configurations of deploy/.
func configs() []config {
	return []config{
		{"haproxy http", false, false, func(t *testing.T, hosts []string) *balancer { t.Helper(); return haproxy(t, "http.cfg", hosts) }},
		{"haproxy http with PROXY protocol", true, false, func(t *testing.T, hosts []string) *balancer {
			t.Helper()
			return haproxy(t, "http.cfg", hosts, "PROXY_PROTOCOL=1")
		}},
		{"haproxy tcp", true, true, func(t *testing.T, hosts []string) *balancer { t.Helper(); return haproxy(t, "tcp.cfg", hosts) }},
		{"nginx http", false, false, func(t *testing.T, hosts []string) *balancer { t.Helper(); return nginx(t, "http.conf", hosts) }},
		{"nginx stream", true, true, func(t *testing.T, hosts []string) *balancer { t.Helper(); return nginx(t, "stream.conf", hosts) }},
	}
}

// TestEveryConfiguration checks that WebSockets and long-poll work, and that handlers
// receive the address of the client.
func TestEveryConfiguration(t *testing.T) {
	t.Parallel()
	b := startBackend(t)
	connectFlag := "--connect-handler=" + b.address // edges call it through routers
	for _, proxied := range []bool{false, true} {
		f := plan{routerFlags: []string{connectFlag}, edgeFlags: []string{connectFlag, "--connect=handler"}}
		if proxied {
			f.edgeFlags = append(f.edgeFlags, "--proxy-protocol")
		}
		fleet := f.start(t)
		fleet.startEdges(t, 2)
		for _, w := range configs() {
			if w.proxied == proxied {
				t.Run(w.name, func(t *testing.T) { carries(t, b, w, w.start(t, fleet.hosts())) })
			}
		}
	}
}

func carries(t *testing.T, b *backend, w config, lb *balancer) {
	t.Helper()
	// The load balancer must replace the header of the client, and accept almost 32 KiB of headers.
	forged := http.Header{"X-Forwarded-For": {"192.0.2.1"}, "Cookie": {"a=" + strings.Repeat("b", 32000)}}
	var talkers []*wsclient.Conn
	for range 4 { // more clients than edges, so that some use different edges
		c, response, err := wsclient.Upgrade(t.Context(), lb.listen, wsclient.Path, forged)
		if err != nil || c == nil {
			t.Fatalf("connect: %d, %v", response.Status, err)
		}
		t.Cleanup(func() { _ = c.Close() })
		checkInfo(t, <-b.came, w, c.LocalAddr())
		join(t, c)
		talkers = append(talkers, c)
	}
	if err := talkers[0].Text(`["1","2","room:1","said",{"text":"hello"}]`); err != nil {
		t.Fatal(err)
	}
	for _, c := range talkers {
		await(t, c, `[null,null,"room:1","said",{"text":"hello"}]`)
	}
	postedTooMuch(t, lb, polled(t, b, lb))
}

// postedTooMuch checks that the edge rejects a large push itself. phoenix.js finds no status in the
// error page of a proxy.
func postedTooMuch(t *testing.T, lb *balancer, token string) {
	t.Helper()
	push := `["1","1","room:1","said",{"text":"` + strings.Repeat("x", 1<<20) + `"}]`
	if got := poll(t, lb, http.MethodPost, "&token="+url.QueryEscape(token), push); got.Status != http.StatusRequestEntityTooLarge {
		t.Errorf("a push above the limit of the edge gets the status %d", got.Status)
	}
}

// checkInfo checks the information that the handler received about a client.
func checkInfo(t *testing.T, info *handlerv1.ConnectInfo, w config, client net.Addr) {
	t.Helper()
	var forwarded []string
	for _, h := range info.GetXHeaders() {
		if h.GetName() == "x-forwarded-for" {
			forwarded = append(forwarded, h.GetValue())
		}
	}
	if !w.tcp && (len(forwarded) != 1 || forwarded[0] != "127.0.0.1") {
		t.Errorf("X-Forwarded-For is %q, want the address of the client", forwarded)
	}
	peer := net.JoinHostPort(info.GetPeerAddress(), fmt.Sprint(info.GetPeerPort()))
	if same := peer == client.String(); same != w.proxied {
		t.Errorf("the handler received the address %s, the client has %s: equal is %t, want %t", peer, client, same, w.proxied)
	}
}

func join(t *testing.T, c *wsclient.Conn) {
	t.Helper()
	if err := c.Text(`["1","1","room:1","phx_join",{}]`); err != nil {
		t.Fatal(err)
	}
	await(t, c, `["1","1","room:1","phx_reply",{"response":{},"status":"ok"}]`)
}

// await reads messages until one contains the text.
func await(t *testing.T, c *wsclient.Conn, text string) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	for {
		_, data, err := c.Read()
		if err != nil {
			t.Fatalf("waiting for %s: %v", text, err)
		}
		if string(data) == text {
			return
		}
	}
}

// polled opens a long-poll session, like phoenix.js without WebSockets, and returns its token.
func polled(t *testing.T, b *backend, lb *balancer) string {
	t.Helper()
	opened := poll(t, lb, http.MethodGet, "", "")
	if info := <-b.came; info.GetTransport() != "longpoll" {
		t.Errorf("the handler received the transport %s", info.GetTransport())
	}
	return opened.Token
}

type pollResponse struct {
	Status int    `json:"status"`
	Token  string `json:"token"`
}

func poll(t *testing.T, lb *balancer, method, query, body string) pollResponse {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+lb.listen+"/socket/longpoll?vsn=2.0.0"+query, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-ndjson")
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: timeout}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	var result pollResponse
	if err := json.NewDecoder(response.Body).Decode(&result); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("long-poll: %s, %v", response.Status, err)
	}
	return result
}
