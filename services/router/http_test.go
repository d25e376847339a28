package router_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/router"
)

const httpTime = 10 * time.Second // timeout

// serveHTTP runs a router with the HTTP API until the test ends. It returns the address
// of the API and a function that stops the router.
func serveHTTP(t *testing.T, security rpc.Security) (address string, stop func()) {
	t.Helper()
	return serveConfig(t, router.Default(), security)
}

func serveConfig(t *testing.T, cfg router.Config, security rpc.Security) (address string, stop func()) {
	t.Helper()
	cfg.HTTP = "127.0.0.1:0"
	listener, err := cluster.Listen(t.Context(), "http", cfg.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	registry := cluster.NewRegistry()
	servePresence(t, registry)
	member := registry.Member(cluster.Member{
		ID: "r1", Incarnation: 1, Role: cluster.RoleRouter, State: cluster.StateJoining, Address: "r1", Version: "test",
	})
	r, err := router.New(cfg, router.Deps{Listener: bufconn.Listen(1 << 20), HTTP: listener, Membership: member, Security: security, Telemetry: telemetry.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- lifecycle.Run(ctx, member, r) }()
	for tick := time.NewTicker(10 * time.Millisecond); r.Ready() != nil || len(member.Members()) < 2; <-tick.C {
		if t.Context().Err() != nil {
			t.Fatal("not ready in time")
		}
	}
	return listener.Addr().String(), func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// online is a presence instance that lists ada in every topic.
type online struct {
	presencev1.UnimplementedPresenceServiceServer
}

func (online) List(context.Context, *presencev1.ListRequest) (*presencev1.ListResponse, error) {
	return &presencev1.ListResponse{Presences: []*presencev1.Presence{{Key: "ada", Ref: "r", Meta: "{}"}}}, nil
}

func (online) Count(_ context.Context, req *presencev1.CountRequest) (*presencev1.CountResponse, error) {
	return &presencev1.CountResponse{Counts: []*presencev1.TopicCount{{Topic: req.GetTopics()[0], Presences: 1, Keys: 1}}}, nil
}

func (online) IsOnline(context.Context, *presencev1.IsOnlineRequest) (*presencev1.IsOnlineResponse, error) {
	return &presencev1.IsOnlineResponse{Online: []string{"ada"}}, nil
}

// servePresence adds a presence instance to the registry until the test ends.
func servePresence(t *testing.T, registry *cluster.Registry) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	presencev1.RegisterPresenceServiceServer(server, online{})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	member := registry.Member(cluster.Member{
		ID: "p1", Incarnation: 1, Role: cluster.RolePresence, State: cluster.StateReady, Address: listener.Addr().String(),
	})
	go member.Run(t.Context())
}

// With TLS between the services, the HTTP API uses the same certificate. Callers need an API
// key, because they have no certificate.
func TestKeysAreCheckedOverHTTPS(t *testing.T) {
	var d doors
	address, stop := serveHTTP(t, d.secure(true)(t))
	defer stop()
	text, err := os.ReadFile(d.ca.CA)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: d.ca.Name}}
	defer transport.CloseIdleConnections()
	for name, want := range map[string]int{
		"": http.StatusUnauthorized, "stranger": http.StatusUnauthorized, "listener": http.StatusForbidden, "publisher": http.StatusOK,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), httpTime)
		body := strings.NewReader(`{"topic": "room:1", "event": "e", "payload": {}}`)
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+"/v1/publish", body)
		if err != nil {
			t.Fatal(err)
		}
		if key, known := d.keys[name]; known {
			req.Header.Set("Authorization", "Bearer "+key)
		} else if name != "" {
			req.Header.Set("Authorization", "Bearer unknown")
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%q: %s, want %d", name, resp.Status, want)
		}
		cancel()
	}
}

func TestAPayloadThatIsNoObjectFailsOnlyItsMessage(t *testing.T) {
	address, stop := serveHTTP(t, rpc.Security{})
	defer stop()
	const good = `{"topic": "a", "event": "e", "payload": {}}`
	for _, payload := range []string{`"2026-01-01"`, `"{}"`, `[{}]`, `7`, `true`} {
		for _, header := range []http.Header{{}, {"Grpc-Timeout": {"1M"}}} {
			body := strings.NewReader(`{"messages": [` + good + `, {"topic": "a", "event": "e", "payload": ` + payload + `}, ` + good + `]}`)
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/publish/batch", body)
			req.Header, req.Close = header, true
			resp, err := (&http.Client{Transport: &http.Transport{}}).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			var got struct {
				Results []struct {
					Owner string
					Error struct{ Status string }
				}
			}
			err = json.NewDecoder(resp.Body).Decode(&got)
			resp.Body.Close()
			if r := got.Results; err != nil || len(r) != 3 || r[0].Owner != "r1" || r[1].Error.Status != "INVALID_ARGUMENT" || r[2].Owner != "r1" {
				t.Errorf("%s: got %s, %+v, %v", payload, resp.Status, got, err)
			}
		}
	}
}

func TestOrderedRouteRefusesOnlyInvalidMessages(t *testing.T) {
	address, stop := serveHTTP(t, rpc.Security{})
	defer stop()
	const keyed = `{"topic": "no-history", "event": "e", "idempotency_key": 7}` + "\n"
	body := strings.NewReader(keyed + `{"topic": "a", "event": "phx_close"}` + "\n" + strings.Repeat(keyed, 1500))
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/publish/ordered", body)
	req.Close = true
	resp, err := (&http.Client{Transport: &http.Transport{}}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	var got struct {
		Published int
		Refused   []struct{ Index int }
	}
	err = json.NewDecoder(resp.Body).Decode(&got)
	refusedSecond := len(got.Refused) == 1 && got.Refused[0].Index == 1
	if err != nil || resp.StatusCode != http.StatusUnprocessableEntity || got.Published != 1501 || !refusedSecond {
		t.Errorf("got %s, %+v, %v", resp.Status, got, err)
	}
}

// curls returns the curl commands of a documentation page.
func curls(t *testing.T, page, address string) []string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "curl ") {
			found = append(found, strings.ReplaceAll(strings.TrimSpace(line), "127.0.0.1:5002", address))
		}
	}
	return found
}

// The commands in docs/backends.md must work with a real router, and the subscriber must
// receive the published messages.
func TestCurlCommandsOfTheDocumentation(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs curl; make check runs it")
	}
	if _, err := exec.LookPath("curl"); err != nil {
		t.Fatalf("%v: make check installs it", err)
	}
	address, stop := serveHTTP(t, rpc.Security{})
	defer stop()
	commands := curls(t, "../../docs/backends.md", address)
	if len(commands) != 9 {
		t.Fatalf("%d commands: %q", len(commands), commands)
	}
	ctx, cancel := context.WithTimeout(t.Context(), httpTime)
	defer cancel()
	run := func(command string) string {
		t.Helper()
		out, err := exec.CommandContext(ctx, "sh", "-c", command+" -sS --fail-with-body").Output()
		if err != nil || !json.Valid(out) {
			t.Errorf("%s: %v: %s", command, err, out)
		}
		return string(out)
	}
	listening, received := exec.CommandContext(ctx, "sh", "-c", "exec "+commands[2]+" -sS"), make(chan string, 10)
	lines, err := listening.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := listening.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(received)
		for scan := bufio.NewScanner(lines); scan.Scan(); {
			received <- scan.Text()
		}
	}()
	if first := <-received; !strings.Contains(first, `"subscribed"`) {
		t.Errorf("first received %s", first)
	}
	if output := run(commands[0]); !strings.Contains(output, `"r1"`) {
		t.Errorf("published: %s", output)
	}
	if second := <-received; !strings.Contains(second, `"payload":{"text": "from a backend"}`) {
		t.Errorf("then received %s", second)
	}
	for i, want := range map[int]string{1: `"published":2`, 3: `"channels"`, 4: `"connections"`, 5: `"key":"ada"`, 6: `"presences":1`, 7: `"online":["ada"]`, 8: `"/v1/publish"`} {
		if output := run(commands[i]); !strings.Contains(output, want) {
			t.Errorf("%s: %s", commands[i], output)
		}
	}
	cancel()
	for range received { // until curl is gone
	}
	_ = listening.Wait() // it was killed
}

// With a resume token, a router keeps each response in its encoded form.
func TestHTTPSubscriptionsGetTheirMessages(t *testing.T) {
	address, stop := serveHTTP(t, rpc.Security{})
	defer stop()
	post := func(path, body string) io.ReadCloser {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		return resp.Body
	}

	for _, more := range []string{``, `, "resume_token": ""`} {
		stream := post("/v1/subscribe", `{"topics": [{"pattern": "room:1"}]`+more+`}`)
		lines := bufio.NewReader(stream)
		if first, err := lines.ReadString('\n'); err != nil || !strings.Contains(first, "subscribed") {
			t.Fatalf("%s: got %q, %v", more, first, err)
		}

		post("/v1/publish", `{"topic": "room:1", "event": "tick", "payload": {"n":1}}`).Close()
		if second, err := lines.ReadString('\n'); err != nil || !strings.Contains(second, `"payload":{"n":1}`) {
			t.Errorf("%s: then got %q, %v", more, second, err)
		}
		stream.Close()
	}
}

// A router that stops ends HTTP subscriptions with a reason. It does not wait for
// subscribers that do not read.
func TestStoppingEndsHTTPSubscriptions(t *testing.T) {
	address, stop := serveHTTP(t, rpc.Security{})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/subscribe", strings.NewReader(`{"topics": [{"pattern": "room:1"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: &http.Transport{}}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewReader(resp.Body)
	if first, err := lines.ReadString('\n'); err != nil || !strings.Contains(first, "subscribed") {
		t.Fatalf("%q, %v", first, err)
	}
	stop()
	last, err := lines.ReadString('\n')
	if err != nil || !strings.Contains(last, `{"error":`) || !strings.Contains(last, "leaving") {
		t.Errorf("last %q, %v", last, err)
	}
	if _, err := lines.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("then %v", err)
	}
}

func TestHTTPAddressWithoutTLS(t *testing.T) {
	for address, good := range map[string]bool{
		"": true, "127.0.0.1:5002": true, "localhost:5002": true, "[::1]:5002": true, "0.0.0.0:5002": false, ":5002": false, "5002": false,
	} {
		cfg := router.Default()
		cfg.HTTP = address
		if err := cfg.Validate(); good != (err == nil) || !good && !strings.HasPrefix(err.Error(), "http: ") {
			t.Errorf("%q: %v", address, err)
		}
		cfg.HTTP, cfg.Insecure, cfg.Auth = "0.0.0.0:5002", true, "none"
		if err := cfg.Validate(); err != nil {
			t.Error(err)
		}
		cfg.Insecure, cfg.TLS = false, tlsfiles.TLS{Cert: "a", Key: "b", CA: "c"}
		if err := cfg.Validate(); err != nil {
			t.Error(err)
		}
	}
}
