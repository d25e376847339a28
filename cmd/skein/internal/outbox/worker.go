package outbox

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// lane is the part of the rows that belongs to one worker.
type lane struct {
	lock             int32 // number of the advisory lock
	marked           bool  // its rows have retry_at
	first, last      queue
	topics, perTopic int // in one round
}

// Numbers of the advisory locks, which readers of all releases share. The first one is "skob" in
// ASCII, and the trigger uses the one after the last.
const (
	freshLock int32 = 0x736b6f62 + iota
	retryLock
)

func freshLane() lane {
	return lane{lock: freshLock, first: arrivals, last: backlog, topics: maxTopics, perTopic: 1000}
}

func retryLane() lane {
	return lane{lock: retryLock, marked: true, first: firstRetry, last: forbidden, topics: maxCalls, perTopic: 1}
}

const (
	// busyPoll is the time between two rounds while rows arrive, because not every commit notifies.
	busyPoll = 20 * time.Millisecond
	// manyRows in a round make the next one wait for busyPoll in spite of notifications, so that more
	// rows share its cost.
	manyRows = 8
	// failingPause follows a full round of retries without a success. It bounds their rate.
	failingPause = 250 * time.Millisecond
	// minPatience is the time after which a server without a response counts as lost.
	minPatience = 4 * time.Second
	// maxPatience is that time for a server that has often been too slow.
	maxPatience = 8 * minPatience
	// rejectionTime is the time after which a rejected password counts as replaced.
	rejectionTime = 5 * time.Second
	// readOnlyLifetime is the lifetime of connections that are read-only by default.
	readOnlyLifetime = 5 * time.Second
)

var errUnread = errors.New("database: not read yet")

// newBackoff returns the pauses after failures of the database or the routers.
func newBackoff() wait.Backoff {
	return wait.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second, Shorter: 0.25}
}

// worker sends the rows of one lane, in rounds.
type worker struct {
	// Static after construction.
	*Reader
	lane
	finder *finder       // nil in the worker for retries
	other  *worker       // takes over topics after a round
	wakeup chan struct{} // has room for one

	problem atomic.Pointer[error] // of the database in the last round; nil if it succeeded

	// Owned by the goroutine of Run.
	undeleted []*row        // published, but locked or in a round that could not commit
	patience  time.Duration // for the reads of a round, and for its writes
	worked    bool          // a round has succeeded
	excluded  bool          // the last round had no permit
	active    time.Time     // of the last sign of new rows
	rejected  time.Time     // since which the password is rejected
	connected time.Time     // of the last reset of read-only connections
	searching time.Duration // spent in rounds without rows since the last pause
	retries   wait.Backoff
}

func newWorker(r *Reader, l lane) *worker {
	w := &worker{Reader: r, lane: l, wakeup: make(chan struct{}, 1), retries: newBackoff(), patience: minPatience, connected: time.Now()}
	w.problem.Store(new(errUnread))
	return w
}

// wake starts a round, after the current one if there is one.
func (w *worker) wake() { wait.Wake(w.wakeup) }

// Run works until ctx ends, and finishes its round, so that a stop repeats no row.
func (w *worker) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if w.finder == nil && len(w.undeleted) == 0 && w.until(time.Hour) > 0 {
			w.rest(ctx, time.Hour)
			continue
		}
		began := time.Now()
		r, err := w.round(context.WithoutCancel(ctx))
		if err != nil {
			if err := w.handleFailure(ctx, err); err != nil {
				return err
			}
			wait.Sleep(ctx, w.retries.Next())
			continue
		}
		sent := w.handleSuccess(ctx, r)
		w.pause(ctx, r, sent, time.Since(began))
	}
	return nil
}

// handleFailure closes all connections, so that the next round resolves the name of the server and
// reads the credentials again. It returns an error if that cannot help.
func (w *worker) handleFailure(ctx context.Context, err error) error {
	w.reconnect()
	if errors.Is(err, context.DeadlineExceeded) && w.problem.Load() != nil {
		w.patience = min(w.patience+time.Second, maxPatience) // the server may only be slow
	}
	if !wrongLogin(err) {
		w.rejected = time.Time{}
	} else if w.rejected.IsZero() {
		w.rejected = time.Now()
	}
	if w.finder != nil { // only one worker ends the process
		w.finder.forget()
		replaced := !w.rejected.IsZero() && time.Since(w.rejected) > rejectionTime && w.db.current.Load().fixedPassword
		switch {
		case w.persistent:
		case !w.worked && advice(err) != "":
			return explain(err)
		case replaced && w.restartable:
			return fmt.Errorf("database: %w; start again with the new password, or use password_file in the URL", err)
		}
	}
	w.problem.Store(new(explain(err)))
	w.log.WarnContext(ctx, "cannot use the outbox, trying again", "error", explain(err))
	return nil
}

// handleSuccess logs and counts a round, and returns the number of rows that are done.
func (w *worker) handleSuccess(ctx context.Context, r report) (done int) {
	w.worked, w.rejected = true, time.Time{}
	interrupted := w.problem.Swap(nil) != nil || w.excluded
	w.excluded = r.excluded
	if interrupted && !r.excluded && w.finder != nil {
		w.log.InfoContext(ctx, "reading the outbox")
		w.active = time.Now()
	}
	// A switchover can leave the old primary running, and only make it read-only by default.
	if r.table.readOnly && time.Since(w.connected) > readOnlyLifetime {
		w.reconnect()
		w.connected = time.Now()
	}
	for _, row := range r.rows {
		switch {
		case row.outcome == invalid:
			w.log.ErrorContext(ctx, "invalid row set aside", "row", row.id, "topic", fmt.Sprintf("%.200s", row.topic), "error", row.problem)
		case row.changed():
			w.log.WarnContext(ctx, "publish failed, trying again", "row", row.id, "topic", fmt.Sprintf("%.200s", row.topic), "error", row.problem)
		}
		if row.done() {
			done++
		} else if row.outcome == failed {
			w.noteFailure(row)
		}
	}
	if r.topics > 0 && w.other.until(time.Hour) < time.Hour { // it may have taken over a topic
		w.other.wake()
	}
	return done
}

// pause waits for the next round.
func (w *worker) pause(ctx context.Context, r report, done int, took time.Duration) {
	if r.outage != nil {
		w.failures.Add(1)
		w.log.WarnContext(ctx, "no router accepts rows, trying again", "error", r.outage)
		wait.Sleep(ctx, w.retries.Next())
		return
	}
	w.retries.Failures = 0
	if took < minPatience/4 {
		w.patience = minPatience
	}
	if done > 0 {
		w.active = time.Now()
	} else if !r.table.indexed {
		w.searching += took
	}
	switch due := w.until(time.Hour) == 0; {
	case r.excluded && time.Now().Before(w.begins):
		wait.Sleep(ctx, time.Until(w.begins))
	case r.excluded:
		wait.For(ctx, r.permit.replaced)
	case due && r.topics == 0: // another process has the lock, or the table has just changed
		wait.Sleep(ctx, busyPoll)
	case w.marked && done == 0 && r.topics == w.topics:
		wait.Sleep(ctx, failingPause)
	case due || r.more:
	case done >= manyRows:
		wait.Sleep(ctx, busyPoll-took/2)
	default:
		// In format 1, a round without rows can be expensive.
		poll := min(max(time.Since(w.active)/50, busyPoll), w.options.Poll)
		w.rest(ctx, max(poll, min(4*w.searching, 5*time.Second)))
		w.searching = 0
	}
}

// until returns the time until a topic of this worker is due, which is at most limit.
func (w *worker) until(limit time.Duration) time.Duration {
	return w.schedule.until(w.lane, time.Now(), limit)
}

// rest waits until a topic is due, somebody wakes the worker, or limit has passed.
func (w *worker) rest(ctx context.Context, limit time.Duration) {
	select {
	case <-w.wakeup:
		w.active = time.Now()
	case <-time.After(w.until(limit)):
	case <-ctx.Done():
	}
}
