package outbox

import (
	"context"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/jackc/pgx/v5"
)

// markKind is the meaning of a mark. Readers of all releases share these texts.
type markKind string

const (
	production  markKind = "production"  // the fleet reads the table
	development markKind = "development" // the same for skein dev
	stopped     markKind = "stopped"     // the fleet has ended, so its earlier marks do not count
)

// withdrawal is the payload of a notification with the fleet and the second of a mark of the kind stopped.
const withdrawal = "stopped %d %d"

// markLifetime is the age above which a mark does not count.
const markLifetime = 3 * time.Second

// mark is a statement of a fleet about a table.
type mark struct {
	kind   markKind
	fleet  uint32
	second uint32 // Unix time of the database
}

// live reports whether m counts in the second now. A clock can also jump back.
func (m mark) live(now uint32) bool {
	return time.Duration(max(now, m.second)-min(now, m.second))*time.Second <= markLifetime
}

// board has the marks of a table. A reader may insert nothing, so a mark consists of the keys of two
// shared advisory locks, which block nobody and which every role sees in pg_locks. They belong to a
// session. A pooler keeps that beyond the life of the reader, which is why marks expire.
type board struct {
	tx    pgx.Tx
	table uint32 // its OID
	now   uint32
	marks []mark
	own   []mark // of the session of tx; only it can remove them
}

const (
	boardSQL = `SELECT 'skein_outbox'::regclass::oid, floor(extract(epoch FROM clock_timestamp()))::bigint`
	locksSQL = `
SELECT classid, objid, coalesce(bool_or(pid = pg_backend_pid()), false) FROM pg_locks
WHERE locktype = 'advisory' AND mode = 'ShareLock' AND objsubid = 2 AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
GROUP BY 1, 2`
	// markSQL calls a function for both locks of a mark: (kind, fleet) and (kind XOR fleet, second).
	markSQL = `SELECT %[1]s($1::oid::int, $2::oid::int), %[1]s($1::oid::int # $2::oid::int, $3::oid::int)`
)

// readBoard returns the marks of all sessions.
func readBoard(ctx context.Context, tx pgx.Tx) (*board, error) {
	type lock struct {
		value uint32
		own   bool
	}
	b, locks := &board{tx: tx}, map[uint32][]lock{}
	batch := &pgx.Batch{}
	batch.Queue(boardSQL).QueryRow(func(row pgx.Row) error { return row.Scan(&b.table, &b.now) })
	batch.Queue(locksSQL).Query(func(rows pgx.Rows) error {
		var key uint32
		var l lock
		_, err := pgx.ForEachRow(rows, []any{&key, &l.value, &l.own}, func() error {
			locks[key] = append(locks[key], l)
			return nil
		})
		return err
	})
	if err := tx.SendBatch(ctx, batch).Close(); err != nil {
		return nil, err
	}
	for _, kind := range []markKind{production, development, stopped} {
		for _, fleet := range locks[b.key(kind)] {
			for _, second := range locks[b.key(kind)^fleet.value] {
				m := mark{kind, fleet.value, second.value}
				b.marks = append(b.marks, m)
				if second.own {
					b.own = append(b.own, m)
				}
			}
		}
	}
	return b, nil
}

func (b *board) key(kind markKind) uint32 {
	return crc32.ChecksumIEEE(fmt.Appendf(nil, "skein_outbox %d %s", b.table, kind))
}

// put adds a mark, and then removes those of the session that it replaces or that have expired.
// PostgreSQL counts how often a session holds a lock, so marks can share one.
func (b *board) put(ctx context.Context, kind markKind, fleet uint32) error {
	batch := &pgx.Batch{}
	batch.Queue(fmt.Sprintf(markSQL, "pg_try_advisory_lock_shared"), b.key(kind), fleet, b.now)
	for _, m := range b.own {
		if m.kind == kind && m.fleet == fleet || !m.live(b.now) {
			batch.Queue(fmt.Sprintf(markSQL, "pg_advisory_unlock_shared"), b.key(m.kind), m.fleet, m.second)
		}
	}
	if kind == stopped { // Without a pooler, the mark ends before another reader sees it.
		batch.Queue("SELECT pg_notify('skein_outbox', $1)", fmt.Sprintf(withdrawal, fleet, b.now))
	}
	return b.tx.SendBatch(ctx, batch).Close()
}
