package outbox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// table is the outbox as one transaction sees it. Its fields do not change after [describe]. Its methods run their
// statements in that transaction, so only the transaction's goroutine may call them.
type table struct {
	tx pgx.Tx

	identity string // changes with the server and with the table
	snapshot string // the transactions that had ended when tx began
	horizon  int64  // the first transaction after all of these
	extended bool   // it has the columns of format 2
	indexed  bool   // it also has the index, so new rows can be found by their transaction
	readOnly bool   // transactions of this server or role are read-only by default
}

const describeSQL = `
SELECT extract(epoch FROM pg_postmaster_start_time()) || ' ' || t::oid, s::text, pg_snapshot_xmax(s)::text::bigint,
  EXISTS (SELECT FROM pg_attribute WHERE attrelid = t AND attname = 'xact_id'),
  EXISTS (SELECT FROM pg_index WHERE indrelid = t AND indexrelid = to_regclass('skein_outbox_commits') AND indisvalid),
  current_setting('default_transaction_read_only')::boolean, $1::int <> 0 AND pg_try_advisory_xact_lock($1::int, t::oid::int)
FROM CAST('skein_outbox' AS regclass) t, pg_current_snapshot() s`

// noLock makes [describe] request no advisory lock.
const noLock int32 = 0

// describe returns the table of tx, and reports whether tx got the advisory lock with this number. It does not wait
// for the lock.
func describe(ctx context.Context, tx pgx.Tx, lock int32) (t *table, locked bool, err error) {
	t = &table{tx: tx}
	err = tx.QueryRow(ctx, describeSQL, lock).Scan(
		&t.identity, &t.snapshot, &t.horizon, &t.extended, &t.indexed, &t.readOnly, &locked)

	// A migration changes how rows are found, so the finder must start anew, as for another table.
	t.identity = fmt.Sprint(t.identity, " ", t.indexed)
	return t, locked, err
}

// commitsSQL returns the topics of the transactions that ended between two snapshots. It visits
// each row once, however many deleted rows an old snapshot keeps, and however late a commit is.
const commitsSQL = `
SELECT topic_hash, min(id), count(*) FROM (
  SELECT topic_hash, id FROM skein_outbox
  WHERE xact_id >= pg_snapshot_xmax($1::pg_snapshot) AND xact_id < pg_snapshot_xmax($2::pg_snapshot)
  UNION ALL
  SELECT topic_hash, id FROM skein_outbox
  WHERE xact_id = ANY(ARRAY(SELECT x FROM pg_snapshot_xip($1::pg_snapshot) x WHERE pg_visible_in_snapshot(x, $2::pg_snapshot)))
  LIMIT $3
) new GROUP BY topic_hash`

// maxCommitted is the number of new rows after which a sweep finds the others.
const maxCommitted = 250_000

// committed returns the topics that got rows since an earlier snapshot, and whether these are all.
func (t *table) committed(ctx context.Context, since string) (found []position, all bool, err error) {
	if since == t.snapshot {
		return nil, true, nil
	}

	rows, err := t.tx.Query(ctx, commitsSQL, since, t.snapshot, maxCommitted)
	if err != nil {
		return nil, false, err
	}

	var p position
	var n, total int
	_, err = pgx.ForEachRow(rows, []any{&p.hash, &p.from, &n}, func() error {
		found = append(found, p)
		total += n
		return nil
	})
	return found, total < maxCommitted, err
}

// topicsSQL returns the first row of each topic from the hash $1. It skips from topic to topic in
// the index, so a long backlog of one topic costs nothing, but it passes all deleted rows.
const topicsSQL = `
WITH RECURSIVE topics AS (
  (SELECT topic_hash, id FROM skein_outbox WHERE failed_at IS NULL AND topic_hash >= $1 ORDER BY topic_hash, id LIMIT 1)
  UNION ALL
  SELECT next.topic_hash, next.id FROM topics, LATERAL (
    SELECT topic_hash, id FROM skein_outbox WHERE failed_at IS NULL AND topic_hash > topics.topic_hash ORDER BY topic_hash, id LIMIT 1
  ) next
)
SELECT topic_hash, id FROM topics LIMIT $2`

// topics returns one page of the topics with waiting rows, and the start of the next page. After
// the last page, that is [beginning].
func (t *table) topics(ctx context.Context, start int64) (found []position, next int64, err error) {
	rows, err := t.tx.Query(ctx, topicsSQL, start, maxTopics)
	if err != nil {
		return nil, start, err
	}
	found, err = pgx.CollectRows(rows, func(from pgx.CollectableRow) (p position, err error) {
		err = from.Scan(&p.hash, &p.from)
		return p, err
	})

	if len(found) < maxTopics {
		return found, beginning, err
	}
	return found, found[len(found)-1].hash + 1, err
}

// lockedSQL is true if another transaction has locked the row o. It finds out by trying to lock the row, which writes
// to the WAL. So it tries only if xmax shows that somebody has touched the row since its last change.
const lockedSQL = `CASE WHEN o.xmax = '0' OR o.xmax = o.xmin THEN false
  ELSE NOT EXISTS (SELECT FROM skein_outbox WHERE id = o.id FOR UPDATE SKIP LOCKED) END`

// headsSQL lists the first rows of some topics. Its column "marked" is [row.forRetryWorker]. Comparing hash and id at
// once keeps the planner from searching the primary key for a topic.
const headsSQL = `
SELECT t.n, r.id, r.size, r.marked, r.locked FROM unnest($1::bigint[], $2::bigint[]) WITH ORDINALITY t(hash, start, n), LATERAL (
  SELECT id, size, retry_at IS NOT NULL %s AS marked, ` + lockedSQL + ` AS locked FROM skein_outbox o
  WHERE failed_at IS NULL AND (topic_hash, id) >= (t.hash, t.start) AND topic_hash <= t.hash %s
  ORDER BY topic_hash, id LIMIT $3
) r`

// seenSQL hides the transactions after the snapshot $4. The schedule does not know them yet, so their first rows can
// lie before a topic's position, and their later rows would overtake these. A row stays visible if it names a
// transaction that this server has not had, as a restored row can.
const seenSQL = `AND (xact_id IS NULL OR pg_visible_in_snapshot(xact_id, $4::pg_snapshot) OR xact_id >= (SELECT pg_snapshot_xmax(pg_current_snapshot())))`

// heads adds up to limit rows to each turn, without their content. snapshot is "" to show all rows.
func (t *table) heads(ctx context.Context, turns []*turn, limit int, snapshot string) error {
	hashes := make([]int64, len(turns))
	starts := make([]int64, len(turns))
	for i, turn := range turns {
		hashes[i] = turn.hash
		starts[i] = turn.from
	}

	args := []any{hashes, starts, limit}
	var orAction, filter string
	if t.extended {
		orAction = "OR action <> 'publish'"
	}
	if snapshot != "" {
		args = append(args, snapshot)
		filter = seenSQL
	}

	rows, err := t.tx.Query(ctx, fmt.Sprintf(headsSQL, orAction, filter), args...)
	if err != nil {
		return err
	}

	var n int
	var r row
	_, err = pgx.ForEachRow(rows, []any{&n, &r.id, &r.size, &r.forRetryWorker, &r.locked}, func() error {
		turn := turns[n-1]
		r.topicHash = turn.hash
		r.rank = len(turn.rows) + 1
		turn.rows = append(turn.rows, new(r))
		turn.more = len(turn.rows) == limit
		return nil
	})
	return err
}

const contentSQL = `
SELECT id, uuid::text, topic, event, coalesce(idempotency_key, ''), coalesce(latest_key, ''), payload::text, binary_payload,
  coalesce(exclude_user, ''), coalesce(exclude_connection_id, ''), skip_history, coalesce(right(error, 30), ''),
  CASE WHEN isfinite(created_at) THEN extract(epoch FROM now() - created_at)::float8 ELSE 0 END, %s
FROM skein_outbox WHERE id = ANY($1::bigint[])`

// The columns of format 2, and their replacements in format 1.
const (
	extendedColumns = `coalesce(left(traceparent, 256), ''), coalesce(left(tracestate, 1024), ''), action,
  coalesce(target_user, ''), coalesce(target_connection_id, ''), coalesce(reason, ''), all_users`
	defaultColumns = `'', '', 'publish', '', '', '', false`
)

// load reads the content of rows. One row that the server cannot read or convert to UTF-8 fails the
// whole statement, so load then halves the list until it can set that row aside.
func (t *table) load(ctx context.Context, rows []*row) error {
	if len(rows) == 0 {
		return nil
	}

	err := t.loadAll(ctx, rows)
	code := sqlState(err)
	unreadableRow := strings.HasPrefix(code, dataExceptionClass) || code == dataCorrupted
	if !unreadableRow {
		return err
	}

	if _, err := t.tx.Exec(ctx, "ROLLBACK TO content; RELEASE content", pgx.QueryExecModeSimpleProtocol); err != nil {
		return err
	}
	if len(rows) == 1 {
		rows[0].setAside("the row cannot be read: " + err.Error())
		return nil
	}

	if err := t.load(ctx, rows[:len(rows)/2]); err != nil {
		return err
	}
	return t.load(ctx, rows[len(rows)/2:])
}

// loadAll reads the content of rows with one statement. Its savepoint lets the transaction go on after a failure.
func (t *table) loadAll(ctx context.Context, rows []*row) error {
	ids := make([]int64, len(rows))
	byID := make(map[int64]*row, len(rows))
	for i, r := range rows {
		ids[i] = r.id
		byID[r.id] = r
	}

	columns := defaultColumns
	if t.extended {
		columns = extendedColumns
	}

	batch := &pgx.Batch{}
	batch.Queue("SAVEPOINT content")
	batch.Queue(fmt.Sprintf(contentSQL, columns), ids).Query(func(found pgx.Rows) error {
		var id int64
		var c content
		_, err := pgx.ForEachRow(found, []any{
			&id, &c.uuid, &c.topic, &c.event, &c.key, &c.latestKey, &c.payload, &c.binary,
			&c.excludeUser, &c.excludeConnection, &c.skipHistory, &c.lastError, &c.waited,
			&c.traceparent, &c.tracestate, &c.action, &c.user, &c.connection, &c.reason, &c.allUsers,
		}, func() error {
			byID[id].content = c
			c = content{}
			return nil
		})
		return err
	})
	batch.Queue("RELEASE content")
	return t.tx.SendBatch(ctx, batch).Close()
}

// deleteSQL also compares the UUIDs, because a recreated table has the same ids. It returns the
// rows that it had to leave.
const deleteSQL = `
WITH found AS MATERIALIZED (
  SELECT id, ` + lockedSQL + ` AS locked FROM skein_outbox o WHERE id = ANY($1::bigint[]) AND uuid = ANY($2::uuid[])
), deleted AS (
  DELETE FROM skein_outbox WHERE id = ANY(ARRAY(SELECT id FROM found WHERE NOT locked))
)
SELECT id FROM found WHERE locked`

// failSQL sets invalid rows aside, and passes the others to the worker for retries.
const failSQL = `
UPDATE skein_outbox o SET attempts = attempts + 1, error = f.problem,
  failed_at = CASE WHEN f.invalid THEN clock_timestamp() END,
  retry_at = CASE WHEN NOT f.invalid THEN coalesce(retry_at, clock_timestamp()) END
FROM unnest($1::bigint[], $2::text[], $3::boolean[]) AS f(id, problem, invalid)
WHERE o.id = f.id AND o.id = ANY($1::bigint[]) AND NOT ` + lockedSQL

// record deletes the published rows, and writes the new errors of the others. It returns the published rows that it
// had to leave, because they are locked. Without rows, it still runs both statements, to test the role's rights.
func (t *table) record(ctx context.Context, rows []*row) (undeleted []*row, err error) {
	var (
		publishedIDs, failedIDs, lockedIDs []int64
		uuids, problems                    []string
		setAside                           []bool
	)
	for _, r := range rows {
		if r.outcome == published {
			publishedIDs = append(publishedIDs, r.id)
			uuids = append(uuids, r.uuid)
		} else if r.hasNewError() {
			failedIDs = append(failedIDs, r.id)
			problems = append(problems, ascii(r.problem))
			setAside = append(setAside, r.outcome == invalid)
		}
	}

	batch := &pgx.Batch{}
	batch.Queue(deleteSQL, publishedIDs, uuids).Query(func(found pgx.Rows) (err error) {
		lockedIDs, err = pgx.CollectRows(found, pgx.RowTo[int64])
		return err
	})
	if len(failedIDs) > 0 || len(rows) == 0 {
		batch.Queue(failSQL, failedIDs, problems, setAside)
	}
	err = t.tx.SendBatch(ctx, batch).Close()

	return slices.DeleteFunc(slices.Clone(rows), func(r *row) bool { return !slices.Contains(lockedIDs, r.id) }), err
}

// ascii replaces the characters that some encoding of a database lacks.
func ascii(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
}

// backlogSQL measures the table. Unlike a round, it reads all rows.
const backlogSQL = `
SELECT count(*) FILTER (WHERE failed_at IS NULL), count(failed_at),
  coalesce(extract(epoch FROM clock_timestamp() - min(created_at) FILTER (WHERE failed_at IS NULL)), 0)::float8
FROM skein_outbox`
