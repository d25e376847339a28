//go:build e2e

package compat

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/tests/process"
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
// tests report a commit, which every version accepts. It takes the oldest release from which a fleet may upgrade
// directly, and the last one, to which it also rolls back.
func TestFleetsThatReportNumbersUpgrade(t *testing.T) {
	t.Parallel()
	direct := slices.DeleteFunc(releases(t), func(released string) bool {
		number := releaseOf(t, released)
		return number < 3 || version.Compatible(number.String()+".0", version.Number()) != nil
	})
	if len(direct) == 0 {
		t.Skip("no release reports a number from which a fleet may upgrade")
	}

	last := direct[len(direct)-1]
	eachOf(t, slices.Compact([]string{direct[0], last}), func(t *testing.T, released string) {
		numbered := t.TempDir()
		run(t, "go", "-C", released+"/..", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", numbered,
			"./cmd/skein-edge", "./cmd/skein-router", "./cmd/skein-presence")
		f := startFleet(t, numbered, withHistory)
		tr := traffic.Start(t, "--resume", "--edge", strings.Join(f.clients, ","), "--router", strings.Join(f.grpc, ","), "--rate", "200")

		f.replaceAll(t, current(t), releaseOf(t, released))
		if released == last {
			f.replaceAll(t, numbered, releaseOf(t, released))
		}
		traffic.MissedNothing(t, tr.Finish(t), f.processes...)
	})
}

// replaceAll replaces one process after the other. Doctor must name both versions until the last one is replaced.
func (f *fleet) replaceAll(t *testing.T, programs string, released releaseNumber) {
	t.Helper()
	for i, p := range f.processes {
		if i == len(f.processes)-1 {
			f.awaitDoctor(t, "mixed versions", func(report string) bool {
				has := func(text string) bool { return strings.Contains(report, text) }
				return has("mixed-versions") && has(released.String()+".") && has(version.Number())
			})
		}

		p.Replace(programs)
		p.Restart(t)
		for _, other := range f.processes {
			other.AwaitReady(t)
		}
	}

	f.awaitDoctor(t, "one version", func(report string) bool {
		return report != "" && !strings.Contains(report, "mixed-versions")
	})
}

func (f *fleet) awaitDoctor(t *testing.T, what string, matches func(report string) bool) {
	t.Helper()
	process.Eventually(t, 2*process.Patience, "doctor reports "+what, func() bool {
		doctor := exec.CommandContext(t.Context(), current(t)+"/skein", "doctor", "--for=0s", "-o=json", "--router", f.grpc[0])
		report, _ := doctor.Output() // it exits with 1 after a finding
		return matches(string(report))
	})
}
