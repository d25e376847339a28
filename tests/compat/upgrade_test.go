//go:build e2e

package compat

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/traffic"
)

// TestUpgradeLosesNoMessage upgrades a fleet process by process, and rolls it back in the same
// order. So each service runs with older and newer versions of the other services.
func TestUpgradeLosesNoMessage(t *testing.T) {
	t.Parallel()
	eachSampledRelease(t, func(t *testing.T, released string) {
		for name, store := range map[string]string{"memory": "memory", "redis": redistest.Start(t).Address()} {
			t.Run(name, func(t *testing.T) {
				f := startFleet(t, released, withHistory+"history_store: "+store)
				tr := traffic.Start(t, "--resume", "--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","), "--rate", "200")
				for _, programs := range []string{current(t), released} {
					for _, p := range f.processes {
						p.Replace(programs)
						p.Restart(t)
						<-time.After(time.Second) // for messages through this mix of versions
					}
				}
				r := tr.Finish(t)
				traffic.MissedNothing(t, r, f.processes...)
				for _, p := range f.processes {
					if strings.Contains(p.Output.String(), sharedHistories) {
						t.Errorf("%s has reported another fleet", p.ID)
					}
				}
				if r.Lost > 0 || r.Reconnects < 2*len(r.Subscribers) {
					t.Errorf("%s; %d clients had to reconnect only %d times", r.Summary, len(r.Subscribers), r.Reconnects)
				}
			})
		}
	})
}

// TestFleetsThatReportNumbersUpgrade links a release as its users have it. The programs of the other
// tests report a commit, which every version accepts.
func TestFleetsThatReportNumbersUpgrade(t *testing.T) {
	t.Parallel()
	all := releases(t)
	oldest := slices.IndexFunc(all, func(released string) bool { return releaseOf(t, released) >= 3 })
	if oldest < 0 {
		t.Skip("this release reports no number")
	}
	programs := t.TempDir()
	run(t, "go", "-C", all[oldest]+"/..", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", programs, "./cmd/skein-edge", "./cmd/skein-router", "./cmd/skein-presence")
	f := startFleet(t, programs, withHistory)
	tr := traffic.Start(t, "--resume", "--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","), "--rate", "200")
	for _, p := range f.processes {
		p.Replace(current(t))
		p.Restart(t)
		for _, other := range f.processes {
			other.AwaitReady(t)
		}
	}
	traffic.MissedNothing(t, tr.Finish(t), f.processes...)
}
