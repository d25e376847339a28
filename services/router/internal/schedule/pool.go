package schedule

import (
	"math"
	"time"
)

// reportPoolFor is as long as doctor shows other past events.
const reportPoolFor = 10 * time.Minute

// pool estimates the workers of a backend in which a burst has queued. No decision depends on it.
type pool struct {
	surged  time.Time     // the latest moment of a surge
	trend   trend         // of the calls that were sent in it, or shortly after it
	workers mean[float64] // according to those that have clearly waited

	found   float64 // workers when the trend last showed a queue; slower work alone leaves it flat
	foundAt time.Time
}

func (p *pool) noteSurge(now time.Time) {
	if now.Sub(p.surged) > minPeriod {
		p.trend = trend{}
		p.workers = mean[float64]{}
	}
	p.surged = now
}

// answered applies Little's law to a call. A baseline comes from the fastest of a few calls, which the
// mean exceeds by about the noise.
func (p *pool) answered(now time.Time, f *flight, took, noise time.Duration) {
	if f.sent.Sub(p.surged) > minPeriod {
		return
	}
	p.trend.add(float64(f.load), took.Seconds())
	work := f.kind.baseline + noise
	clearlyWaited := f.kind.baseline != 0 && took >= work+max(work/2, moment)
	if !clearlyWaited {
		return
	}
	p.workers.add(float64(f.load) * float64(work) / float64(took))
	if p.trend.rises() {
		p.found = p.workers.value
		p.foundAt = now
	}
}

func (p *pool) size(now time.Time) int {
	if now.Sub(p.foundAt) >= reportPoolFor {
		return 0
	}
	return max(int(math.Floor(p.found)), 1)
}
