package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/skein-mesh/skein/internal/limits"
)

// Limits of one round.
const (
	maxTopics   = limits.List // the rows of one rank fit into a call
	maxRows     = 5000
	maxBytes    = 4 << 20 // a larger row has a round of its own
	maxRowBytes = limits.Payload + limits.Text
)

// report describes a round.
type report struct {
	permit   *permit
	excluded bool // the table may belong to another fleet, or [Deps.Delay] has not passed

	table      *table
	moreTopics bool   // the search for topics is incomplete
	topics     int    // that had a turn
	rows       []*row // that were chosen
	outage     error  // why no router accepts rows

	undeleted []*row // of earlier rounds, which are still locked
}

// round is a transaction that takes the lock of the worker, reads rows, sends them and records the
// outcomes. Its errors are those of the database.
func (w *worker) round(ctx context.Context) (r report, err error) {
	// The reads and the calls end before the lock can, even if this process is suspended.
	callTime := w.routers.timeout + roundTime
	roundCtx, cancel := context.WithTimeout(ctx, w.databaseTimeout+callTime)
	defer cancel()
	readCtx, cancel := context.WithTimeout(roundCtx, w.databaseTimeout)
	defer cancel()
	tx, err := w.db.begin(readCtx, w.databaseTimeout+callTime+probeTimeout)
	if err != nil {
		return r, err
	}
	defer rollBack(ctx, tx)
	turns, err := w.read(readCtx, tx, &r)
	canSend := err == nil && r.outage == nil
	if canSend && len(r.rows) > 0 {
		callCtx, cancel := context.WithTimeout(roundCtx, callTime)
		defer cancel()
		r.outage = w.send(callCtx, r.rows)
	}
	writeCtx, cancel := context.WithTimeout(ctx, w.databaseTimeout)
	defer cancel()
	var locked []*row
	needsWrite := func(r *row) bool { return r.outcome == published || r.hasNewError() }
	if err == nil && slices.ContainsFunc(r.rows, needsWrite) {
		locked, err = r.table.record(writeCtx, r.rows)
	}
	if err == nil {
		err = tx.Commit(writeCtx)
	}
	if err != nil {
		// Routers may have forgotten the keys when the database returns.
		sent := slices.DeleteFunc(r.rows, func(r *row) bool { return r.outcome != published })
		w.undeleted = append(w.undeleted, sent...)
		w.schedule.cancel(turns, time.Now())
		return report{}, err
	}
	w.undeleted = slices.Concat(r.undeleted, locked)
	w.schedule.settle(turns, time.Now())
	return r, nil
}

// read fills r up to its rows. The caller must end the turns, also after an error.
func (w *worker) read(ctx context.Context, tx pgx.Tx, r *report) (turns []*turn, err error) {
	// Without a router, the round goes on to report the rows that it cannot send.
	r.permit = w.claim.permit.Load()
	permitted := r.permit.valid()
	mayBeForeign := !permitted && r.permit.routerErr == nil
	lock := w.lock
	if mayBeForeign || time.Now().Before(w.delayEnds) {
		r.excluded = true
		lock = noLock
	}
	t, hasLock, err := describe(ctx, tx, lock)
	if err != nil {
		return nil, err
	}
	r.table = t
	// This also keeps a user who cannot delete rows from publishing them.
	if len(w.undeleted) > 0 || w.problem.Load() != nil {
		r.undeleted, err = t.record(ctx, w.undeleted)
		if err != nil {
			return nil, err
		}
	}
	if w.finder != nil && r.excluded {
		w.finder.forget()
	} else if w.finder != nil {
		r.moreTopics, err = w.finder.find(ctx, t)
		if err != nil {
			return nil, err
		}
	}
	if !hasLock {
		return nil, nil
	}
	turns, snapshot := w.schedule.take(w.duty, t.identity, time.Now())
	r.topics = len(turns)
	if len(turns) == 0 {
		return nil, nil
	}
	// One further row shows which worker continues the topic.
	perTopic := min(w.rowsPerTopic, maxRows/len(turns))
	if err := t.heads(ctx, turns, perTopic+1, snapshot); err != nil {
		return turns, err
	}
	r.rows = w.choose(turns, perTopic)
	toSend := slices.DeleteFunc(slices.Clone(r.rows), (*row).done)
	if err := t.load(ctx, toSend); err != nil {
		return turns, err
	}
	for _, row := range r.rows {
		row.normalizePayload()
	}
	if !permitted && len(r.rows) > 0 {
		r.outage = w.routers.noteOutage(r.permit.routerErr)
	}
	return turns, nil
}

// choose returns the first rows of each topic that belong to this worker, sorted by rank, up to maxBytes.
func (w *worker) choose(turns []*turn, perTopic int) (rows []*row) {
	sent := make(map[int64]bool, len(w.undeleted))
	for _, r := range w.undeleted {
		sent[r.id] = true
	}
	for _, turn := range turns {
		for _, r := range turn.rows {
			r.locked = r.locked || sent[r.id]
			forOtherWorker := r.forRetryWorker != w.isRetryWorker
			if r.locked || forOtherWorker || r.rank > perTopic {
				break
			}
			if r.rank == 1 {
				r.tries = turn.failures
			}
			rows = append(rows, r)
		}
	}
	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Compare(a.rank, b.rank) })
	return limitBytes(rows)
}

func limitBytes(rows []*row) []*row {
	var bytes int64
	for i, r := range rows {
		if r.size > maxRowBytes {
			r.setAside(fmt.Sprintf("the row has %d bytes, and a payload can have %d; publish a link to the data instead", r.size, limits.Payload))
			continue
		}
		if bytes > 0 && bytes+r.size > maxBytes {
			return rows[:i]
		}
		bytes += r.size
	}
	return rows
}

// send passes rows to the routers. It returns an error if no router accepts any row.
func (w *worker) send(ctx context.Context, rows []*row) error {
	// A row without content was deleted after its id was read.
	rows = slices.DeleteFunc(slices.Clone(rows), func(r *row) bool { return r.done() || r.uuid == "" })
	for _, r := range rows {
		r.beginSpan(ctx, w.tracer)
	}
	defer func() {
		for _, r := range rows {
			r.endSpan()
		}
	}()
	if w.isRetryWorker {
		return w.routers.sendSeparately(ctx, rows)
	}
	return w.routers.publishTogether(ctx, rows)
}
