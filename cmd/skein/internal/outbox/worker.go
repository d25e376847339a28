package outbox

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// duty says which rows a worker sends, and how many in one round. There are two duties, which share no queue.
type duty struct {
	// lock is the number of the advisory lock that lets only one process perform this duty at a time.
	lock int32
	// isRetryWorker is true for the worker that sends actions, and rows that have failed before.
	isRetryWorker bool
	// The worker serves the schedule's queues from firstQueue to lastQueue, inclusive.
	firstQueue, lastQueue        queue
	topicsPerRound, rowsPerTopic int
}

// Numbers of the advisory locks, which readers of all releases share. The first one is "skob" in ASCII. The two numbers
// after retryLock are taken too, by [admitSQL] and by [Schema].
const (
	freshLock int32 = 0x736b6f62 + iota
	retryLock
)

func freshDuty() duty {
	return duty{
		lock:           freshLock,
		firstQueue:     arrivals,
		lastQueue:      backlog,
		topicsPerRound: maxTopics,
		rowsPerTopic:   1000,
	}
}

func retryDuty() duty {
	return duty{
		lock:           retryLock,
		isRetryWorker:  true,
		firstQueue:     firstRetry,
		lastQueue:      forbidden,
		topicsPerRound: maxCalls,
		rowsPerTopic:   1,
	}
}

const (
	// busyPoll is the time between two rounds while rows arrive, because not every commit notifies.
	busyPoll = 20 * time.Millisecond
	// manyRows in a round make the next one wait for busyPoll in spite of notifications, so that more
	// rows share its cost.
	manyRows = 8
	// failingPause follows a full round of retries without a success. It bounds their rate.
	failingPause = 250 * time.Millisecond
	// minDatabaseTimeout is the time after which a server without a response counts as lost.
	minDatabaseTimeout = 4 * time.Second
	// maxDatabaseTimeout is that time for a server that has often been too slow.
	maxDatabaseTimeout = 8 * minDatabaseTimeout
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

// worker sends the rows of one duty, in rounds. A reader has two workers, so that a topic that keeps failing does
// not delay the other topics. The fresh worker polls the table, and runs the finder in its rounds. The retry worker
// sleeps until the schedule has a topic for it, unless it still has rows to delete.
//
// After a round, a worker is in one of three states:
//   - Failing: problem is set. The worker has reset the connections, and backs off.
//   - Excluded: the table may belong to another fleet, or the initial delay has not passed. Rounds still check the
//     table, but take no rows.
//   - Reading: each round that gets the advisory lock sends the rows of the topics that are due.
type worker struct {
	// Static after construction.
	*Reader
	duty
	finder *finder       // nil in the worker for retries
	other  *worker       // takes over topics after a round
	wakeup chan struct{} // has room for one

	// problem is the database error of the last round, or nil if it succeeded. It is errUnread before the first one.
	problem atomic.Pointer[error]

	// The remaining fields are owned by the goroutine of Run.

	// undeleted has the published rows that may still be in the table, because they were locked or their round could
	// not commit. Each round tries to delete them, and this worker does not send them again.
	undeleted []*row
	// databaseTimeout limits the reads of a round, and again its writes. It grows while rounds time out.
	databaseTimeout time.Duration

	hasSucceeded  bool          // some round has succeeded, so the URL and the table were right
	excluded      bool          // the last successful round was excluded
	lastActivity  time.Time     // the last sign of new rows
	rejectedSince time.Time     // when the server began to reject the login; zero after any other result
	lastReset     time.Time     // when read-only connections were last reset
	searchTime    time.Duration // spent on a table of format 1 in rounds without rows, since the last idle pause
	backoff       wait.Backoff
}

func newWorker(r *Reader, d duty) *worker {
	w := &worker{
		Reader:          r,
		duty:            d,
		wakeup:          make(chan struct{}, 1),
		backoff:         newBackoff(),
		databaseTimeout: minDatabaseTimeout,
		lastReset:       time.Now(),
	}
	w.problem.Store(new(errUnread))
	return w
}

// wake starts a round, after the current one if there is one.
func (w *worker) wake() { wait.Wake(w.wakeup) }

// Run works until ctx ends, and finishes its round, so that a stop repeats no row.
func (w *worker) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		nothingToDo := w.finder == nil && len(w.undeleted) == 0 && w.untilDue(time.Hour) > 0
		if nothingToDo {
			w.awaitWork(ctx, time.Hour)
			continue
		}

		began := time.Now()
		r, err := w.round(context.WithoutCancel(ctx))
		if err != nil {
			if err := w.handleFailure(ctx, err); err != nil {
				return err
			}
			wait.Sleep(ctx, w.backoff.Next())
			continue
		}

		done := w.handleSuccess(ctx, r)
		w.pause(ctx, r, done, time.Since(began))
	}
	return nil
}

// handleFailure closes all connections, so that the next round resolves the name of the server and
// reads the credentials again. It returns an error if that cannot help.
func (w *worker) handleFailure(ctx context.Context, err error) error {
	w.reconnect()

	if errors.Is(err, context.DeadlineExceeded) && w.problem.Load() != nil {
		w.databaseTimeout = min(w.databaseTimeout+time.Second, maxDatabaseTimeout) // the server may only be slow
	}

	if !wrongLogin(err) {
		w.rejectedSince = time.Time{}
	} else if w.rejectedSince.IsZero() {
		w.rejectedSince = time.Now()
	}

	if w.finder != nil { // only one worker ends the process
		w.finder.forget()
		if fatal := w.fatalError(err); fatal != nil {
			return fatal
		}
	}

	w.problem.Store(new(explain(err)))
	w.log.WarnContext(ctx, "cannot use the outbox, trying again", "error", explain(err))
	return nil
}

// fatalError returns the error with which the reader exits after a round has failed with err, or nil if it goes on.
func (w *worker) fatalError(err error) error {
	keepsBeingRejected := !w.rejectedSince.IsZero() && time.Since(w.rejectedSince) > rejectionTime
	passwordReplaced := keepsBeingRejected && w.db.current.Load().fixedPassword

	switch {
	case w.persistent:
		return nil
	case !w.hasSucceeded && advice(err) != "": // The setup has been wrong from the start.
		return explain(err)
	case passwordReplaced && w.restartable:
		return fmt.Errorf("database: %w; start again with the new password, or use password_file in the URL", err)
	}
	return nil
}

// handleSuccess logs and counts a round, and returns the number of rows that are done.
func (w *worker) handleSuccess(ctx context.Context, r report) (done int) {
	w.hasSucceeded = true
	w.rejectedSince = time.Time{}

	previousProblem := w.problem.Swap(nil)
	interrupted := previousProblem != nil || w.excluded
	resumed := interrupted && !r.excluded
	w.excluded = r.excluded
	if resumed && w.finder != nil {
		w.log.InfoContext(ctx, "reading the outbox")
		w.lastActivity = time.Now()
	}

	// A switchover can leave the old primary running, and only make it read-only by default.
	if r.table.readOnly && time.Since(w.lastReset) > readOnlyLifetime {
		w.reconnect()
		w.lastReset = time.Now()
	}

	for _, row := range r.rows {
		switch {
		case row.outcome == invalid:
			w.log.ErrorContext(ctx, "invalid row set aside",
				"row", row.id, "topic", fmt.Sprintf("%.200s", row.topic), "error", row.problem)
		case row.hasNewError():
			w.log.WarnContext(ctx, "publish failed, trying again",
				"row", row.id, "topic", fmt.Sprintf("%.200s", row.topic), "error", row.problem)
		}

		if row.done() {
			done++
		} else if row.outcome == failed {
			w.noteFailure(row)
		}
	}

	if r.topics > 0 && w.other.untilDue(time.Hour) < time.Hour { // it may have taken over a topic
		w.other.wake()
	}
	return done
}

// pause waits for the next round. The round that r describes has finished done rows, and lasted for took.
func (w *worker) pause(ctx context.Context, r report, done int, took time.Duration) {
	if r.outage != nil {
		w.failures.Add(1)
		w.log.WarnContext(ctx, "no router accepts rows, trying again", "error", r.outage)
		wait.Sleep(ctx, w.backoff.Next())
		return
	}

	w.backoff.Failures = 0
	if took < minDatabaseTimeout/4 {
		w.databaseTimeout = minDatabaseTimeout
	}

	if done > 0 {
		w.lastActivity = time.Now()
	} else if !r.table.indexed {
		w.searchTime += took
	}

	due := w.untilDue(time.Hour) == 0
	retriesKeepFailing := w.isRetryWorker && done == 0 && r.topics == w.topicsPerRound
	switch {
	case r.excluded && time.Now().Before(w.delayEnds):
		wait.Sleep(ctx, time.Until(w.delayEnds))
	case r.excluded:
		wait.For(ctx, r.permit.replaced)
	case due && r.topics == 0: // another process has the lock, or the table has just changed
		wait.Sleep(ctx, busyPoll)
	case retriesKeepFailing:
		wait.Sleep(ctx, failingPause)
	case due || r.moreTopics: // Work is waiting, so the next round begins at once.
	case done >= manyRows:
		wait.Sleep(ctx, busyPoll-took/2)
	default:
		// The longer the table is idle, the less often it is polled. In format 1, even a round without rows can be
		// expensive, so the worker also pauses in proportion to that cost.
		poll := min(max(time.Since(w.lastActivity)/50, busyPoll), w.options.Poll)
		searchPause := min(4*w.searchTime, 5*time.Second)
		w.awaitWork(ctx, max(poll, searchPause))
		w.searchTime = 0
	}
}

// untilDue returns the time until a topic of this worker is due, which is at most limit.
func (w *worker) untilDue(limit time.Duration) time.Duration {
	return w.schedule.untilDue(w.duty, time.Now(), limit)
}

// awaitWork waits until a topic is due, somebody wakes the worker, or limit has passed.
func (w *worker) awaitWork(ctx context.Context, limit time.Duration) {
	select {
	case <-w.wakeup:
		w.lastActivity = time.Now()
	case <-time.After(w.untilDue(limit)):
	case <-ctx.Done():
	}
}
