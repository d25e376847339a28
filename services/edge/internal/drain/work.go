package drain

import "time"

// maxListen is the maximum time after the first disconnect for which a stopping edge keeps
// its listener open for long-poll clients. A small edge has moved all of them by then.
const maxListen = 5 * time.Second

// stopListening closes the listener when it is due.
func (d *Drain) stopListening(now time.Time) {
	if d.listenerClosed {
		return
	}
	needed := d.deps.NeedsListener != nil && d.deps.NeedsListener()
	if needed && now.Sub(d.swept) < maxListen {
		return
	}

	d.listenerClosed = true
	d.deps.StopListening()
}

// work returns the amount of work that closed connections have left behind.
func (d *Drain) work() int {
	if d.deps.Work == nil {
		return 0
	}
	return d.deps.Work()
}

// workIsOver reports whether the work is done, or has had its time since the first call.
func (d *Drain) workIsOver(now time.Time) bool {
	if d.emptied.IsZero() {
		d.emptied = now
	}
	return d.work() == 0 || now.Sub(d.emptied) >= d.cfg().Calls
}

// AwaitWork waits for the work of connections and requests that ended after Run had returned,
// and returns the amount that is left. Run and AwaitWork together wait for at most
// [Config.Calls]. Call it after Run.
func (d *Drain) AwaitWork() (left int) {
	for {
		over := d.workIsOver(time.Now())
		if over {
			return d.work()
		}
		<-time.After(tick)
	}
}
