package drain

import (
	"time"

	"github.com/skein-mesh/skein/internal/solo"
)

// soloStop is the progress of a stop after which clients have no other edge.
type soloStop struct {
	*solo.Stop // nil in a fleet, and before the stop

	prepared bool // [solo.Stop.Closing] has run
	limited  bool // the time for the responses of clients has begun
}

// prepareSolo runs [solo.Stop.Closing] when the first disconnect is due. It returns the time for the next step.
func (d *Drain) prepareSolo() time.Time {
	_, since := d.Draining()
	now := time.Now()
	if d.solo.Stop == nil || d.solo.prepared || d.sweep == nil && now.Sub(since) < d.cfg().Delay {
		return now
	}
	// A handler often publishes before it responds, which would soon fail. All clients are still served meanwhile.
	for d.work() > 0 && time.Since(now) < d.solo.Patience {
		<-time.After(tick)
	}
	d.solo.Closing.Run()
	d.solo.prepared = true
	return time.Now()
}

// limitCloseWait prevents that a client without a network keeps all others waiting for the next process.
func (d *Drain) limitCloseWait() {
	if d.solo.prepared && !d.solo.limited && d.sweep != nil && d.sweep.over() {
		d.solo.limited = true
		time.AfterFunc(d.solo.CloseWait, d.deps.Abandon)
	}
}
