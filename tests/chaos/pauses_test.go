//go:build e2e

package chaos

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// pausesDuring stops the process for a time, and makes a change meanwhile.
func (m *member) pausesDuring(t *testing.T, length time.Duration, change func()) {
	t.Helper()
	t.Logf("%s pauses for %s", m.name, length)
	m.signal(t, syscall.SIGSTOP)
	continued := make(chan error, 1)
	time.AfterFunc(length, func() { continued <- m.Cmd.Process.Signal(syscall.SIGCONT) })

	change()
	if err := <-continued; err != nil {
		t.Fatalf("continue %s: %v", m.name, err)
	}
}

func drawPause(random *rand.Rand, longest time.Duration) time.Duration {
	const shortest = 500 * time.Millisecond
	return shortest + time.Duration(random.Int64N(int64(longest-shortest)))
}

func anyProcessPauses(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	pick(f.all(), random).pausesDuring(t, drawPause(random, 20*time.Second), func() {})
}

func TestRestartWaitsForAPausedEdge(t *testing.T) {
	f, random := startFleet(t, process.OpenTopics), newRandom(t)
	traffic := f.publish(t)
	edge := pick(f.edges, random)
	repeat(func() {
		edge.pausesDuring(t, outage+drawPause(random, 5*time.Second), func() { pick(f.routers, random).Restart(t) })
		f.recovers(t, clients)
	})
	if r := traffic.Finish(t); r.Lost > 0 || r.Missed > 0 {
		t.Errorf("%s; %d missed", r.Summary, r.Missed)
	}

	var report json.RawMessage
	want := "process " + edge.name + " was paused"
	if err := f.skein(t, &report, "doctor"); !strings.Contains(string(report), want) {
		t.Errorf("doctor: got %s (%v), want %q", report, err, want)
	}
}
