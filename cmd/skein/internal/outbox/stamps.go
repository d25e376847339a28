package outbox

import (
	"context"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/jackc/pgx/v5"
)

// stampKind is the meaning of a stamp. Readers of all releases share these texts.
type stampKind string

const (
	production  stampKind = "production"  // the fleet reads the table
	development stampKind = "development" // the same for skein dev
	stopped     stampKind = "stopped"     // the fleet has ended, so its earlier stamps do not count
)

// withdrawalFormat is the payload of a notification with the fleet and the second of a stamp of the kind stopped.
const withdrawalFormat = "stopped %d %d"

// stampLifetime is the age above which a stamp does not count.
const stampLifetime = 3 * time.Second

// stamp says that a fleet was reading the table in a certain second, or stopped then. From the stamps of all readers,
// [precedence] decides which fleet gets the table.
type stamp struct {
	kind   stampKind
	fleet  uint32
	second uint32 // Unix time of the database
}

// live reports whether s counts in the second now. A clock can also jump back.
func (s stamp) live(now uint32) bool {
	distance := max(now, s.second) - min(now, s.second)
	return time.Duration(distance)*time.Second <= stampLifetime
}

// board has the stamps of a table, as one transaction has read them. It is valid until that transaction ends.
//
// A reader has no right to insert rows, so a stamp is stored in the keys of two shared advisory locks, which block
// nobody and which every role sees in pg_locks. A lock's key is a pair of numbers:
//
//	(key of the kind, fleet)
//	(key of the kind XOR fleet, second)
//
// The first lock names a fleet, and so leads to the second one. Both belong to a database session. A pooler keeps
// that session beyond the life of the reader, which is why stamps expire.
type board struct {
	tx     pgx.Tx
	table  uint32 // its OID
	now    uint32 // Unix time of the database
	stamps []stamp
	own    []stamp // of the session of tx; only it can remove them
}

const (
	boardSQL = `SELECT 'skein_outbox'::regclass::oid, floor(extract(epoch FROM clock_timestamp()))::bigint`
	locksSQL = `
SELECT classid, objid, coalesce(bool_or(pid = pg_backend_pid()), false) FROM pg_locks
WHERE locktype = 'advisory' AND mode = 'ShareLock' AND objsubid = 2
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
GROUP BY 1, 2`
	// stampSQL calls a function for both locks of a stamp: (kind, fleet) and (kind XOR fleet, second).
	stampSQL = `SELECT %[1]s($1::oid::int, $2::oid::int), %[1]s($1::oid::int # $2::oid::int, $3::oid::int)`
)

// readBoard returns the stamps of all sessions.
func readBoard(ctx context.Context, tx pgx.Tx) (*board, error) {
	type lock struct {
		value uint32
		own   bool
	}
	b := &board{tx: tx}
	locks := map[uint32][]lock{} // by the first number of their key; value is the second one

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

	for _, kind := range []stampKind{production, development, stopped} {
		for _, fleet := range locks[b.key(kind)] {
			for _, second := range locks[b.key(kind)^fleet.value] {
				s := stamp{kind, fleet.value, second.value}
				b.stamps = append(b.stamps, s)
				if second.own {
					b.own = append(b.own, s)
				}
			}
		}
	}
	return b, nil
}

// key is a hash, so that the locks of other tables and of the application are unlikely to pass for stamps.
func (b *board) key(kind stampKind) uint32 {
	return crc32.ChecksumIEEE(fmt.Appendf(nil, "skein_outbox %d %s", b.table, kind))
}

// put adds a stamp, and then removes those of the session that it replaces or that have expired.
// PostgreSQL counts how often a session holds a lock, so stamps can share one.
func (b *board) put(ctx context.Context, kind stampKind, fleet uint32) error {
	batch := &pgx.Batch{}
	batch.Queue(fmt.Sprintf(stampSQL, "pg_try_advisory_lock_shared"), b.key(kind), fleet, b.now)

	for _, s := range b.own {
		replaced := s.kind == kind && s.fleet == fleet
		if replaced || !s.live(b.now) {
			batch.Queue(fmt.Sprintf(stampSQL, "pg_advisory_unlock_shared"), b.key(s.kind), s.fleet, s.second)
		}
	}

	if kind == stopped { // Without a pooler, the stamp ends before another reader sees it.
		batch.Queue("SELECT pg_notify('skein_outbox', $1)", fmt.Sprintf(withdrawalFormat, fleet, b.now))
	}

	return b.tx.SendBatch(ctx, batch).Close()
}
