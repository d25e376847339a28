package handler

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Temporary marks an error after which the client should send its message again. The client's later messages wait
// meanwhile, so mark only errors that do not depend on the message. Temporary returns nil if err is nil.
//
// These errors are temporary without a mark, even if they are wrapped:
//
//   - network errors, timeouts and ended contexts;
//   - the gRPC statuses UNAVAILABLE, DEADLINE_EXCEEDED, ABORTED and RESOURCE_EXHAUSTED, except for a size limit;
//   - a failure of pgx to connect, and [driver.ErrBadConn];
//   - a shutdown, a start, a failover, a lack of resources, a timeout, a deadlock or a serialization failure of
//     PostgreSQL, with pgx, lib/pq, Bun's pgdriver, go-pg, or any error that has the method SQLState;
//   - the errors of go-sql-driver/mysql for the same situations, and for a server that is read-only;
//   - a database that is busy, full, read-only or inaccessible, with the SQLite drivers of mattn, modernc and ncruces;
//   - the errors of go-redis for a full pool, a conflict in a transaction, a failover, and a server that is loading,
//     busy, full or read-only.
//
// [io.EOF] and [io.ErrUnexpectedEOF] can mean that a database has crashed, or that the message has truncated data.
// Each process therefore lets one message retry for two minutes after these errors, and then fails it. The same
// applies to MySQL's "invalid connection", to a statement that an option of MySQL forbids, to a locked table of SQLite,
// to EXECABORT of Redis, and to a protocol violation that PostgreSQL reports without closing the connection. It also
// applies to PostgreSQL's time limits for transactions, and to [sql.ErrTxDone] and its like, which can mean that a
// deadline has ended a transaction, or that the handler commits twice.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return temporaryError{err}
}

type temporaryError struct{ error }

// Unwrap is for [errors.Is].
func (e temporaryError) Unwrap() error { return e.error }

// anyCause reports whether test is true for err, or for an error that it wraps. [errors.As] would stop at the first
// error of a type.
func anyCause(err error, test func(error) bool) bool {
	if err == nil {
		return false
	}
	if test(err) {
		return true
	}

	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(joined.Unwrap(), func(cause error) bool { return anyCause(cause, test) })
	}
	return anyCause(errors.Unwrap(err), test)
}

// isTemporary cannot test for [net.Error], because a missing file and a malformed URL implement it too.
func isTemporary(err error) bool {
	switch cause := err.(type) { //nolint:errorlint // anyCause unwraps
	case temporaryError, *net.DNSError:
		return true
	case *net.OpError:
		_, malformed := errors.AsType[*net.AddrError](cause)
		return !malformed
	case *url.Error:
		return cause.Timeout() || isAny(cause, io.EOF, io.ErrUnexpectedEOF)
	case hasSQLState, hasFields:
		return isTemporaryState(postgresState(err)) && !isProtocolViolation(err)
	case interface{ GRPCStatus() *status.Status }:
		code := cause.GRPCStatus().Code()
		return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Aborted
	case interface{ Timeout() bool }:
		if cause.Timeout() {
			return true
		}
	}

	// Behind a proxy or during a failover, this error wraps only an EOF or a text. It has no method of its own, and
	// importing its type would make every backend depend on pgx.
	cannotConnect := fmt.Sprintf("%T", err) == "*pgconn.ConnectError"
	broken := isAny(err, driver.ErrBadConn, net.ErrClosed, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE)
	storeIsOut := isTemporaryInPostgres(err) || isTemporaryInMySQL(err) || isTemporaryInSQLite(err) ||
		isTemporaryInRedis(err)
	return cannotConnect || broken || storeIsOut || isAny(err, context.Canceled, context.DeadlineExceeded)
}

func isTemporaryState(state string) bool {
	prefixes := []string{
		"08",    // the connection has failed; PgBouncer reports all its errors in this class
		"25006", // the server is read-only, as after a failover
		"40001", // serialization failure
		"40003", // the result of the statement is unknown
		"40P01", // deadlock
		"53",    // the server lacks connections, memory or disk space
		"55P03", // lock timeout
		"57",    // statement timeout, shutdown, crash or start
	}
	return hasAnyPrefix(state, prefixes...)
}

// isAmbiguous recognizes errors that a broken connection causes, but that can also recur with every attempt.
func isAmbiguous(err error) bool {
	_, unusableConnection := err.(interface{ SafeToRetry() bool }) // "conn closed" of pgx, but also its "conn busy"
	inStore := isProtocolViolation(err) || isAmbiguousInMySQL(err) || isAmbiguousInSQLite(err) || isAmbiguousInRedis(err)
	return unusableConnection || inStore || isTransactionTimeout(err) || isAny(err, io.EOF, io.ErrUnexpectedEOF)
}

// isTransactionTimeout recognizes a transaction that was idle, or open, for longer than PostgreSQL allows. The cause is
// a stall, or a handler that always needs so long.
func isTransactionTimeout(err error) bool {
	return slices.Contains([]string{"25P03", "25P04"}, postgresState(err))
}

// isProtocolViolation recognizes the error for a NUL in the text of a query, or for a missing parameter. PgBouncer
// reports an outage with the same state, but usually as FATAL. The text of lib/pq does not show the severity.
func isProtocolViolation(err error) bool {
	return postgresState(err) == "08P01" && !strings.HasPrefix(err.Error(), "FATAL")
}

// wasCutShort reports whether a handler has failed only because its transaction or connection had ended. After a
// deadline or a lost connection, database/sql ends them itself, and later reports nothing else. A second commit has the
// same error. So does the rollback after a commit that the database has rejected, but that rejection is the cause then.
func wasCutShort(err error) bool {
	hasEnded := func(err error) bool {
		texts := []string{
			"sql: statement is closed", "sql: Rows are closed",
			"tx is closed", // pgx
			"pg: transaction has already been committed or rolled back",
		}
		return isAny(err, sql.ErrTxDone, sql.ErrConnDone) || slices.Contains(texts, err.Error())
	}
	isFromDatabase := func(err error) bool {
		return postgresState(err) != "" || mysqlNumber(err) != 0 || sqliteCode(err) != 0
	}
	return anyCause(err, hasEnded) && !anyCause(err, isFromDatabase)
}

// isOverload excludes gRPC's size limits, which have the same code.
func isOverload(err error) bool {
	return status.Code(err) == codes.ResourceExhausted && !strings.Contains(err.Error(), "larger than max")
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
