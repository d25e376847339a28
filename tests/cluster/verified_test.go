package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/token"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

const tokenSecret = "a-secret-that-only-these-tests-use-for-their-tokens"

// tokenKeys returns the value of token_secrets that verifies [tokenOf].
func tokenKeys(t *testing.T) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "token.key")
	if err := os.WriteFile(file, []byte(tokenSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{file}
}

func tokenOf(t *testing.T, user string) string {
	t.Helper()
	signer, err := token.NewSigner([]byte(tokenSecret), "HS256")
	if err != nil {
		t.Fatal(err)
	}

	text, err := signer.Sign(map[string]any{"sub": user}, "")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestGuestPutsNoUserOnline(t *testing.T) {
	inOffice(t, size{edges: 2, routers: 1, presence: 2, seed: 1}, 2, func(o *office) {
		for i, name := range []string{"ada", "u1"} {
			guest := o.connect(o.edges[i])
			if got := guest.wait(guest.send(lobbyTopic, "phx_join", fmt.Sprintf(`{"user_id":%q}`, name))); got != "ok" {
				t.Fatalf("join: %s", got)
			}
		}
		o.leave(1)
		o.want["ada"] = ""
		check := func(when string) {
			t.Helper()
			o.checkAfter(afterGrace, when)
			o.reportsOnline([]string{"ada", "u0", "u1"}, "u0")
		}
		check("the joins")

		o.restartInstance()
		o.restartInstance()
		check("a restart of the presence instances")

		withoutUsers := o.size
		withoutUsers.events.EventsUsers = false
		for _, s := range []size{withoutUsers, o.size} {
			for _, e := range o.edges {
				o.reloadEdge(e, s)
			}
			time.Sleep(time.Second) // virtual time
		}
		check("a reload, which reports the users again")

		if list := strings.Join(o.clients[1].payloads(lobbyTopic, "presence_state"), ""); !strings.Contains(list, "ada") {
			t.Errorf("the list is %s, want the guest's name in it", list)
		}
	})
}

// reportsOnline checks the response of each presence instance.
func (o *office) reportsOnline(keys []string, want ...string) {
	o.t.Helper()
	for _, p := range o.presence {
		conn, err := o.network.dialer("10.8.8.8")(p.grpc)
		if err != nil {
			o.t.Fatal(err)
		}

		got, err := presencev1.NewPresenceServiceClient(conn).IsOnline(o.t.Context(), &presencev1.IsOnlineRequest{Keys: keys})
		conn.Close()
		if err != nil || !slices.Equal(got.GetOnline(), want) {
			o.t.Errorf("%s reports %q as online (%v), want %q", p.id, got.GetOnline(), err, want)
		}
	}
}
