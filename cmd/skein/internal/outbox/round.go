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
	maxTopics   = limits.List // so that one call can carry a row of each topic
	maxRows     = 5000
	maxBytes    = 4 << 20 // a larger row has a round of its own
	maxRowBytes = limits.Payload + limits.Text
)

// report describes a round. From it, the worker decides what to log and how long to pause.
type report struct {
	permit   *permit
	excluded bool // the table may belong to another fleet, or [Deps.Delay] has not passed

	table      *table
	moreTopics bool   // the search for topics is incomplete
	topics     int    // how many topics had a turn
	rows       []*row // the rows that were chosen, with their outcomes
	outage     error  // why no router accepts rows

	undeleted []*row // rows that earlier rounds have published, and that are still locked
}

// round is a transaction that takes the worker's advisory lock, reads rows, sends them and records the outcomes. A row
// is deleted only after a router has accepted it, so a crash can repeat a row, but cannot lose it. The returned error
// is the database's; the report has those of the routers.
func (w *worker) round(ctx context.Context) (r report, err error) {
	// The reads and the calls time out before the server ends the transaction and frees the lock. So a process that
	// was suspended does not go on sending rows that another reader has taken over.
	callTime := w.routers.sendTimeout + roundTime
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

	// The writes have their own deadline, so that slow calls leave enough time to delete the published rows.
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
		// Routers may have forgotten the idempotency keys when the database returns. So the worker remembers what it
		// has published, instead of sending it again.
		sent := slices.DeleteFunc(r.rows, func(r *row) bool { return r.outcome != published })
		w.undeleted = append(w.undeleted, sent...)
		w.schedule.cancel(turns, time.Now())
		return report{}, err
	}

	w.undeleted = slices.Concat(r.undeleted, locked)
	w.schedule.settle(turns, time.Now())
	return r, nil
}

// read takes the due topics from the schedule, and loads their first rows into r. The caller must settle or cancel
// the turns, also after an error.
func (w *worker) read(ctx context.Context, tx pgx.Tx, r *report) (turns []*turn, err error) {
	// Without a valid permit, the table may belong to another fleet. But if the cause is a failing router, the round
	// goes on, so that it can report an outage if rows are waiting. It sends none of them.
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

	// At the start and after a failure, this runs even without rows, as a test of the role's rights. A role that
	// cannot delete rows must not publish them.
	if len(w.undeleted) > 0 || w.problem.Load() != nil {
		r.undeleted, err = t.record(ctx, w.undeleted)
		if err != nil {
			return nil, err
		}
	}

	// The finder needs no lock, so the schedule stays current while another process of the fleet sends the rows.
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

	// One more row is listed than may be sent. If that row has failed before or is an action, the retry worker must
	// continue the topic, and otherwise the worker for fresh rows.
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
				break // The later rows of the topic must not overtake this one.
			}
			if r.rank == 1 {
				r.tries = turn.failures
			}
			rows = append(rows, r)
		}
	}

	// In this order, every topic sends its first row before any topic sends its second one.
	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Compare(a.rank, b.rank) })
	return limitBytes(rows)
}

// limitBytes returns the first rows that fit into a round. Rows that are too large for any router are set aside, and
// stay in the result, so that the round records their errors.
func limitBytes(rows []*row) []*row {
	var bytes int64
	for i, r := range rows {
		if r.size > maxRowBytes {
			r.setAside(fmt.Sprintf(
				"the row has %d bytes, and a payload can have %d; publish a link to the data instead",
				r.size, limits.Payload))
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
	// An empty uuid means that the row was deleted before its content could be loaded.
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
