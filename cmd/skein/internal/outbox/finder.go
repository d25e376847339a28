package outbox

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// sweepInterval is the least time between two sweeps while the schedule has no gap. Such sweeps find rows that
	// were copied or corrected while the triggers were disabled.
	sweepInterval = time.Minute
	// sweepTimeout is long, because a sweep passes all deleted rows that an old snapshot keeps.
	sweepTimeout = 10 * time.Minute
)

var errOtherTable = errors.New("the server or the table has changed")

// finder adds the topics with waiting rows to the schedule. How it finds them depends on the table's format:
//   - In format 2, each round of the fresh worker queries the rows of the transactions that have ended since the
//     previous round. That misses rows, for example those from before the start, which the schedule records as a gap.
//     The goroutine of Run then sweeps, which means that it lists all topics of the table, page by page.
//   - In format 1, rows do not name their transaction, so each round lists the next page of topics.
type finder struct {
	// Static after construction.
	db          *database
	schedule    *schedule
	log         *slog.Logger
	wakeWorker  func()        // wakes the worker
	sweepWakeup chan struct{} // wakes the sweep; has room for one

	abortSweep atomic.Pointer[context.CancelFunc] // ends the current sweep

	// Owned by the worker for fresh rows.
	previous       *table // as the previous round saw it; nil if the next round must start anew
	nextPage       int64  // the hash at which the next page starts in format 1
	warnedOfFormat bool
}

// find runs in each round for fresh rows. It reports whether another round should follow at once.
func (f *finder) find(ctx context.Context, t *table) (more bool, err error) {
	previous := f.previous
	f.previous = t

	// Snapshots can be compared only on the same server, and while transaction numbers rise. After a crash, a server
	// can give the number of a lost transaction to a new one.
	continues := previous != nil && previous.identity == t.identity && previous.horizon <= t.horizon
	if !continues {
		f.restart(ctx, t)
		previous = t
	}

	if !t.indexed { // format 1
		return f.findPage(ctx, t)
	}

	found, all, err := t.committed(ctx, previous.snapshot)
	if err != nil {
		return false, err
	}
	f.schedule.advance(t.snapshot, found, all)
	if f.schedule.needsSweep() {
		wait.Wake(f.sweepWakeup)
	}
	return false, nil
}

// restart begins the search anew, because what the finder has seen so far may not hold for t.
func (f *finder) restart(ctx context.Context, t *table) {
	f.nextPage = beginning
	if abort := f.abortSweep.Load(); abort != nil {
		(*abort)() // its connection may be dead
	}

	if t.indexed {
		f.schedule.restart(t.identity, t.snapshot)
		return
	}

	f.schedule.restart(t.identity, "")
	if !f.warnedOfFormat {
		f.log.WarnContext(ctx, "the table has format 1, which slows commits down; run skein outbox migrate")
	}
	f.warnedOfFormat = true
}

// forget makes the next round start anew, because it may reach another server.
func (f *finder) forget() { f.previous = nil }

// findPage is the search of format 1. It adds one page of topics, and reports whether another page follows.
func (f *finder) findPage(ctx context.Context, t *table) (more bool, err error) {
	if f.schedule.crowded() { // The worker must first catch up with the topics that are known.
		return false, nil
	}

	found, next, err := t.topics(ctx, f.nextPage)
	if err != nil {
		return false, err
	}
	f.schedule.add(found)
	f.nextPage = next
	return next != beginning, nil
}

// Run sweeps a table of format 2 until ctx ends. Sweeps have their own connection, so that no new
// row waits for one, and they pause in proportion to their cost.
func (f *finder) Run(ctx context.Context) error {
	backoff := newBackoff()
	idle := sweepInterval
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(idle):
		case <-f.sweepWakeup:
			if !f.schedule.needsSweep() {
				continue
			}
		}

		cost, err := f.sweep(ctx)
		switch {
		case err == nil:
			backoff.Failures = 0
			idle = max(sweepInterval, 1000*cost)
			if f.schedule.needsSweep() {
				wait.Sleep(ctx, min(4*cost, 2*time.Second))
			}
		case !errors.Is(err, context.Canceled):
			f.log.WarnContext(ctx, "cannot search the outbox for earlier rows, trying again", "error", explain(err))
			wait.Sleep(ctx, backoff.Next())
		}

		if err != nil {
			f.wakeWorker() // its round wakes the next sweep, if the database works
		}
	}
	return nil
}

// sweep adds all topics with waiting rows, and returns the time that it spent in the database.
func (f *finder) sweep(ctx context.Context) (cost time.Duration, err error) {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	f.abortSweep.Store(&abort)

	identity, gaps := f.schedule.beginSweep()
	start := beginning
	more := identity != "" // It is empty before the first round, and in format 1.
	for more {
		for f.schedule.crowded() {
			if !wait.Sleep(ctx, 100*time.Millisecond) {
				return cost, ctx.Err()
			}
		}

		began := time.Now()
		start, err = f.sweepPage(ctx, identity, start)
		if err != nil {
			return cost, err
		}
		cost += time.Since(began)
		more = start != beginning
	}

	f.schedule.endSweep(gaps)
	return cost, nil
}

// sweepPage adds the topics from the hash start on, and returns the start of the next page, or [beginning] at the end.
func (f *finder) sweepPage(ctx context.Context, identity string, start int64) (next int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	tx, err := f.db.begin(ctx, sweepTimeout)
	if err != nil {
		return start, err
	}
	defer rollBack(ctx, tx)

	t, _, err := describe(ctx, tx, noLock)
	if err != nil {
		return start, err
	}
	if t.identity != identity {
		return start, errOtherTable
	}

	found, next, err := t.topics(ctx, start)
	if err == nil && len(found) > 0 {
		f.schedule.add(found)
		f.wakeWorker()
	}
	return next, err
}
