//go:build e2e

package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/tests/traffic"
)

// clients is the number of clients of skein verify, two for each edge.
const clients = 6

// user is the user and the presence key of all clients.
const user = "chaos"

const tokenSecret = "a-secret-that-only-these-tests-use-for-their-tokens"

// tokenFlags returns the flags with which an edge verifies the token of [userFlags], and still admits guests.
func tokenFlags(t *testing.T) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "token.key")
	if err := os.WriteFile(file, []byte(tokenSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--token-secrets", file, "--connect", "open"}
}

// userFlags returns the flags of skein verify with which its clients count as the online user.
func userFlags(t *testing.T) []string {
	t.Helper()
	signer, err := token.NewSigner([]byte(tokenSecret), "HS256")
	if err != nil {
		t.Fatal(err)
	}

	text, err := signer.Sign(map[string]any{"sub": user}, "")
	if err != nil {
		t.Fatal(err)
	}
	return []string{"--socket-params", "token=" + text, "--join-params", fmt.Sprintf(`{"user_id":%q}`, user)}
}

// publish starts skein verify with additional flags.
func (f *fleet) publish(t *testing.T, flags ...string) *traffic.Traffic {
	t.Helper()
	flags = append(flags, userFlags(t)...)
	return traffic.Start(t, append(flags, "--edge", addresses(f.edges, "4000"), "--router", addresses(f.routers, "5000"),
		"--subscribers", fmt.Sprint(clients), "--rate", fmt.Sprint(*rate),
		"--topic-prefix", "presence:")...)
}

// online reports whether a presence instance lists the clients.
func (f *fleet) online(t *testing.T, m *member) (bool, error) {
	t.Helper()
	var users []struct{ Online bool }
	err := f.skein(t, &users, "presence", "--user", user, "--router", m.address+":6000")
	return len(users) == 1 && users[0].Online, err
}
