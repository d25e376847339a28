//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

func TestEdgeServesOnlyItsOwnCluster(t *testing.T) {
	t.Parallel()
	production := plan{routers: 1, edges: 1, open: true, flags: func(id string) []string {
		if id == "edge-a" {
			return nil // an edge without the option joins any cluster
		}
		return []string{"--cluster=production"}
	}}.start(t)
	a := process.Addresses(t, 8)
	stray := newProcess(t, "stray", "skein-edge", a[1], "--id=stray", "--cluster=staging", "--listen", a[0], "--admin", a[1], "--agent=",
		"--routers", production.routers[0].grpc+","+a[2], process.OpenTopics)
	stray.Launch(t)
	process.Eventually(t, time.Minute, "/readyz names the cause", func() bool {
		return strings.Contains(adminPage(stray, "/readyz"), `does not belong to cluster "staging"`)
	})
	for _, p := range []*process.Process{stray, production.routers[0].Process} {
		logged(t, p, `"reason":"other_cluster"`, `cluster \"staging\", and the server to cluster \"production\"`)
	}
	production.names(t, "router-1", "other-cluster")

	own := newProcess(t, "router-2", "skein-router", a[4], append(member("router-2", a[2:5], a[3:4]), "--cluster=staging")...)
	own.Start(t)
	tracker := newProcess(t, "presence-2", "skein-presence", a[7], append(member("presence-2", a[5:], a[3:4]), "--cluster=staging")...)
	tracker.Start(t)
	stray.AwaitReady(t)
	staging := &fleet{routers: []*router{{Process: own, grpc: a[2]}}, presence: &presence{tracker, a[5]}}
	staging.names(t, "stray", "other-cluster")
	if n := production.routers[0].Output.Count(`"edge":"stray"`); n != 0 {
		t.Errorf("the edge of staging appears in %d lines of production's router", n)
	}
}
