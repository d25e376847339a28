package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/skein-mesh/skein/internal/limits"
)

// Limits of one round.
const (
	maxTopics   = limits.List // the rows of one rank fit into a call
	maxRows     = 5000
	maxPerTopic = 1000
	maxRetries  = 256     // each has its own call
	maxBytes    = 4 << 20 // a larger row has a round of its own
	maxRowBytes = limits.Payload + limits.Text
)

// row is a row of the table, and the result of its publish.
type row struct {
	id, topicHash, size int64
	rank                int // 1 for the first row of its topic in this round
	uuid                string

	topic, event, key, latestKey   string
	payload                        *string
	binary                         []byte
	excludeUser, excludeConnection string
	skipHistory                    bool

	outcome outcome
	reason  string // of a row that failed or is invalid
}

type outcome int

const (
	untried outcome = iota
	published
	failed  // a later attempt can succeed
	invalid // no attempt can succeed
)

// lockSQL takes the lock of a worker. All its settings end with the transaction, as poolers
// require. The statistics of a queue are always out of date, so the planner gets no choice.
// Row security would hide rows without an error.
const lockSQL = `
SELECT pg_try_advisory_xact_lock($1::int, 'skein_outbox'::regclass::oid::int),
  set_config('idle_in_transaction_session_timeout', $2, true), set_config('statement_timeout', $2, true),
  set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
  set_config('enable_sort', 'off', true), set_config('jit', 'off', true), set_config('row_security', 'off', true)`

// freshSQL selects the first rows of the topics after the hash $3 that have no failed row. It
// skips from topic to topic in the index, so a long backlog of one topic costs nothing.
// BETWEEN, unlike =, keeps the planner from searching the primary key for a topic.
const freshSQL = `
WITH RECURSIVE hashes AS (
  (SELECT topic_hash FROM skein_outbox WHERE failed_at IS NULL AND topic_hash >= $3 ORDER BY topic_hash LIMIT 1)
  UNION ALL
  SELECT next.topic_hash FROM hashes, LATERAL (
    SELECT topic_hash FROM skein_outbox WHERE failed_at IS NULL AND topic_hash > hashes.topic_hash ORDER BY topic_hash LIMIT 1
  ) next
), topics AS (
  SELECT topic_hash FROM hashes WHERE topic_hash NOT IN (SELECT topic_hash FROM skein_outbox WHERE retry_at IS NOT NULL) LIMIT $4
), chosen AS (
  SELECT first.*, row_number() OVER (PARTITION BY first.topic_hash ORDER BY id) AS rank FROM topics, LATERAL (
    SELECT * FROM skein_outbox WHERE failed_at IS NULL AND topic_hash BETWEEN topics.topic_hash AND topics.topic_hash
    ORDER BY topic_hash, id LIMIT (SELECT least($5::int, $6::int / greatest(count(*), 1)) FROM topics)
  ) first
)` + boundedSQL

// retriesSQL selects the failed rows whose pause has ended. A topic has at most one.
//
//nolint:unqueryvet // the outermost query names its columns
const retriesSQL = `
WITH chosen AS (
  SELECT *, 1 AS rank FROM skein_outbox WHERE retry_at <= now() ORDER BY retry_at LIMIT $3
)` + boundedSQL

// boundedSQL returns the first of the chosen rows, and further ones up to $1 bytes. It omits the
// payload of a row with more than $2 bytes.
//
//nolint:unqueryvet // the outermost query names its columns
const boundedSQL = `
SELECT id, topic_hash, size, rank, uuid::text, topic, event, coalesce(idempotency_key, ''),
  CASE WHEN size <= $2 THEN payload::text END, CASE WHEN size <= $2 THEN binary_payload END,
  coalesce(exclude_user, ''), coalesce(exclude_connection_id, ''), skip_history, coalesce(latest_key, '')
FROM (SELECT *, sum(size) OVER (ORDER BY rank, topic_hash, id) AS total FROM chosen) summed
WHERE total <= $1 OR total = size ORDER BY rank, topic_hash, id`

// deleteSQL also compares the UUIDs, because a recreated table has the same ids.
const deleteSQL = `DELETE FROM skein_outbox WHERE id = ANY($1::bigint[]) AND uuid = ANY($2::text[]::uuid[])`

// failSQL sets invalid rows aside, and schedules the others. The first retry is immediate. The
// longest pause is far below the 30 s for which routers remember every key.
const failSQL = `
UPDATE skein_outbox SET attempts = attempts + 1, error = f.reason,
  failed_at = CASE WHEN f.invalid THEN clock_timestamp() END,
  retry_at = CASE WHEN NOT f.invalid THEN clock_timestamp() + least(attempts, 10) * interval '200 ms' END
FROM unnest($1::bigint[], $2::text[], $3::boolean[]) AS f(id, reason, invalid)
WHERE skein_outbox.id = f.id AND skein_outbox.id = ANY($1::bigint[])`

const backlogSQL = `
SELECT count(*) FILTER (WHERE failed_at IS NULL), count(failed_at),
  coalesce(extract(epoch FROM clock_timestamp() - min(created_at) FILTER (WHERE failed_at IS NULL)), 0)::float8
FROM skein_outbox`

// lock reports whether tx got the lock with this number. The database ends tx, and so releases
// the lock, if this process sends nothing for the given time.
func lock(ctx context.Context, tx pgx.Tx, number int32, idle time.Duration) (locked bool, err error) {
	err = tx.QueryRow(ctx, lockSQL, number, fmt.Sprintf("%dms", idle.Milliseconds())).Scan(&locked, nil, nil, nil, nil, nil, nil, nil)
	return locked, err
}

// read runs freshSQL or retriesSQL. args are the parameters from $3.
func read(ctx context.Context, tx pgx.Tx, query string, args ...any) ([]*row, error) {
	rows, err := tx.Query(ctx, query, append([]any{maxBytes, maxRowBytes}, args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(from pgx.CollectableRow) (*row, error) {
		r := &row{}
		return r, from.Scan(&r.id, &r.topicHash, &r.size, &r.rank, &r.uuid, &r.topic, &r.event, &r.key,
			&r.payload, &r.binary, &r.excludeUser, &r.excludeConnection, &r.skipHistory, &r.latestKey)
	})
}

// record writes the outcomes of rows to the table. Even without rows, it fails if the user may
// not do that.
func record(ctx context.Context, tx pgx.Tx, rows []*row) error {
	var (
		deleted, kept  []int64
		uuids, reasons []string
		aside          []bool
	)
	for _, r := range rows {
		if r.outcome == published {
			deleted, uuids = append(deleted, r.id), append(uuids, r.uuid)
		} else if r.outcome != untried {
			kept, reasons, aside = append(kept, r.id), append(reasons, r.reason), append(aside, r.outcome == invalid)
		}
	}
	batch := &pgx.Batch{}
	batch.Queue(deleteSQL, deleted, uuids)
	batch.Queue(failSQL, kept, reasons, aside)
	return tx.SendBatch(ctx, batch).Close()
}

// advice returns the remedy for an error that does not end by itself, or else "".
func advice(err error) string {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok:
		return ""
	case e.Code == "42P01":
		return "create the table with the SQL that skein outbox schema prints, in the search_path of this user"
	case e.Code == "42703":
		return "the table skein_outbox has other columns than skein outbox schema prints; recreate it"
	case e.Code == "42501":
		return "run GRANT SELECT, UPDATE, DELETE ON skein_outbox TO this user, who must also be exempt from row security"
	case strings.HasPrefix(e.Code, "28") || e.Code == "3D000":
		return "check the user, the password and the name of the database in the URL"
	}
	return ""
}

// explain adds the remedy to an error of the database.
func explain(err error) error {
	if remedy := advice(err); remedy != "" {
		return fmt.Errorf("database: %w; %s", err, remedy)
	}
	return fmt.Errorf("database: %w", err)
}
