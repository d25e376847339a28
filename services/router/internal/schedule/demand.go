package schedule

import (
	"math"
	"time"
)

// demand describes the calls that clients make. If calls become slower at their usual rate, the
// likely cause is the work itself. In a surge, it is a queue.
type demand struct {
	load        int // calls at the backend
	waiting     int // at the router
	liveWaiting int // of these
	deferred    int // refused callers that have yet to return
	behind      int // at the edge with the longest queue

	silence    time.Duration // since the latest response
	movesUntil time.Time     // until when edges move clients, which ramp up too gently for a surge

	liveFlow, otherFlow flow // a wave of joins says nothing about the usual rate of pushes
}

// flow compares the rate of some calls with their usual one.
type flow struct {
	usual  float64 // calls per second
	excess float64 // calls beyond twice that rate
}

func (f *flow) surge() bool { return f.excess > 2*firstLimit }

func (d *demand) surge() bool { return d.liveFlow.surge() || d.otherFlow.surge() }

// steady returns the usual calls per second, without those that the start of a single burst accounts for.
func (d *demand) steady() float64 {
	return max(d.liveFlow.usual+d.otherFlow.usual-firstLimit/minPeriod.Seconds(), 0)
}

// idle reports whether no call is at the backend, waits at the router, or is expected back after a refusal.
func (d *demand) idle() bool { return d.load+d.waiting+d.deferred == 0 }

// backlog reports whether calls wait for longer than one call takes.
func (d *demand) backlog() bool { return d.waiting+d.deferred > d.load }

// arrive counts a call. Only open shows the usual rate, and in a surge only the calls that need not wait.
func (d *demand) arrive(current state, c *Call, waits bool) {
	f := &d.otherFlow
	if c.live {
		f = &d.liveFlow
		d.behind = max(d.behind-1, c.Behind)
	}
	f.excess++
	countsAsUsual := !waits || f.excess <= firstLimit
	if current == open && countsAsUsual {
		f.usual += 1 / minPeriod.Seconds()
	}
}

func (d *demand) decay(current state, elapsed time.Duration) {
	for _, f := range [...]*flow{&d.liveFlow, &d.otherFlow} {
		f.excess = min(max(f.excess-2*f.usual*elapsed.Seconds(), 0), float64(d.load+d.waiting))
		if current == open || d.idle() {
			f.usual *= math.Exp(-elapsed.Seconds() / minPeriod.Seconds())
		}
	}
}
