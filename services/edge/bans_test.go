package edge

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/admit"
)

// request sends the first request of a client with a token, and does not wait for the response.
func request(t *testing.T, e *Edge, transport, token string) {
	t.Helper()
	conn, err := net.Dial("tcp", e.deps.Clients.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // before the edge stops

	upgrade := ""
	if transport == "websocket" {
		upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
			"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	}
	_, err = fmt.Fprintf(conn, "GET /socket/%s?vsn=2.0.0&topic=t&token=%s HTTP/1.1\r\nHost: here\r\n%s\r\n",
		transport, token, upgrade)
	if err != nil {
		t.Fatal(err)
	}
}

// The edge has no router, so the join of each stream is pending.
func TestBanEndsTheConnectionsOfItsUserOnEveryTransport(t *testing.T) {
	const clients, users = 60, 5
	secret, file := []byte("a secret of the test, long enough for HS256"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	e := servingWith(t, func(cfg *Config, _ *Deps) {
		cfg.Secrets, cfg.Connect, cfg.SSE = []string{file}, admit.ConnectToken, true
	})

	random := rand.New(rand.NewPCG(1, 2))
	for range clients {
		claims := jwt.MapClaims{"sub": fmt.Sprint("u", random.IntN(users))}
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(secret)
		if err != nil {
			t.Fatal(err)
		}
		request(t, e, []string{"websocket", "longpoll", "sse"}[random.IntN(3)], token)
	}

	owners := map[conn]string{}
	eventually(t, "all clients have a session", func() bool {
		for user, c := range e.clients.connsByUser {
			owners[conn{c}] = user
		}
		return len(owners) == clients
	})

	for n := range users {
		banned := fmt.Sprint("u", n)
		calls{e}.disconnect(&meshv1.Disconnect{User: banned})
		for c, user := range owners {
			if info := c.Conn.Info(); info.Closing != (user <= banned) {
				t.Errorf("after the ban of %s, a %s of %s is closing: %t", banned, info.Transport, user, info.Closing)
			}
		}
	}

	eventually(t, "the directory is empty", func() bool {
		_, open := e.directory.Open(0, 0)
		return open == 0
	})
}
