//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/traffic"
)

// startTraffic publishes 500 messages per second to clients of all edges, until [finish]
// is called. flags are additional flags of skein verify.
func startTraffic(t *testing.T, f *fleet, flags ...string) *traffic.Traffic {
	t.Helper()
	var edges []string
	for _, e := range f.edges {
		url := "ws://" + e.listen
		if e.tls != nil {
			url = "wss://" + e.listen
		}
		edges = append(edges, url)
	}
	return traffic.Start(t, append(flags, "--edge", strings.Join(edges, ","), "--router", strings.Join(f.grpc(), ","), "--rate", "500")...)
}

// finish stops publishing, and checks that every message was acknowledged and arrived
// once and in order, and that all sockets stayed open.
func finish(t *testing.T, tr *traffic.Traffic) {
	t.Helper()
	if r := tr.Finish(t); !r.OK || r.Acknowledged < r.Published || r.Reconnects > 0 {
		t.Errorf("%s; %d of %d messages acknowledged, %d reconnects", r.Summary, r.Acknowledged, r.Published, r.Reconnects)
	}
}

func TestRollingRestartOfRoutersLosesNoMessage(t *testing.T) {
	t.Parallel()
	f := startFleet(t)
	tr := startTraffic(t, f)
	pass(t, 2*time.Second)
	for _, r := range f.routers {
		r.Restart(t)
		pass(t, 2*time.Second)
	}
	finish(t, tr)
}

// pass waits while messages are published.
func pass(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
