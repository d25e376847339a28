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
	if err := liftDefaults(ctx, conn); err != nil {
		return explain(err)
	}
	for end, first := time.Now().Add(migrationPatience), true; ; first = false {
		err = migrate(ctx, conn, to.searchPath, out)
		if !contended(err) || time.Now().After(end) {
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
	case sqlState(err) == queryCanceled && ctx.Err() == nil:
		return fmt.Errorf("database: %w; use the URL of the server itself, because a pooler keeps statement_timeout", err)
	case err != nil:
		return explain(err)
	}
	_, err = fmt.Fprintln(out, "skein_outbox has format 2")
	return err
}

// liftDefaults overrides the settings of a role that would end the build of the index, which runs outside
// a transaction. Behind a pooler, they must stay, because other clients would inherit the change.
func liftDefaults(ctx context.Context, conn *pgx.Conn) error {
	pooled, err := behindPooler(ctx, conn)
	if err != nil || pooled {
		return err
	}
	_, err = conn.Exec(ctx, "SET statement_timeout = 0; SET lock_timeout = 0; SET default_transaction_read_only = off", pgx.QueryExecModeSimpleProtocol)
	return err
}

// contended reports whether a transaction or another migration has caused err. Each replica of an
// application may migrate at its start.
func contended(err error) bool {
	switch sqlState(err) {
	case lockNotAvailable, "40P01", "23505", "42P07", "42710": // a deadlock, and objects that have just been created
		return true
	}
	return false
}

// progressSQL returns the schema of the table, or "" without a table, whether the table has the
// current triggers and no other, whether it has a valid index of commits, and whether it has partitions.
const progressSQL = `
SELECT coalesce((SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = t), ''),
  ARRAY(SELECT tgname::text FROM pg_trigger WHERE tgrelid = t AND tgname IN ('skein_outbox_correct', 'skein_outbox_insert', 'skein_outbox_notify') ORDER BY 1)
    = '{skein_outbox_correct,skein_outbox_insert}',
  EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = t AND relname = 'skein_outbox_commits' AND indisvalid),
  EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = t)
FROM to_regclass('skein_outbox') t`

// migrate makes one attempt, and skips the steps that are complete.
func migrate(ctx context.Context, conn *pgx.Conn, searchPath string, out io.Writer) error {
	var schema string
	var altered, indexed, partitioned bool
	begin := beginSQL(searchPath) + "SET LOCAL lock_timeout = '" + migrationLockTimeout + "'"
	err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, progressSQL).Scan(&schema, &altered, &indexed, &partitioned)
		switch {
		case err != nil:
		case schema == "":
			fmt.Fprintln(out, "creating skein_outbox")
			_, err = tx.Exec(ctx, Schema, pgx.QueryExecModeSimpleProtocol)
		case partitioned && (!altered || !indexed): // PostgreSQL cannot build its index concurrently.
			_, err = tx.Exec(ctx, "SET LOCAL search_path = "+schema+";"+Schema, pgx.QueryExecModeSimpleProtocol)
		case !altered:
			_, err = tx.Exec(ctx, "SET LOCAL search_path = "+schema+";"+additionsSQL, pgx.QueryExecModeSimpleProtocol)
		}
		return err
	})
	if err != nil || schema == "" || indexed || partitioned {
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
