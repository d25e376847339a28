//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/apikey"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// These proxies have their defaults, except that nginx leaves the limit of requests to Skein. The values are the
// addresses for gRPC and HTTP, first of the proxy and then of Skein.
var plainProxies = map[string]struct{ args, config string }{
	"nginx": {"-e stderr -p . -c proxy.conf", `daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off; client_body_temp_path body; proxy_temp_path proxy; client_max_body_size 0;
  server { listen %[1]s http2; location / { grpc_pass %[3]s; } }
  server { listen %[2]s; location / { proxy_pass http://%[4]s; } }
}`},
	"haproxy": {"-db -f proxy.conf", `global
  maxconn 100
defaults
  mode http
listen grpc
  bind %[1]s proto h2
  server s %[3]s proto h2
listen http
  bind %[2]s
  server s %[4]s
`},
}

func TestTheAPIWorksBehindProxiesWithTheirDefaults(t *testing.T) {
	t.Parallel()
	a := process.Addresses(t, 5)
	key, hash := apikey.Make()
	process.New(t, "skein", process.Built(t, "skein"), a[0], "serve", "--admin", a[0], "--listen", a[1],
		"--grpc", a[2], "--http", a[3], "--presence-grpc", a[4], "--dashboard=",
		"--namespaces", `[{topics: "room:*", join: open, push: relay, presence: {key: params.user}}]`,
		"--api-keys", fmt.Sprintf("[{name: test, sha256: %q, scopes: [admin]}]", hash)).Start(t)
	for name, p := range plainProxies {
		t.Run(name, func(t *testing.T) {
			own, dir := process.Addresses(t, 2), t.TempDir()
			config := fmt.Appendf(nil, p.config, own[0], own[1], a[2], a[3])
			if err := os.WriteFile(filepath.Join(dir, "proxy.conf"), config, 0o600); err != nil {
				t.Fatal(err)
			}
			process.New(t, name, name, "", strings.Fields(p.args)...).In(dir).Launch(t)
			process.Eventually(t, process.Patience, name+" listens", func() bool {
				conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", own[1])
				return err == nil && conn.Close() == nil
			})
			expectGRPCErrors(t, own[0], key)
			expectHTTPErrors(t, own[1], key)
			expectUnbufferedStreams(t, own[1], key)
		})
	}
}

func expectGRPCErrors(t *testing.T, address, key string) {
	const libraryLimit = 8 << 10 // of Java and the C core
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(), grpc.WithMaxHeaderListSize(libraryLimit))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	topics := func(n int, pattern string) *routerv1.SubscribeRequest {
		req := new(routerv1.SubscribeRequest)
		for range n {
			req.Topics = append(req.Topics, &routerv1.TopicSubscription{Pattern: pattern, Since: new("")})
		}
		return req
	}
	const (
		subscribe = routerv1.RouterService_Subscribe_FullMethodName
		publish   = routerv1.RouterService_Publish_FullMethodName
		history   = routerv1.RouterService_History_FullMethodName
		count     = presencev1.PresenceService_Count_FullMethodName
	)
	wide := strings.Repeat("語", 330)
	large := func(megabytes int) string { return strings.Repeat("x", megabytes<<20) }
	for _, c := range []struct {
		method, key string
		request     proto.Message
		want        string
	}{
		{subscribe, key, topics(1000, "room:1"), `^InvalidArgument topics\[0\].since: .*history.*topics\[999\]`},
		{subscribe, key, topics(1, "room:"+wide), `^InvalidArgument topics\[0\].since: .*history`},
		{subscribe, key, topics(1, large(1)), `^InvalidArgument .*pattern: .*too long`},
		{subscribe, key, topics(20, large(1)), `^ResourceExhausted .*16777216`},
		{subscribe, "wrong", topics(4, large(1)), `^Unauthenticated .*API key`},
		{history, key, &routerv1.HistoryRequest{Topic: "room:" + wide}, `^FailedPrecondition .*history`},
		{count, key, &presencev1.CountRequest{Topics: []string{wide + wide}}, `^InvalidArgument .*topic`},
		{publish, key, &routerv1.PublishRequest{Topic: large(70)}, `^ResourceExhausted .*16777216`},
		{publish, "wrong", &routerv1.PublishRequest{Topic: large(4)}, `^Unauthenticated .*API key`},
	} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+c.key)
		s := status.Convert(conn.Invoke(ctx, c.method, c.request, new(routerv1.PublishResponse)))
		if got := fmt.Sprint(s.Code(), " ", s.Message()); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s with %d bytes: got %.300s, want %s", c.method, proto.Size(c.request), got, c.want)
		}
	}
}

// postWhole sends a whole request before it reads the response, as the libraries of Python, Ruby and Java do.
func postWhole(ctx context.Context, address, path, key, body string) (*http.Response, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	const head = "POST %s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(conn, head, path, address, key, len(body), body); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(conn), nil)
}

func expectHTTPErrors(t *testing.T, address, key string) {
	topics := `{"topics":[` + strings.Repeat(`{"pattern":"room:1","since":""},`, 999) + `{"pattern":""}]}`
	for _, c := range []struct{ path, key, body, want string }{
		{"/v1/subscribe", key, topics, `^400 .*INVALID_ARGUMENT.*history`},
		{"/v1/publish", key, strings.Repeat(" ", 9<<20), `^413 .*8388608`},
		{"/v1/publish", key, strings.Repeat(" ", 70<<20), `^413 .*8388608`},
		{"/v1/publish", "wrong", strings.Repeat(" ", 7<<20), `^401 .*API key`},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
		var text []byte
		resp, err := postWhole(ctx, address, c.path, c.key, c.body)
		if err == nil {
			text, err = io.ReadAll(resp.Body)
			text = fmt.Append(nil, resp.StatusCode, " ", string(text))
		}
		cancel()
		if err != nil || len(text) > 4<<10 || !regexp.MustCompile(c.want).Match(text) {
			t.Errorf("%s with %d bytes: got %.300s in %d bytes and %v, want %s",
				c.path, len(c.body), text, len(text), err, c.want)
		}
	}
}

func expectUnbufferedStreams(t *testing.T, address, key string) {
	for path, body := range map[string]string{
		"/v1/subscribe": `{"topics":[{"pattern":"room:1"}]}`, "/v1/presence/watch": `{"topic":"room:1"}`,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), process.Patience)
		var line []byte
		resp, err := postWhole(ctx, address, path, key, body)
		if err == nil {
			line, err = bufio.NewReader(resp.Body).ReadBytes('\n')
		}
		cancel()
		if !bytes.HasPrefix(line, []byte(`{"result"`)) {
			t.Errorf("%s: got %q and %v, want the first response", path, line, err)
		}
	}
}
