//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/traffic"
)

// startResumingFleet starts a fleet whose topics have a history.
func startResumingFleet(t *testing.T) *fleet {
	t.Helper()
	file := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(file, []byte("namespaces: [{topics: '*', join: open, push: relay, history: {size: 1000}}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	config := []string{"--config", file}
	return plan{routers: 3, edges: 2, routerFlags: config, edgeFlags: append(config, "--drain-spread", "500ms")}.start(t)
}

func TestClientsMissNothingWhileProcessesRestart(t *testing.T) {
	t.Parallel()
	f := startResumingFleet(t)
	tr := startTraffic(t, f, "--resume")
	for _, e := range f.edges {
		e.Restart(t)
	}
	for _, r := range f.routers {
		r.Restart(t)
		pass(t, time.Second)
	}
	r := tr.Finish(t)
	traffic.MissedNothing(t, r, f.routers[0].Process, f.routers[1].Process, f.routers[2].Process)
	if r.Reconnects < len(r.Subscribers) {
		t.Errorf("%d clients had to reconnect only %d times", len(r.Subscribers), r.Reconnects)
	}
}

// The history of a topic is lost with its owner. Its clients learn that, and clients of other
// topics are not affected.
func TestClientsLearnThatARouterCrashed(t *testing.T) {
	t.Parallel()
	f := startResumingFleet(t)
	tr := startTraffic(t, f, "--resume")
	pass(t, time.Second)
	victim := f.routers[1]
	lost := traffic.Topics(t, victim.grpc, "verify:")
	if len(lost) == 0 {
		t.Fatalf("%s owns no topic", victim.ID)
	}
	victim.Signal(t, syscall.SIGKILL)
	pass(t, 5*time.Second)
	victim.Start(t)
	r := tr.Finish(t)
	if !r.OK || r.Reconnects > 0 {
		t.Errorf("%s; %d reconnects", r.Summary, r.Reconnects)
	}
	traffic.Reloaded(t, r, lost)
}
