package stores

import (
	"cmp"
	"context"
	"net"
	"os"
	"os/exec"
	"os/user"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/skein-mesh/skein/tests/process"
)

// startMariaDB returns the name of a data source with an empty database.
func startMariaDB(t *testing.T) (source string, kill func()) {
	program, err := exec.LookPath("mariadbd")
	if err != nil {
		program = "/usr/sbin/mariadbd" // which only root has in PATH
	}
	self, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}

	data := t.TempDir()
	if err := os.Mkdir(data+"/chat", 0o700); err != nil {
		t.Fatal(err)
	}

	address, port := freeAddress(t)
	host, _, _ := net.SplitHostPort(address)
	kill = start(t, program, "--no-defaults", "--user="+self.Username, "--datadir="+data, "--socket="+data+"/socket",
		"--bind-address="+host, "--port="+port, "--skip-grant-tables", "--skip-name-resolve",
		"--max-connections=10", "--max-allowed-packet=16K", "--innodb-log-file-size=4M", "--log-warnings=0")

	source = "root@tcp(" + address + ")/chat"
	db := open(t, "mysql", source)
	process.Eventually(t, process.Patience, "MariaDB is ready", func() bool { return db.Ping() == nil })
	return source, kill
}

func TestMySQL(t *testing.T) {
	source, kill := startMariaDB(t)
	db := open(t, "mysql", source)
	other := open(t, "mysql", source)
	db.must(t, "CREATE TABLE m (id int PRIMARY KEY, text varchar(9))", "INSERT INTO m VALUES (1, ''), (2, '')")

	const insert = "INSERT INTO m VALUES (3, ?)"
	expect(t, fails, "a duplicate key", db.try("INSERT INTO m VALUES (1, '')"))
	expect(t, fails, "a value that is too long for its column", db.try(insert, "1234567890"))
	expect(t, fails, "a missing table", db.try("DELETE FROM missing"))
	expect(t, fails, "an oversized packet", db.try(insert, strings.Repeat("x", 17_000)))

	const first, second = "UPDATE m SET text = 'a' WHERE id = 1", "UPDATE m SET text = 'b' WHERE id = 2"
	other.must(t, "BEGIN", first)
	expect(t, retries, "a lock timeout", db.try("SET STATEMENT innodb_lock_wait_timeout = 0 FOR "+first))
	expect(t, retries, "a statement timeout", db.try("SET STATEMENT max_statement_time = 0.01 FOR "+first))

	db.must(t, "BEGIN", second)
	crossing := make(chan error)
	go func() { crossing <- other.try(second) }()
	expect(t, retries, "a deadlock", cmp.Or(db.try(first), <-crossing))
	db.must(t, "ROLLBACK")
	other.must(t, "ROLLBACK")

	other.must(t, "SET SESSION TRANSACTION READ ONLY")
	expect(t, retries, "a read-only session", other.try(insert, ""))
	expect(t, retriesAtFirst, "an option that forbids the statement", db.try("CREATE USER ada"))

	// Without grant tables, every user may write to a read-only server.
	const readOnly = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1290, MESSAGE_TEXT = " +
		"'The MySQL server is running with the --super-read-only option so it cannot execute this statement'"
	expect(t, retries, "a read-only server", db.try(readOnly))

	db.must(t, "SET max_heap_table_size = 16384", "CREATE TABLE small (text char(255)) ENGINE = MEMORY")
	expect(t, retries, "a full table", db.try("INSERT INTO small SELECT seq FROM seq_1_to_10000"))
	expect(t, retries, "a killed connection", other.try("KILL CONNECTION_ID()"))

	taken, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	expect(t, retries, "a full pool", db.PingContext(ctx))

	var refused error
	for range 12 {
		refused = cmp.Or(refused, open(t, "mysql", source).Ping())
	}
	expect(t, retries, "too many connections", refused)

	kill()
	_, err = taken.ExecContext(t.Context(), insert, "")
	taken.Close()
	expect(t, retriesAtFirst, "a crash", err)
	expect(t, retries, "a stop", db.Ping())
	expect(t, retriesAtFirst, "a stop behind a proxy", open(t, "mysql", "root@tcp("+emptyProxy(t)+")/chat").Ping())
}
