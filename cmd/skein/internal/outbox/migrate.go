package outbox

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/conf"
)

// While a statement waits for an exclusive lock, all inserts wait behind it. So each attempt of a
// migration is short, and a longer pause follows it.
const (
	migrationLockTimeout = "100ms"
	migrationPause       = time.Second
	migrationPatience    = 10 * time.Minute
)

// Migrate creates the table, or brings it to the current format while the application and readers
// use it. It can run again after any failure. It describes its progress on out.
func Migrate(ctx context.Context, url string, out io.Writer) error {
	to, err := parseURL(url)
	if err != nil {
		return &conf.Error{Problems: []string{"database: " + err.Error()}}
	}
	conn, err := pgx.ConnectConfig(ctx, to.ConnConfig)
	if err != nil {
		return explain(err)
	}
	defer conn.Close(ctx) //nolint:errcheck // it closes the socket in any case
	for end, first := time.Now().Add(migrationPatience), true; ; first = false {
		err = migrate(ctx, conn, to.searchPath, out)
		if sqlState(err) != lockNotAvailable || time.Now().After(end) {
			break
		}
		if first {
			fmt.Fprintln(out, "waiting for transactions that use skein_outbox, such as a backup; the application continues meanwhile")
		}
		if !wait.Sleep(ctx, migrationPause) {
			return ctx.Err()
		}
	}
	switch {
	case sqlState(err) == insufficientPrivilege:
		return fmt.Errorf("database: %w; run this command as the owner of the table", err)
	case err != nil:
		return explain(err)
	}
	_, err = fmt.Fprintln(out, "skein_outbox has format 2")
	return err
}

// progressSQL returns the schema of the table, or "" without a table, whether the table has the
// current triggers and no other, and whether it has a valid index of commits.
const progressSQL = `
SELECT coalesce((SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = t), ''),
  ARRAY(SELECT tgname::text FROM pg_trigger WHERE tgrelid = t AND tgname IN ('skein_outbox_correct', 'skein_outbox_insert', 'skein_outbox_notify') ORDER BY 1)
    = '{skein_outbox_correct,skein_outbox_insert}',
  EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = t AND relname = 'skein_outbox_commits' AND indisvalid)
FROM to_regclass('skein_outbox') t`

// migrate makes one attempt, and skips the steps that are complete.
func migrate(ctx context.Context, conn *pgx.Conn, searchPath string, out io.Writer) error {
	var schema string
	var altered, indexed bool
	begin := beginSQL(searchPath) + "SET LOCAL lock_timeout = '" + migrationLockTimeout + "'"
	err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, progressSQL).Scan(&schema, &altered, &indexed)
		switch {
		case err != nil:
		case schema == "":
			fmt.Fprintln(out, "creating skein_outbox")
			_, err = tx.Exec(ctx, Schema, pgx.QueryExecModeSimpleProtocol)
		case !altered:
			_, err = tx.Exec(ctx, "SET LOCAL search_path = "+schema+";"+additionsSQL, pgx.QueryExecModeSimpleProtocol)
		}
		return err
	})
	if err != nil || schema == "" || indexed {
		return err
	}
	fmt.Fprintln(out, "building an index, which waits for older transactions; the application continues meanwhile")
	// An interrupted build leaves an invalid index behind.
	_, err = conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+schema+".skein_outbox_commits")
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, "CREATE INDEX CONCURRENTLY skein_outbox_commits ON "+schema+".skein_outbox (xact_id)")
	return err
}
