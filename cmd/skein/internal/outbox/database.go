package outbox

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// database opens transactions on the primary server. All methods may be called concurrently.
type database struct {
	pool    *pgxpool.Pool
	current atomic.Pointer[endpoint] // the settings of the latest connection attempt; never nil
}

// openDatabase does not connect yet. Each connection reads the files of the URL again, so it has
// the current password and certificates.
func openDatabase(ctx context.Context, url string) (*database, error) {
	first, err := parseURL(url)
	if err != nil {
		return nil, err
	}

	d := &database{}
	d.current.Store(&first)
	first.MaxConns = 8 // for two workers, the claim, the sweep and the metrics, while their dead connections close
	first.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
		next, err := parseURL(url)
		if err != nil {
			return err
		}
		*config = *next.ConnConfig
		d.current.Store(&next)
		return nil
	}

	d.pool, err = pgxpool.NewWithConfig(ctx, first.Config)
	return d, err
}

// requirePrimary makes a connection skip standbys. A role can be read-only by default, so only a
// URL that asks for it also skips servers for that reason.
func requirePrimary(writable bool) pgconn.ValidateConnectFunc {
	if writable {
		return pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	return pgconn.ValidateConnectTargetSessionAttrsPrimary
}

// behindPooler reports whether conn shares its session with other clients. A pooler invents the process
// id of a connection.
func behindPooler(ctx context.Context, conn *pgx.Conn) (bool, error) {
	var pid uint32
	err := conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&pid)
	return pid != conn.PgConn().PID(), err
}

// beginSQL starts a transaction in which each statement has a new snapshot, to see what the last
// holder of a lock did.
func beginSQL(searchPath string) string {
	const begin = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE;"
	if searchPath == "" {
		return begin
	}
	// The quoting of a literal depends on settings of the server, and that of hexadecimal digits does not.
	return begin + "SELECT set_config('search_path', convert_from(decode('" +
		hex.EncodeToString([]byte(searchPath)) + "', 'hex'), 'UTF8'), true);"
}

// settingsSQL overrides what a role or a server may have set. All settings end with the
// transaction, as poolers require. The statistics of a queue are always out of date, so the planner
// gets no choice. Row security would hide rows without an error. The lock keeps the columns as they are.
const settingsSQL = `
SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off;
SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL plan_cache_mode = force_custom_plan; SET LOCAL row_security = off;
SET LOCAL bytea_output = hex; SET LOCAL lock_timeout = '1s';
SET LOCAL statement_timeout = %[1]d; SET LOCAL idle_in_transaction_session_timeout = %[1]d;
LOCK skein_outbox IN ACCESS SHARE MODE`

// begin starts a transaction. The server ends it, and so releases its locks, if a statement or a
// pause lasts longer than lease.
func (d *database) begin(ctx context.Context, lease time.Duration) (pgx.Tx, error) {
	query := beginSQL(d.current.Load().searchPath) + fmt.Sprintf(settingsSQL, lease.Milliseconds())
	return d.pool.BeginTx(ctx, pgx.TxOptions{BeginQuery: query})
}

// inspect runs f in a transaction that takes no lock at its start, and leaves plans to the server.
// lease is as for [database.begin].
func (d *database) inspect(ctx context.Context, lease time.Duration, f func(pgx.Tx) error) error {
	const settings = "SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL jit = off; SET LOCAL statement_timeout = %[1]d; SET LOCAL idle_in_transaction_session_timeout = %[1]d"
	query := beginSQL(d.current.Load().searchPath) + fmt.Sprintf(settings, lease.Milliseconds())
	return pgx.BeginTxFunc(ctx, d.pool, pgx.TxOptions{BeginQuery: query}, f)
}

// closeTime is enough to close a connection in order, because the server sends no response to that.
const closeTime = 100 * time.Millisecond

// close closes all connections before the process ends. It leaves those of a silent server behind,
// because pgx waits 15 s for them, and clients may be waiting for the next process.
func (d *database) close() {
	closed := make(chan struct{})
	go func() {
		d.pool.Close()
		close(closed)
	}()

	select {
	case <-closed:
	case <-time.After(closeTime):
	}
}

// rollBack ends a transaction that may be complete already.
func rollBack(ctx context.Context, tx pgx.Tx) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	_ = tx.Rollback(ctx) // a failure closes the connection, which has the same effect
}

// The SQLSTATE codes of PostgreSQL's errors. A class is the first two characters of a code.
const (
	poolerError           = "08P01" // PgBouncer has this code for everything
	uniqueViolation       = "23505"
	unknownDatabase       = "3D000"
	deadlockDetected      = "40P01"
	insufficientPrivilege = "42501"
	undefinedColumn       = "42703"
	duplicateObject       = "42710"
	undefinedTable        = "42P01"
	duplicateSchema       = "42P06"
	duplicateTable        = "42P07"
	unchangeableParameter = "55P02"
	lockNotAvailable      = "55P03"
	queryCanceled         = "57014"
	dataCorrupted         = "XX001"

	dataExceptionClass  = "22"
	authorizationClass  = "28"
	syntaxOrAccessClass = "42"
)

func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

func mentions(err error, texts ...string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// wrongLogin reports whether the server or a pooler has rejected the user or the password. A rotation
// can also retire a user with NOLOGIN, or by revoking CONNECT.
func wrongLogin(err error) bool {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := sqlState(err); code {
	case insufficientPrivilege:
		return connecting
	case poolerError:
		return mentions(err, "authentication failed", "no such user", "not permitted to log in")
	default:
		return strings.HasPrefix(code, authorizationClass)
	}
}

// advice returns the remedy for an error that does not end by itself, or else "".
func advice(err error) string {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := sqlState(err); {
	case code == undefinedTable:
		return "if the table is outside the search_path, add its schema to the URL, as in ?schema=skein, and grant USAGE on it; " +
			"otherwise create it with skein outbox migrate or the SQL of skein outbox schema"
	case code == undefinedColumn:
		return "the table skein_outbox has other columns than skein outbox schema prints; recreate it"
	case code == insufficientPrivilege && !connecting:
		return "run GRANT SELECT, UPDATE, DELETE ON skein_outbox TO this user, who must also be exempt from row security"
	case !connecting:
		return ""
	case wrongLogin(err) || wrongTarget(err):
		return "check the user, the password, the name of the database and sslmode in the URL"
	case wrongParameter(err):
		return "correct this parameter of the URL, or remove it"
	}
	return tlsAdvice(err)
}

// wrongTarget reports whether the database does not exist, or a pooler does not let this connection through to it.
func wrongTarget(err error) bool {
	code := sqlState(err)
	poolerRejects := code == poolerError &&
		mentions(err, "no such database", "login rejected", "not allowed", "SSL required")
	return code == unknownDatabase || poolerRejects || mentions(err, "Tenant or user not found") // Supavisor
}

// wrongParameter reports whether the error of a connection attempt concerns a setting in the URL.
func wrongParameter(err error) bool {
	code := sqlState(err)
	wrongNameOrValue := strings.HasPrefix(code, syntaxOrAccessClass) || strings.HasPrefix(code, dataExceptionClass)
	return wrongNameOrValue || code == unchangeableParameter || mentions(err, "unsupported startup parameter")
}

// tlsAdvice is like [advice]. A connection tries each address, and possibly each with and without
// TLS, so TLS is the cause only if all attempts failed for that reason.
func tlsAdvice(err error) (remedy string) {
	switch e := err.(type) { //nolint:errorlint // it walks the tree of errors
	case nil:
		return ""
	case *tls.CertificateVerificationError: // Its own text decides, so it is not unwrapped.
	case interface{ Unwrap() []error }:
		for _, attempt := range e.Unwrap() {
			remedy = tlsAdvice(attempt)
			if remedy == "" {
				break
			}
		}
		return remedy
	case interface{ Unwrap() error }:
		if e.Unwrap() != nil {
			return tlsAdvice(e.Unwrap())
		}
	}

	switch {
	case mentions(err, "server refused TLS"):
		return "the server has no TLS; enable it there, or set sslmode=disable in the URL"
	case mentions(err, "x509:"):
		return "set sslrootcert in the URL to the file of the authority that signed the certificate of the server; " +
			"use a host name of that certificate, or sslmode=verify-ca, which checks no name"
	case mentions(err, "channel binding", "require_auth"):
		return "the server cannot log in as channel_binding or require_auth of the URL demands"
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
