//go:build e2e

package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

// Linux counts the bytes of read and write, which package net calls, but not those of recvfrom and sendto, which
// package rawio calls. So large messages reveal each connection that lacks the tuning, even below TLS.
func TestMessagesNeedNoOrdinarySystemCalls(t *testing.T) {
	t.Parallel()
	const messages, size = 32, 48 << 10
	text := strings.Repeat("x", size)
	payload := fmt.Sprintf(`{"text":%q}`, text)
	for _, c := range []struct{ fleet, tls bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			s := startConnected(t, c.fleet, c.tls)
			client := s.edge.dial(t)
			joinAll(t, client, "{}", "room:", 1)
			for path, send := range map[string]func(i int){
				"HTTP handler": func(i int) { joinAll(t, client, payload, fmt.Sprintf("web:%d:", i), 1) },
				"gRPC handler": func(i int) { joinAll(t, client, payload, fmt.Sprintf("rpc:%d:", i), 1) },
				"gRPC APIs":    func(int) { s.askForService(t, text) },
				"HTTP API, Redis and bridge": func(int) {
					s.publish(t, payload)
					nextFrame(t, client, text)
				},
			} {
				before := s.ordinaryBytes(t)
				for i := range messages {
					send(i)
				}
				for id, after := range s.ordinaryBytes(t) {
					if n := after - before[id]; n > messages*size/2 { // logs and files need far less
						t.Errorf("%s: %s moved %d bytes with ordinary calls", path, id, n)
					}
				}
			}
		})
	}
}

// connected is a fleet or one server, with both kinds of handlers, a history store and a bridge.
type connected struct {
	processes []*process.Process
	edge      edge
	grpc      []*grpc.ClientConn
	http      *http.Client
	url, key  string
}

func startConnected(t *testing.T, fleet, secure bool) *connected {
	t.Helper()
	a := process.Addresses(t, 9)
	key, hash := apikey.Make()
	s := &connected{edge: edge{listen: a[0]}, url: "http://" + a[1], key: key}
	cert := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "all"})
	redis := redistest.Start(t, "--tls-port", "6380", "--tls-cert-file", cert.Cert, "--tls-key-file", cert.Key,
		"--tls-auth-clients", "no")
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(app.Close)
	ofEdge, ofRouter := []string{"--listen", a[0]}, []string{"--http", a[1], "--grpc", a[2]}
	var common []string
	store, handler, dial := "redis://"+redis.Host, "grpc://"+serveWelcoming(t), plain()
	if secure {
		files, err := tlsfiles.Load(cert, telemetry.Nop().Log)
		if err != nil {
			t.Fatal(err)
		}
		s.url, s.edge.tls = "https://"+a[1], files.BackendConfig()
		s.edge.tls.ServerName = serverName
		app.TLS = &tls.Config{Certificates: s.edge.tls.Certificates}
		handler = "grpcs://" + serveWelcoming(t, grpc.Creds(credentials.NewTLS(app.TLS)))
		app.StartTLS()
		store = fmt.Sprintf("rediss://%s?tls_ca=%s&tls_server_name=%s", redis.Host+":6380", cert.CA, serverName)
		dial = []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(s.edge.tls))}
		common = []string{"--tls-cert", cert.Cert, "--tls-key", cert.Key, "--tls-ca", cert.CA, "--tls-server-name", "all"}
		ofEdge = append(ofEdge, "--public-tls-cert", cert.Cert, "--public-tls-key", cert.Key)
	} else {
		app.Start()
	}
	ofRouter = append(ofRouter, "--history-store", store, "--bridge", store, "--site", "one", "--handler-calls", "64",
		"--api-keys", fmt.Sprintf("[{name: test, sha256: %q, scopes: [admin]}]", hash))
	rules := []string{"--namespaces", fmt.Sprintf(`[{topics: "room:*", join: open, push: relay, history: {size: 10}},
		{topics: "web:*", join: handler, push: relay, handler: %q},
		{topics: "rpc:*", join: handler, push: relay, handler: %q}]`, app.URL, handler)}
	start := func(program, admin string, flags ...[]string) {
		args := slices.Concat(slices.Concat(flags...), common, []string{"--admin", admin})
		p := newProcess(t, program, program, admin, args...).With("SSL_CERT_FILE="+cert.CA, "SSL_CERT_DIR="+t.TempDir())
		p.Start(t)
		s.processes = append(s.processes, p)
	}
	if fleet {
		common = append(common, process.GossipKey)
		start("skein-router", a[4], []string{"--gossip", a[7], process.RequireKey}, ofRouter, rules)
		start("skein-presence", a[5], []string{"--grpc", a[3], "--gossip", a[8], "--join", a[7], "--dashboard", ""})
		start("skein-edge", a[6], []string{"--routers", a[2], "--agent", ""}, ofEdge, rules)
	} else {
		start("skein", a[4], []string{"serve", "--presence-grpc", a[3], "--dashboard", ""}, ofEdge, ofRouter, rules)
	}
	s.http = &http.Client{Transport: &http.Transport{TLSClientConfig: s.edge.tls, DisableKeepAlives: true}}
	for _, address := range a[2:4] {
		s.grpc = append(s.grpc, (&router{grpc: address, dial: append(dial, apikey.Send(key))}).conn(t))
	}
	return s
}

func (s *connected) publish(t *testing.T, payload string) {
	t.Helper()
	process.Eventually(t, process.Patience, "Redis responds in time", func() bool {
		body := strings.NewReader(`{"topic":"room:0","event":"e","payload":` + payload + `}`)
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/v1/publish", body)
		request.Header.Set("Authorization", "Bearer "+s.key)
		response, err := s.http.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}

// askForService sends a text to the gRPC ports of the router and of presence.
func (s *connected) askForService(t *testing.T, name string) {
	t.Helper()
	for _, conn := range s.grpc {
		_, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{Service: name})
		if status.Code(err) != codes.NotFound {
			t.Fatalf("got %.200v, want NotFound", err)
		}
	}
}

// ordinaryBytes returns how much each process has moved with read and write.
func (s *connected) ordinaryBytes(t *testing.T) map[string]int {
	t.Helper()
	moved := map[string]int{}
	for _, p := range s.processes {
		var read, written int
		counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.Cmd.Process.Pid))
		if err == nil {
			_, err = fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written)
		}
		if err != nil {
			t.Fatal(err)
		}
		moved[p.ID] = read + written
	}
	return moved
}
