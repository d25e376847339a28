package testkit

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// unitTime is the time that a unit of counted work takes on the clock of a test.
const unitTime = 300 * time.Nanosecond

// Meter measures the steps of an event, and finds the longest. A benchmark takes their CPU time. A test counts their
// allocations and what it passes to [Meter.Count], so its result is the same on every machine.
type Meter struct {
	timed, started bool
	counted        uint64
	longest, total time.Duration
}

// Event sets up a process of some size, calls [Meter.Start], and checks the outcome of the steps that follow.
type Event func(tb testing.TB, m *Meter, size int)

// Start ends the setup, whose steps take no time.
func (m *Meter) Start() { m.started = true }

// Count adds work to the current step.
func (m *Meter) Count(units int) { m.counted += uint64(units) } //nolint:gosec // not negative

// Step calls do, and returns the time by which the caller must advance its clock.
func (m *Meter) Step(do func()) time.Duration {
	if !m.started {
		do()
		return 0
	}

	began := m.clock()
	do()
	took := m.clock() - began

	m.longest = max(m.longest, took)
	m.total += took
	return took
}

func (m *Meter) clock() time.Duration {
	if m.timed {
		return now()
	}

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return time.Duration(stats.Mallocs+m.counted) * unitTime //nolint:gosec // far below the limit
}

// CheckSteps fails if the longest step of an event is much longer at three times the size. The size must fill a step.
// The test must not be parallel.
func CheckSteps(t *testing.T, size int, event Event) {
	t.Helper()
	var small, large Meter
	event(t, &small, size)
	event(t, &large, 3*size)

	const noise = 1000 * unitTime
	t.Logf("the longest step has %d units of work at size %d, and %d at %d",
		small.longest/unitTime, size, large.longest/unitTime, 3*size)
	if large.longest > small.longest*3/2+noise {
		t.Error("the longest step grows with the size")
	}
}

// BenchmarkSteps reports the CPU time of the longest step and of all steps, at a size and at a tenth of it.
func BenchmarkSteps(b *testing.B, size int, event Event) {
	b.Helper()
	for _, n := range []int{size / 10, size} {
		b.Run(fmt.Sprint("size=", n), func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would charge the step that it meets

			var m Meter
			for b.Loop() {
				m = Meter{timed: true}
				event(b, &m, n)
				runtime.GC()
			}

			b.ReportMetric(m.longest.Seconds()*1000, "ms-longest")
			b.ReportMetric(m.total.Seconds()*1000, "ms-all")
			b.ReportMetric(0, "ns/op") // omits the time with the setup
		})
	}
}
