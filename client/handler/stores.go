package handler

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// This file recognizes the errors of drivers by the names of their types and by their texts, because importing a
// driver would make every backend depend on it. The module .ci/pinned/stores tests it with the real drivers.

type (
	hasSQLState interface{ SQLState() string }  // pgx and lib/pq
	hasFields   interface{ Field(byte) string } // Bun's pgdriver and go-pg
)

// postgresState returns the SQL state of an error from the server, or "".
func postgresState(err error) string {
	const stateField = 'C' // of an ErrorResponse

	switch cause := err.(type) { //nolint:errorlint // anyCause unwraps
	case hasSQLState:
		return cause.SQLState()
	case hasFields:
		return cause.Field(stateField)
	}
	return ""
}

// isTemporaryInPostgres recognizes the outages that a driver reports without a state.
func isTemporaryInPostgres(err error) bool {
	texts := []string{
		"pg: connection pool timeout",                           // go-pg
		"session is read-only", "server is in hot standby mode", // lib/pq finds no primary
	}
	return slices.Contains(texts, err.Error())
}

// mysqlNumber returns the number of an error from the server, or 0. Its SQL state would not do, because an oversized
// value has that of a broken connection.
func mysqlNumber(err error) int {
	if fmt.Sprintf("%T", err) != "*mysql.MySQLError" {
		return 0
	}
	return integerOf(reflect.ValueOf(err).Elem().FieldByName("Number"))
}

// mysqlOptionForbids names an option of the server in its text. Some last only as long as a failover, but others, such
// as secure-file-priv, forbid a statement for good.
const mysqlOptionForbids = 1290

func isTemporaryInMySQL(err error) bool {
	numbers := []int{
		1040, 1135, 1203, 1226, 1637, // too many connections, threads or transactions
		1021, 1037, 1041, 1114, // the server lacks memory or disk space
		1053, 1317, 1927, 4031, // shutdown, or the server has ended the query or the connection
		1792, 1836, // the server is read-only, as after a failover
		1020, 1213, 1614, 3101, // deadlock or serialization failure
		1205, 1969, 3024, 3572, // lock timeout or statement timeout
		1047, 2002, 2003, 9001, // a node of Galera is not ready, or a proxy cannot reach the server
	}

	number := mysqlNumber(err)
	if number == mysqlOptionForbids {
		return strings.Contains(err.Error(), "read-only") || strings.Contains(err.Error(), "read_only")
	}
	return slices.Contains(numbers, number)
}

// isAmbiguousInMySQL recognizes a lost connection, whose cause the driver or a proxy has hidden. A server also closes
// the connection after an oversized packet. Hosted servers lock writes with options of their own.
func isAmbiguousInMySQL(err error) bool {
	const serverHasGone, connectionLost = 2006, 2013
	numbers := []int{serverHasGone, connectionLost, mysqlOptionForbids}
	return slices.Contains(numbers, mysqlNumber(err)) || err.Error() == "invalid connection"
}

// The primary result codes of SQLite.
const (
	sqliteBusy        = 5
	sqliteLocked      = 6
	sqliteNoMemory    = 7
	sqliteReadOnly    = 8
	sqliteInterrupted = 9
	sqliteIOError     = 10
	sqliteFull        = 13
	sqliteCannotOpen  = 14
	sqliteLockingRace = 15
)

// sqliteCode returns the primary result code of an error, or 0.
func sqliteCode(err error) int {
	const primaryBits = 0xff

	var code reflect.Value
	value := reflect.ValueOf(err)
	switch fmt.Sprintf("%T", err) {
	case "sqlite3.Error": // mattn
		code = value.FieldByName("Code")
	case "sqlite3.ErrorCode", "sqlite3.ExtendedErrorCode": // ncruces, for an error without a message
		code = value
	case "*sqlite.Error", "*sqlite3.Error": // modernc and ncruces, whose methods have different types
		code = resultOf(value.MethodByName("Code"))
	}
	return integerOf(code) & primaryBits
}

func isTemporaryInSQLite(err error) bool {
	codes := []int{
		sqliteBusy, sqliteNoMemory, sqliteReadOnly, sqliteInterrupted, sqliteIOError, sqliteFull, sqliteCannotOpen,
		sqliteLockingRace,
	}

	// SQLite is also "busy" if the handler commits before it has read the result of its own INSERT ... RETURNING.
	leftOpen := strings.Contains(err.Error(), "SQL statements in progress")
	return slices.Contains(codes, sqliteCode(err)) && !leftOpen
}

// isAmbiguousInSQLite recognizes a locked table. The lock belongs to another connection with the same cache, or to a
// query that the handler itself has left open.
func isAmbiguousInSQLite(err error) bool { return sqliteCode(err) == sqliteLocked }

func isTemporaryInRedis(err error) bool {
	text := err.Error()
	if _, isReply := err.(interface{ RedisError() }); !isReply {
		return hasAnyPrefix(text,
			"redis: connection pool timeout", "redis: connection pool exhausted",
			"redis: all sentinels specified in configuration are unreachable", "redis: all ring shards are down",
			"redis: cluster has no nodes",
		)
	}

	if strings.HasPrefix(text, "ERR Error running script") { // Redis 6 puts the script's position before the cause
		_, text, _ = strings.Cut(text, " -")
	}
	text = strings.TrimPrefix(text, "EXECABORT Transaction discarded because of: ")
	return hasAnyPrefix(text,
		"LOADING ", "BUSY ", // the server is starting, or runs a long script
		"READONLY ", "MASTERDOWN ", "NOREPLICAS ", "CLUSTERDOWN ", "TRYAGAIN ", "UNBLOCKED ", // failover or resharding
		"OOM ", "MISCONF ", "ERR max number of clients", // the server lacks memory, disk space or connections
		"redis: transaction failed", // another client has changed a watched key
	)
}

// isAmbiguousInRedis recognizes a transaction with a command that Redis has refused. go-redis leaves the reason with
// that command, so it may be an outage or a mistake.
func isAmbiguousInRedis(err error) bool {
	return err.Error() == "EXECABORT Transaction discarded because of previous errors."
}

func hasAnyPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

// resultOf calls a getter. It returns the zero Value for a missing method, or one of another form.
func resultOf(method reflect.Value) reflect.Value {
	isGetter := method.IsValid() && method.Type().NumIn() == 0 && method.Type().NumOut() == 1
	if !isGetter {
		return reflect.Value{}
	}
	return method.Call(nil)[0]
}

// integerOf returns 0 unless v is an integer.
func integerOf(v reflect.Value) int {
	if !v.CanInt() && !v.CanUint() {
		return 0
	}
	return int(v.Convert(reflect.TypeFor[int]()).Int())
}
