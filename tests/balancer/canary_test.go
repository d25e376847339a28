//go:build e2e

package balancer

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestCanaryFollowsEndpointDiscovery tries green edges whose weights the load balancer gets as Envoy would.
func TestCanaryFollowsEndpointDiscovery(t *testing.T) {
	t.Parallel()
	const clients = 100
	f := plan{}.start(t)
	f.startEdges(t, 3)
	lb := behindEDS(t, f)
	s := newSwarm(t, lb.listen, clients).waitForJoins(t, clients)
	f.awaitConnections(t, clients)

	canary := func(flags ...string) (*edge, string, error) {
		f.edgeFlags = append([]string{"--group", "green"}, flags...)
		green := f.newEdge(t)
		green.Start(t)
		process.Eventually(t, timeout, "green reports", func() bool { return len(f.counts(t)) == 4 })

		presence := strings.TrimPrefix(f.presence[0].conn.Target(), "passthrough:///")
		args := append(strings.Fields("rollout --from blue --to green --canary 20 --presence"), presence)
		out, err := exec.CommandContext(t.Context(), process.Built(t, "skein"), args...).CombinedOutput()
		return green, string(out), err
	}

	rejected := func(reason string, flags ...string) {
		bad, out, err := canary(flags...)
		if err == nil || !strings.Contains(out, reason) {
			t.Fatalf("got %v, want a failure because of %s:\n%s", err, reason, out)
		}

		f.awaitConnections(t, clients)
		bad.Stop(t)
		process.Eventually(t, timeout, "green has gone", func() bool { return len(f.counts(t)) == 3 })
	}

	// One green fails by its counts, and one by its options, which tests/cluster cannot get from a real program.
	rejected("token_missing", "--connect", "token", "--token-secrets", keyFile(t))
	rejected(`["*"].history.size`, "--namespaces", `[{topics: "*", join: open, push: relay, history: {size: 10}}]`)

	if _, out, err := canary(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	f.awaitConnections(t, clients)
	if got := f.counts(t)["edge-6"]; got < 15 || got > 20 {
		t.Errorf("green has %d of %d clients, want about 20", got, s.joined())
	}
}

func keyFile(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "token.key")
	if err := os.WriteFile(name, []byte(strings.Repeat("secret-", 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}
