package drain

import (
	"slices"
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
	d.awaitCalls()
	d.solo.Closing.Run()
	d.solo.prepared = true
	return time.Now()
}

// awaitCalls waits for the requests in progress, and briefly for a moment without calls. All clients are
// still served meanwhile. Later, a slow call would extend their outage, and the publishes of its handler would fail.
func (d *Drain) awaitCalls() {
	began, busy := time.Now(), slices.Collect(d.deps.Conns)
	limit := min(d.cfg().Spread, max(d.cfg().Timeout, maxBusyTime))
	for d.work() > 0 {
		busy = slices.DeleteFunc(busy, func(c Conn) bool {
			info := c.Info()
			return info.NoPending || info.Closing
		})
		spent := time.Since(began)
		if spent >= d.solo.Patience && (len(busy) == 0 || spent >= limit) {
			return
		}
		<-time.After(tick)
	}
}

// limitCloseWait prevents that a client without a network keeps all others waiting for the next process.
func (d *Drain) limitCloseWait() {
	if d.solo.prepared && !d.solo.limited && d.sweep != nil && d.sweep.over() {
		d.solo.limited = true
		time.AfterFunc(d.solo.CloseWait, d.deps.Abandon)
	}
}
