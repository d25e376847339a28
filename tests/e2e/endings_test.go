//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

func TestWhyAUserGetsNoMessages(t *testing.T) {
	t.Parallel()
	secret, _, err := token.Generate("HS256")
	key := filepath.Join(t.TempDir(), "token.key")
	if err != nil || os.WriteFile(key, secret, 0o600) != nil {
		t.Fatal("cannot create a key", err)
	}
	signer, err := token.NewSigner(secret, "")
	if err != nil {
		t.Fatal(err)
	}
	sign := func(user string, ttl time.Duration) string {
		text, err := signer.Sign(map[string]any{"sub": user, "topics": []string{"room:*"}, "exp": time.Now().Add(ttl).Unix()}, "")
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	f := plan{routers: 1, edges: 2, edgeFlags: []string{
		"--token-secrets", key, "--connect", "open", "--join-rejection-delay", "0s",
		"--namespaces", `[{topics: "room:*", join: token, push: relay}, {topics: "staff:*", join: token, push: relay}]`,
		"--mounts", `[{path: /socket}, {path: /private, connect: token}]`,
	}}.start(t)
	expect := func(user string, want ...string) {
		t.Helper()
		var got []string
		defer func() { t.Logf("endings of %s: %q", user, got) }()
		process.Eventually(t, time.Minute, fmt.Sprintf("the endings are %q", want), func() bool {
			var list struct {
				Endings []struct {
					Time                        time.Time
					Kind, Topic, Reason, Detail string
					Count                       int
				}
			}
			decode(t, f.skein(t, "conns", "--user", user, "-o", "json"), &list)
			got = nil
			for _, e := range list.Endings {
				if time.Since(e.Time) < time.Hour {
					got = append(got, strings.Join([]string{e.Kind, e.Topic, e.Reason, e.Detail, fmt.Sprint(e.Count)}, "|"))
				}
			}
			return slices.Equal(got, want)
		})
	}
	open := func(e *edge, token string) *client {
		conn, response, err := wsclient.Upgrade(t.Context(), e.listen, "/private/websocket?vsn=2.0.0&token="+token, nil)
		if err != nil || conn == nil {
			t.Logf("status %d, %v", response.Status, err)
			return nil
		}
		t.Cleanup(func() { _ = conn.Close() })
		c := &client{Conn: conn, gone: make(chan struct{}), waiting: map[string]func(string, json.RawMessage){}}
		go c.receive()
		return c
	}

	// The socket of ada has a token.
	contains(t, f.skein(t, "conns", "--user", "ada"), "no rejection or ending")
	ada := open(f.edges[0], sign("ada", time.Hour))
	ada.join(t, "room:1", "room:2:a", "room:3")
	for range 2 {
		if ada.push("staff:1", "phx_join", struct{}{}) == nil {
			t.Fatal("ada may join staff:1")
		}
	}
	contains(t, f.skein(t, "kick", "--user", "ada", "--topic", "room:2:*", "--reason", "removed from the room"), "Closed 1 channel")
	if err := ada.push("room:3", "phx_leave", struct{}{}); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"channel_left|room:3|the client left||1", "channel_ended|room:2:a|kicked|removed from the room|1", "join_rejected|staff:1|not allowed by token||2",
	}
	expect("ada", want...)
	_ = ada.Close()
	want = slices.Insert(want, 0, "socket_closed||gone|the connection broke|1")
	expect("ada", want...)
	if open(f.edges[1], sign("ada", -time.Hour)) != nil {
		t.Fatal("an expired token connects")
	}
	expect("ada", slices.Insert(want, 0, "connection_rejected||token_expired|token expired|1")...)
	contains(t, f.skein(t, "conns", "--user", "ada"), "0 connections", "join rejected", "staff:1", "not allowed by token", "edge-a", "edge-b")

	// Only the joins of bob have tokens. One with a wrong signature names nobody.
	bob := connect(t, f.edges[1], nil)
	for _, join := range []struct {
		topic, token string
		ok           bool
	}{{"room:1", sign("bob", -time.Hour), false}, {"room:2", sign("bob", -time.Hour) + "AAAA", false}, {"room:3", sign("bob", time.Hour), true}} {
		if err := bob.push(join.topic, "phx_join", map[string]string{"token": join.token}); (err == nil) != join.ok {
			t.Fatalf("%s: %v", join.topic, err)
		}
	}
	f.skein(t, "kick", "--user", "bob", "--reason", "banned")
	expect("bob", "socket_closed||kicked|banned|1", "join_rejected|room:1|token expired||1")
}
