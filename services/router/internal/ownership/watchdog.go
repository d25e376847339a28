package ownership

import (
	"time"

	"github.com/skein-mesh/skein/internal/failure"
)

// HangTime is the maximum time for which this process may be stopped and keep its topics.
// Peers and edges close their streams after 3 s without a heartbeat, and the last heartbeat may
// be one second older than the stop.
const HangTime = failure.Hang

// Watchdog notices that this process was stopped for so long that other routers may have
// taken over its topics.
//
// A running router calls [Watchdog.Check] with every tick, so a long time between two checks means that it did not run.
type Watchdog struct {
	// Suspended returns for how long the machine was suspended, because its clock stops
	// meanwhile. Nil means never.
	Suspended func() time.Duration
	// Off is set if no other process can take over. See [Status.Sole].
	Off bool
	// Timeout extends [HangTime].
	Timeout *failure.Timeout

	checkedAt    time.Time
	suspendedFor time.Duration // result of Suspended at that time
}

// Overdue reports whether the last check is [HangTime] old. It is cheap enough for each
// message.
func (w *Watchdog) Overdue(now time.Time) bool {
	idle := now.Sub(w.checkedAt)
	return idle >= HangTime && !w.Off && idle >= w.Timeout.Extend(HangTime)
}

// Check reports whether the process hung since the last check, and begins the next interval. So it reports each hang
// only once.
func (w *Watchdog) Check(now time.Time) (hung bool) {
	before := w.suspendedFor
	if w.Suspended != nil {
		w.suspendedFor = w.Suspended()
	}

	hung = w.Overdue(now.Add(w.suspendedFor - before))
	w.checkedAt = now
	return hung
}
