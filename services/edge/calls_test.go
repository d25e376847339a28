package edge

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/phx"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// serving starts an edge without routers, and stops it at the end of the test.
func serving(t *testing.T) *Edge {
	t.Helper()
	return servingWith(t, func(*Config, *Deps) {})
}

// servingWith is serving with changes to the configuration.
func servingWith(t *testing.T, change func(*Config, *Deps)) *Edge {
	t.Helper()
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return listener
	}
	cfg := Default()
	cfg.ID, cfg.Draining = "e1", Draining{}
	cfg.Group, cfg.Revision, cfg.Capacity = "blue", "r7", 150
	deps := Deps{
		Clients: listen(), Admin: listen(), Agent: listen(), Memory: 1 << 30,
		Dial:      func(string) (*grpc.ClientConn, error) { return nil, errors.New("no routers here") },
		Usage:     func() (time.Duration, uint64, error) { return 0, 0, nil },
		Telemetry: telemetry.Nop(),
	}
	change(&cfg, &deps)
	e, err := New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return e
}

// connect opens a WebSocket to e, and returns its reader after the handshake.
func connect(t *testing.T, e *Edge) *bufio.Reader {
	t.Helper()
	conn, err := net.Dial("tcp", e.deps.Clients.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // before the edge stops
	_, err = fmt.Fprint(conn, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: here\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"+
		"\x89\x80\x00\x00\x00\x00") // a ping; after its response, the session exists
	if err != nil {
		t.Fatal(err)
	}
	result := bufio.NewReader(conn)
	response, err := http.ReadResponse(result, nil)
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%v, %v", response, err)
	}
	defer response.Body.Close()
	var pong [2]byte
	if _, err := io.ReadFull(result, pong[:]); err != nil || pong != [2]byte{0x8A, 0} {
		t.Fatalf("%x, %v", pong, err)
	}
	return result
}

func TestDisconnect(t *testing.T) {
	e := serving(t)
	connect(t, e)
	for _, c := range []struct {
		what *meshv1.Disconnect
		want uint64
	}{
		{&meshv1.Disconnect{}, 0}, // an empty request must not disconnect all clients
		{&meshv1.Disconnect{User: "ada"}, 0},
		{&meshv1.Disconnect{Topic: "room:1"}, 0},
		{&meshv1.Disconnect{Connection: &meshv1.Connection{Edge: "e2", Id: 1}}, 0},
		{&meshv1.Disconnect{Connection: &meshv1.Connection{Edge: "e1", Id: 2}}, 0},
		{&meshv1.Disconnect{Connection: &meshv1.Connection{Edge: "e1", Id: 1, Incarnation: e.incarnation - 1}}, 0},
		{&meshv1.Disconnect{Connection: &meshv1.Connection{Edge: "e1", Id: 1, Incarnation: e.incarnation}}, 1},
	} {
		result := calls{e}.Call(t.Context(), &meshv1.EdgeCall{Call: &meshv1.EdgeCall_Disconnect{Disconnect: c.what}})
		if got := result.GetDisconnected(); got.GetConnections() != c.want || got.GetChannels() != 0 {
			t.Errorf("%v closed %v", c.what, got)
		}
	}
	if result := (calls{e}).Call(t.Context(), &meshv1.EdgeCall{}); result != nil {
		t.Errorf("the response to a call of a newer version is %v", result)
	}
}

func TestDisconnectReachesAClientThatIsStillConnecting(t *testing.T) {
	e := serving(t)
	for topic, want := range map[string]bool{"": true, "room:1": false} {
		began := e.admission.disconnects.Mark()
		calls{e}.disconnect(&meshv1.Disconnect{Topic: topic, Connection: &meshv1.Connection{Edge: "e1", Id: 7}})
		if _, got := e.admission.disconnects.Since(began, protocol.Hello{}, 7); got != want {
			t.Errorf("with the topic %q, the client is rejected: %t, want %t", topic, got, want)
		}
	}
}

func TestDisconnectFindsAClosedSessionByItsConnection(t *testing.T) {
	t.Run("of a socket", func(t *testing.T) {
		disconnectClosedSession(t, func(m *mountServer) *session.Shared { return m.sessions })
	})
	t.Run("of a broadcast over HTTP", func(t *testing.T) {
		disconnectClosedSession(t, func(m *mountServer) *session.Shared { return m.requests })
	})
}

func disconnectClosedSession(t *testing.T, sessions func(*mountServer) *session.Shared) {
	t.Helper()
	e := servingWith(t, func(cfg *Config, _ *Deps) {
		cfg.Namespaces = []namespace.Namespace{{Topics: "t", Join: namespace.JoinHandler, Push: namespace.PushRelay, Handler: "app:1", Timeout: time.Minute}}
		cfg.Namespaces[0].SetDefaults()
		cfg.Namespaces = append(cfg.Namespaces, namespace.Default()...) // for the channels of Supabase
		cfg.Supabase = true
	})
	message := func(event string) phx.Message {
		return phx.Message{JoinRef: `"1"`, Ref: `"1"`, Topic: `"t"`, Event: phx.Text(event), Payload: []byte("{}"), Object: true}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the session continues, and its join waits for a router
	admitted := func() (string, bool) { return "", false }
	if err := sessions(e.clients.mounts[0]).Request(ctx, 7, protocol.Hello{}, admitted, message("phx_join"), message("say")); err == nil {
		t.Fatal("the request was handled without a router")
	}
	if n := len(e.finishing()); n != 1 {
		t.Fatalf("%d sessions are finishing, want 1", n)
	}
	for _, c := range []struct {
		connection uint64
		waiting    int
	}{{8, 1}, {7, 0}} {
		calls{e}.disconnect(&meshv1.Disconnect{Connection: &meshv1.Connection{Edge: "e1", Id: c.connection}})
		if got := e.finishing()[0].Info().Unanswered; got != c.waiting {
			t.Errorf("%d pushes wait after the disconnect of connection %d, want %d", got, c.connection, c.waiting)
		}
	}
}

func TestDrainAllowsForTheWaitOfAPush(t *testing.T) {
	cfg := Default()
	cfg.Namespaces = []namespace.Namespace{{Push: namespace.PushHandler, Timeout: 10 * time.Second}}
	if got := cfg.draining().Timeout; got != 19*time.Second {
		t.Errorf("a busy client stays for %s", got)
	}
}
