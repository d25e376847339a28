package drain

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/solo"
)

// Prepare begins a stop after which clients have no other edge. It returns when the first disconnect
// is due. The drain closes no connection until the context of Run ends, and then all at once.
func (d *Drain) Prepare(process *solo.Process) {
	d.mu.Lock()
	d.prepared = process
	d.mu.Unlock()
	d.Set(Stop, true)

	_, since := d.Draining()
	<-time.After(d.cfg().Delay - time.Since(since))
	d.awaitCalls(process.Patience)
}

// awaitCalls waits for the requests in progress, and briefly for a moment without calls. All clients are
// still served meanwhile. Later, a slow call would extend their outage, and they would miss its broadcasts.
func (d *Drain) awaitCalls(patience time.Duration) {
	began, busy := time.Now(), slices.Collect(d.deps.Conns)
	limit := min(d.cfg().Spread, max(d.cfg().Timeout, maxBusyTime))
	for d.work() > 0 {
		busy = slices.DeleteFunc(busy, func(c Conn) bool {
			info := c.Info()
			return info.NoPending || info.Closing
		})

		spent := time.Since(began)
		requestsOver := len(busy) == 0 || spent >= limit
		if spent >= patience && requestsOver {
			return
		}
		<-time.After(tick)
	}
}

// limitCloseWait prevents that a client without a network keeps all others waiting for the next process.
func (d *Drain) limitCloseWait() {
	if d.solo != nil && !d.closeWaitLimited && d.sweep != nil && d.sweep.over() {
		d.closeWaitLimited = true
		time.AfterFunc(d.solo.CloseWait, d.deps.Abandon)
	}
}
