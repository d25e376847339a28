package schedule

import (
	"math"
	"time"
)

// demand describes the calls that clients make. If calls become slower at their usual rate, the
// likely cause is the work itself. In a surge, it is a queue.
type demand struct {
	load     int // calls at the backend
	waiting  int // at the router
	live     int // of these
	deferred int // refused callers that have yet to return

	usual  float64 // calls per second
	excess float64 // calls beyond twice that rate
}

func (d *demand) surge() bool { return d.excess > 2*firstLimit }

// backlog reports whether calls wait for longer than one call takes.
func (d *demand) backlog() bool { return d.waiting+d.deferred > d.load }

// arrive counts a call. Only open shows the usual rate, and in a surge only the calls that need not wait.
func (d *demand) arrive(in state, waits bool) {
	d.excess++
	if in == open && (!waits || !d.surge()) {
		d.usual += 1 / minPeriod.Seconds()
	}
}

func (d *demand) pass(in state, elapsed time.Duration) {
	d.excess = min(max(d.excess-2*d.usual*elapsed.Seconds(), 0), float64(d.load+d.waiting))
	if in == open {
		d.usual *= math.Exp(-elapsed.Seconds() / minPeriod.Seconds())
	}
}
