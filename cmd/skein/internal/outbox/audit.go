package outbox

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
)

// auditInterval is the time between two reads of the trigger function.
const auditInterval = 5 * time.Second

// functionSQL returns the trigger function that [changedSQL] would replace. Providers bill for traffic, so it leaves
// out a source whose hash is $1.
const functionSQL = `
SELECT format('%I.changed()', home.nspname), hash, CASE hash WHEN $1::bigint THEN '' ELSE prosrc END,
  EXISTS (SELECT FROM pg_depend
    WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid AND classid = 'pg_trigger'::regclass)
FROM pg_class t, pg_proc p JOIN pg_namespace home ON home.oid = pronamespace, hashtextextended(prosrc, 0) hash
WHERE t.oid = to_regclass('skein_outbox') AND proname = 'changed' AND pronargs = 0 AND ` + ownFunctionSQL + `
  AND (home.oid = relnamespace OR home.nspname = 'skein' AND relnamespace = to_regnamespace('public'))
ORDER BY home.oid = relnamespace DESC LIMIT 1`

// installedFunction is a row of [functionSQL]. It is zero if the outbox has no trigger function.
type installedFunction struct {
	name   string
	hash   int64
	source string
	used   bool // a trigger calls it
}

// audit notices a trigger function that a tool or a person has altered. Such a function may stop publishing while all
// writes still succeed, so nobody else would notice. An audit belongs to one goroutine.
type audit struct {
	db  *database
	log *slog.Logger

	due      time.Time         // when the function is read next
	failing  bool              // the last read has failed, so a further failure is not logged
	function installedFunction // of the last successful read
	altered  string            // the name of that function if it is altered, or else ""
}

// update reads the function if that is due. It has its own transaction, so that a failure stops no row.
func (a *audit) update(ctx context.Context, timeout time.Duration) {
	if time.Now().Before(a.due) {
		return
	}
	a.due = time.Now().Add(auditInterval)

	function, err := a.read(ctx, timeout)
	beginsToFail := err != nil && !a.failing
	if beginsToFail && ctx.Err() == nil {
		a.log.WarnContext(ctx, "cannot check the trigger function", "error", err)
	}
	a.failing = err != nil
	if a.failing || function == a.function {
		return
	}

	a.function = function
	a.altered = ""
	if function.name != "" && isAltered(function.source) {
		a.altered = function.name
		a.log.WarnContext(ctx, "the trigger function differs from every released one", "function", function.name,
			"fix", "run skein outbox migrate, and replace any saved output of skein outbox schema")
	}
}

func (a *audit) read(ctx context.Context, timeout time.Duration) (installedFunction, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var f installedFunction
	err := a.db.inspect(ctx, timeout, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, functionSQL, a.function.hash).Scan(&f.name, &f.hash, &f.source, &f.used)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})

	// The server has left out a source that the audit already has.
	if f.hash == a.function.hash {
		f.source = a.function.source
	}
	return f, err
}
