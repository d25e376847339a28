package conformance

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// stage is the fleet of the tests: a router, a presence instance and an edge. Its backend
// implements the recorded application.
type stage struct {
	edge   string      // host:port
	tls    *tls.Config // of clients; nil without TLS
	router routerv1.RouterServiceClient
}

// start starts the fleet. It stops with the test.
func start(t *testing.T, edgeFlags ...string) *stage {
	t.Helper()
	programs, err := process.Build("skein-router", "skein-presence", "skein-edge")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(programs.Remove)
	handler := serve(t)
	a := process.Addresses(t, 9)
	router := process.New(t, "router", programs.Path("skein-router"), a[2],
		"--id", "router-1", "--grpc", a[0], "--gossip", a[1], "--admin", a[2],
		"--handler-calls", "128", // a case joins 100 topics at once, which a busy machine must not turn into an overload
		"--config", configure(t, "router.yaml", handler, "namespaces.yaml"))
	router.Start(t)
	presence := process.New(t, "presence", programs.Path("skein-presence"), a[5],
		"--id", "presence-1", "--grpc", a[3], "--gossip", a[4], "--admin", a[5], "--join", a[1])
	presence.Start(t)
	edge := process.New(t, "edge", programs.Path("skein-edge"), a[7], append(edgeFlags,
		"--id", "edge-1", "--listen", a[6], "--admin", a[7], "--agent", a[8], "--routers", a[0],
		"--config", configure(t, "edge.yaml", handler, "namespaces.yaml", "mounts.yaml"))...)
	edge.Start(t)
	conn := dial(t, a[0])
	return &stage{edge: a[6], router: routerv1.NewRouterServiceClient(conn)}
}

// connect opens a connection to the edge.
func (s *stage) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if s.tls != nil {
		return (&tls.Dialer{Config: s.tls}).DialContext(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (s *stage) upgrade(ctx context.Context, path string, header http.Header) (*wsclient.Conn, wsclient.Response, error) {
	conn, err := s.connect(ctx, "tcp", s.edge)
	if err != nil {
		return nil, wsclient.Response{}, err
	}
	return wsclient.UpgradeOver(conn, s.edge, path, header)
}

// configure combines files of testdata, and inserts the address of the handler.
func configure(t *testing.T, name, handler string, parts ...string) string {
	t.Helper()
	var all strings.Builder
	for _, part := range parts {
		text, err := os.ReadFile(filepath.Join("testdata", part))
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(all.String(), "HANDLER", handler)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serve starts the backend, and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	var config net.ListenConfig
	listener, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, done := grpc.NewServer(), make(chan struct{})
	handlerv1.RegisterChannelHandlerServer(server, &app{})
	go func() {
		defer close(done)
		_ = server.Serve(listener) // returns when the server is stopped
	}()
	t.Cleanup(func() {
		server.Stop()
		<-done
	})
	return listener.Addr().String()
}

func dial(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// publish publishes an event through the router.
func (s *stage) publish(ctx context.Context, topic, event, payload string) error {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	_, err := s.router.Publish(ctx, &routerv1.PublishRequest{Topic: topic, Event: event, Payload: text("%s", payload)})
	return err
}

// later publishes an event once, unless the case ends earlier.
func (s *stage) later(t *testing.T, after time.Duration, topic, event, payload string) {
	t.Helper()
	s.beside(t, after, func(ctx context.Context) bool {
		_ = s.publish(ctx, topic, event, payload) // the case detects a missing event
		return false
	})
}

// repeat publishes an event periodically until the case ends.
func (s *stage) repeat(t *testing.T, every time.Duration, topic, event, payload string) {
	t.Helper()
	s.beside(t, every, func(ctx context.Context) bool {
		_ = s.publish(ctx, topic, event, payload) // the case detects a missing event
		return true
	})
}

// beside calls do in every interval, until do returns false or the case ends.
func (s *stage) beside(t *testing.T, interval time.Duration, do func(context.Context) bool) {
	t.Helper()
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for again := true; again; {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				again = do(ctx)
			}
		}
	}()
	t.Cleanup(func() {
		stop()
		<-done
	})
}

// disconnect closes the sockets of a user through the router.
func (s *stage) disconnect(ctx context.Context, user string) error {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	_, err := s.router.Disconnect(ctx, &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: user}})
	return err
}
