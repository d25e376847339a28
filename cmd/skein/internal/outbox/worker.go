package outbox

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// Numbers of the advisory locks. The first one is "skob" in ASCII.
const (
	freshLock int32 = 0x736b6f62 + iota
	retryLock
)

// lockMargin is the time for which a lock outlasts the calls of its round.
const lockMargin = 5 * time.Second

// worker publishes rows in rounds. A round is a transaction that takes the lock of the worker,
// reads rows, publishes them and records the outcomes.
type worker struct {
	// Static after construction.
	*Reader
	lock    int32
	read    func(context.Context, pgx.Tx) ([]*row, error)
	publish func(context.Context, []*row)
	other   *worker       // takes over topics after a round
	wakeup  chan struct{} // has room for one

	problem atomic.Pointer[error] // of the last round; nil if it succeeded

	// Owned by the goroutine of Run.
	undeleted []*row // published in a round that could not commit
}

func newWorker(r *Reader, lock int32, read func(context.Context, pgx.Tx) ([]*row, error), publish func(context.Context, []*row)) *worker {
	w := &worker{Reader: r, lock: lock, read: read, publish: publish, wakeup: make(chan struct{}, 1)}
	w.problem.Store(new(errors.New("database: not read yet")))
	return w
}

// wake starts a round, after the current one if there is one.
func (w *worker) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// Run works until ctx ends, and finishes its round, so that a stop repeats no row. It returns an
// error only if the settings or the table were wrong from the start.
func (w *worker) Run(ctx context.Context) error {
	poll := time.NewTicker(w.config.Poll)
	defer poll.Stop()
	for worked := false; ctx.Err() == nil; {
		rows, err := w.round(context.WithoutCancel(ctx))
		wakeup, next := w.wakeup, poll.C
		switch {
		case err == nil:
			worked = true
			if w.problem.Swap(nil) != nil && w.lock == freshLock {
				w.log.InfoContext(ctx, "reading the outbox")
			}
			w.report(ctx, rows)
		case !worked && advice(err) != "" && w.lock == freshLock: // one worker reports it
			return explain(err)
		default:
			w.problem.Store(new(explain(err)))
			w.log.WarnContext(ctx, "cannot use the outbox, trying again", "error", explain(err))
			wakeup, next = nil, time.After(reconnectPause)
		}
		if len(rows) == 0 {
			select {
			case <-wakeup:
			case <-next:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// round returns the rows that it read. There are none while another process has the lock.
func (w *worker) round(ctx context.Context) ([]*row, error) {
	lease := w.routers.timeout + roundTime
	ctx, cancel := context.WithTimeout(ctx, lease+2*lockMargin)
	defer cancel()
	var rows []*row
	// Each statement needs a new snapshot, to see what the last holder of the lock did.
	err := pgx.BeginTxFunc(ctx, w.pool, pgx.TxOptions{IsoLevel: pgx.ReadCommitted, AccessMode: pgx.ReadWrite}, func(tx pgx.Tx) error {
		locked, err := lock(ctx, tx, w.lock, lease+lockMargin)
		if err != nil {
			return err
		}
		// This also keeps a user who cannot delete rows from publishing them.
		if err := record(ctx, tx, w.undeleted); err != nil || !locked {
			return err
		}
		// The calls end before the lock can, even if this process is suspended.
		calls, cancel := context.WithTimeout(ctx, lease)
		defer cancel()
		if rows, err = w.read(calls, tx); err != nil || len(rows) == 0 {
			return err
		}
		w.publish(calls, rows)
		return record(ctx, tx, rows)
	})
	if err != nil {
		// Routers may have forgotten the keys when the database returns.
		w.undeleted = append(w.undeleted, slices.DeleteFunc(rows, func(r *row) bool { return r.outcome != published })...)
		return nil, err
	}
	w.undeleted = nil
	return rows, nil
}

// report logs and counts the rows of a round that were not published.
func (w *worker) report(ctx context.Context, rows []*row) {
	for _, r := range rows {
		switch r.outcome {
		case failed:
			w.failures.Add(1)
			w.log.WarnContext(ctx, "publish failed, trying again", "row", r.id, "topic", fmt.Sprintf("%.200s", r.topic), "error", r.reason)
		case invalid:
			w.log.ErrorContext(ctx, "invalid row set aside", "row", r.id, "topic", fmt.Sprintf("%.200s", r.topic), "error", r.reason)
		case untried, published:
		}
		if (r.outcome == failed) == (w.lock == freshLock) { // the topic now belongs to the other worker
			w.other.wake()
		}
	}
}

// inTurns returns a function that reads fresh rows. Each call continues after the topics of the
// previous one, so that every topic gets its turn.
func inTurns() func(context.Context, pgx.Tx) ([]*row, error) {
	from := int64(math.MinInt64)
	return func(ctx context.Context, tx pgx.Tx) ([]*row, error) {
		for {
			start := from
			rows, err := read(ctx, tx, freshSQL, start, maxTopics, maxPerTopic, maxRows)
			from = math.MinInt64
			for _, r := range rows {
				if r.rank == 1 {
					from = r.topicHash + 1 // wraps around after the largest hash
				}
			}
			if err != nil || len(rows) > 0 || start == math.MinInt64 {
				return rows, err
			}
		}
	}
}

func readRetries(ctx context.Context, tx pgx.Tx) ([]*row, error) {
	return read(ctx, tx, retriesSQL, maxRetries)
}
