package outbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/wait"
)

// While a statement waits for an exclusive lock, all inserts wait behind it. So the first attempt of
// a migration is short. But only an attempt that outlasts the transactions of the application can
// succeed while they overlap, so each further one waits twice as long.
const (
	firstLockWait    = 100 * time.Millisecond
	lastLockWait     = 5 * time.Second
	lockAttempts     = 10
	migrationPause   = time.Second
	migrationTimeout = 10 * time.Minute
)

// Migrate creates the table and the trigger function, or brings them up to date while the application and readers
// use them. It can run again after any failure. It describes its progress on out.
func Migrate(ctx context.Context, url string, out io.Writer) error {
	server, err := parseURL(url)
	if err != nil {
		return &conf.Error{Problems: []string{"database: " + err.Error()}}
	}
	if server.skipsCertificateCheck() {
		fmt.Fprintln(out, "warning: the certificate of the database is not checked; "+checkCertificate)
	}

	hasFunction := false
	server.ConnConfig.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		printNotice(out, notice)
		hasFunction = hasFunction || confirmsFunction(notice)
	}
	conn, err := pgx.ConnectConfig(ctx, server.ConnConfig)
	if err != nil {
		return explain(err)
	}
	defer conn.Close(ctx) //nolint:errcheck // it closes the socket in any case
	if err := liftDefaults(ctx, conn); err != nil {
		return explain(err)
	}

	err = migrateWithRetries(ctx, conn, server, out)
	if err == nil {
		err = installFunction(ctx, conn, server)
	}
	switch {
	case sqlState(err) == lockNotAvailable:
		return fmt.Errorf("database: %w; transactions keep using skein_outbox for longer than %s, so run this command again when they have ended", err, lastLockWait)
	case sqlState(err) == insufficientPrivilege:
		return fmt.Errorf("database: %w; run this command as the owner of the table, or for a new table as the owner of the database", err)
	case sqlState(err) == queryCanceled && ctx.Err() == nil:
		return fmt.Errorf("database: %w; use the URL of the server itself, because a pooler keeps statement_timeout",
			err)
	case err != nil:
		return explain(err)
	}

	warnOfPublicRoles(ctx, conn, server, out)
	_, err = fmt.Fprintln(out, "skein_outbox has format 2")
	if !hasFunction {
		return errors.New("the table is ready, but its trigger function is not; follow the warning, and run this again")
	}
	return err
}

// warnOfPublicRoles prints a warning if strangers can use the table. The migration is complete by then, so a failure
// of this check is only a warning too.
func warnOfPublicRoles(ctx context.Context, conn *pgx.Conn, server endpoint, out io.Writer) {
	err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: beginSQL(server.searchPath)}, func(tx pgx.Tx) error {
		roles, err := publicRoles(ctx, tx)
		if len(roles) > 0 {
			fmt.Fprintln(out, "warning: public roles have rights on the outbox; "+revocation(roles))
		}
		return err
	})
	if err != nil {
		fmt.Fprintln(out, "warning: cannot check the rights of public roles:", err)
	}
}

// installFunction runs [changedSQL], which reports its result in a notice or a warning.
func installFunction(ctx context.Context, conn *pgx.Conn, server endpoint) error {
	begin := beginSQL(server.searchPath) + "SET LOCAL client_min_messages = notice"
	return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, changedSQL, pgx.QueryExecModeSimpleProtocol)
		return err
	})
}

// printNotice prints all warnings, and the notices that RAISE sends. The server's own only list skipped steps.
func printNotice(out io.Writer, notice *pgconn.Notice) {
	if notice.SeverityUnlocalized == "WARNING" {
		fmt.Fprintln(out, "warning:", notice.Message)
	} else if notice.Routine == "exec_stmt_raise" {
		fmt.Fprintln(out, notice.Message)
	}
}

// migrateWithRetries repeats a migration while other transactions are in its way.
func migrateWithRetries(ctx context.Context, conn *pgx.Conn, server endpoint, out io.Writer) error {
	deadline := time.Now().Add(migrationTimeout)
	timeouts := 0
	lockWait := func() time.Duration { return min(firstLockWait<<timeouts, lastLockWait) }

	for {
		err := migrate(ctx, conn, server, lockWait(), out)
		if sqlState(err) == lockNotAvailable {
			timeouts++
		}
		if !contended(err) || timeouts == lockAttempts || time.Now().After(deadline) {
			return err
		}

		fmt.Fprintf(out, "waiting for transactions that use skein_outbox, such as a backup; after them, inserts pause for up to %s\n", lockWait())
		if err := awaitHolders(ctx, conn, server, deadline); err != nil {
			return err
		}
	}
}

// holdersSQL returns the transactions that have a lock of the table. Unless $1 is NULL, it returns only those in $1.
const holdersSQL = `
SELECT ARRAY(SELECT virtualtransaction FROM pg_locks
  WHERE relation = to_regclass('skein_outbox') AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND granted AND ($1::text[] IS NULL OR virtualtransaction = ANY($1::text[])))`

// awaitHolders pauses, and then waits until deadline for the transactions that use the table now. It requests no
// lock, so a long backup holds up the application's inserts for only one attempt.
func awaitHolders(ctx context.Context, conn *pgx.Conn, server endpoint, deadline time.Time) error {
	var holders []string
	pause := migrationPause
	for wait.Sleep(ctx, pause) {
		pause = firstLockWait

		options := pgx.TxOptions{BeginQuery: beginSQL(server.searchPath)}
		err := pgx.BeginTxFunc(ctx, conn, options, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, holdersSQL, holders).Scan(&holders)
		})
		if sqlState(err) == insufficientPrivilege { // this server hides its locks, so the pause must do
			return nil
		}
		if err != nil || len(holders) == 0 || time.Now().After(deadline) {
			return err
		}
	}
	return ctx.Err()
}

// liftDefaults overrides the settings of a role that would end the build of the index, which runs outside
// a transaction. Behind a pooler, they must stay, because other clients would inherit the change.
func liftDefaults(ctx context.Context, conn *pgx.Conn) error {
	pooled, err := behindPooler(ctx, conn)
	if err != nil || pooled {
		return err
	}

	_, err = conn.Exec(ctx, "SET statement_timeout = 0; SET lock_timeout = 0; SET default_transaction_read_only = off",
		pgx.QueryExecModeSimpleProtocol)
	return err
}

// contended reports whether a transaction or another migration has caused err. Each replica of an application may
// migrate at its start, so another one may just have created the same object.
func contended(err error) bool {
	switch sqlState(err) {
	case lockNotAvailable, deadlockDetected, uniqueViolation, duplicateSchema, duplicateTable, duplicateObject:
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
func migrate(ctx context.Context, conn *pgx.Conn, server endpoint, lockWait time.Duration, out io.Writer) error {
	var schema string
	var hasTriggers, indexed, partitioned bool
	begin := beginSQL(server.searchPath) +
		fmt.Sprint("SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = ", lockWait.Milliseconds())
	err := pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, progressSQL).Scan(&schema, &hasTriggers, &indexed, &partitioned)
		upToDate := hasTriggers && indexed
		switch {
		case err != nil:
		case schema == "":
			fmt.Fprintln(out, "creating skein_outbox")
			err = create(ctx, tx, server.schema)
		case partitioned && !upToDate: // PostgreSQL cannot build its index concurrently.
			_, err = tx.Exec(ctx, "SET LOCAL search_path = "+schema+"; LOCK skein_outbox;"+outboxSQL,
				pgx.QueryExecModeSimpleProtocol)
		case !hasTriggers:
			_, err = tx.Exec(ctx, "SET LOCAL search_path = "+schema+";"+additionsSQL, pgx.QueryExecModeSimpleProtocol)
		}
		return err
	})

	// A new or partitioned table has got its index above. Other tables get it concurrently, outside a transaction.
	needsIndex := schema != "" && !indexed && !partitioned
	if err != nil || !needsIndex {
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

// create creates the table, and the schema that the URL names. CREATE SCHEMA IF NOT EXISTS would need
// a right on the database even if the schema exists.
func create(ctx context.Context, tx pgx.Tx, schema string) error {
	var missing bool
	err := tx.QueryRow(ctx, "SELECT current_schema() IS NULL").Scan(&missing)
	if err != nil {
		return err
	}

	sql := outboxSQL
	if missing && schema != "" {
		sql = "CREATE SCHEMA IF NOT EXISTS " + schema + ";" + sql
	}
	_, err = tx.Exec(ctx, sql, pgx.QueryExecModeSimpleProtocol)
	return err
}
