package stores

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-pg/pg/v10"
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	_ "github.com/uptrace/bun/driver/pgdriver"

	"github.com/skein-mesh/skein/tests/process"
)

// postgresDrivers are the names of pgx, lib/pq and Bun's pgdriver in database/sql.
var postgresDrivers = []string{"pgx", "postgres", "pg"}

// postgres is a server that can be stopped and started again.
type postgres struct {
	address, data string
	owner         *syscall.Credential // nil unless the tests run as root, which PostgreSQL refuses
	stop          func(syscall.Signal)
}

func (p *postgres) source() string {
	return "postgres://app@" + p.address + "/postgres?sslmode=disable"
}

func (p *postgres) command(t *testing.T, program string, args ...string) *exec.Cmd {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + program)
	cmd := exec.Command(cmp.Or(append(found, program)...), append(args, "-D", p.data)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	cmd.Dir, cmd.Stderr = p.data, t.Output()
	return cmd
}

func startPostgres(t *testing.T) *postgres {
	data, err := os.MkdirTemp("", "skein-stores-") // other users cannot enter t.TempDir
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(data) })

	p := &postgres{data: data}
	p.address, _ = freeAddress(t)
	if os.Geteuid() == 0 {
		nobody, err := user.Lookup("nobody")
		check(t, err)
		id, _ := strconv.Atoi(nobody.Uid)
		check(t, os.Chown(data, id, id))
		p.owner = &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}
	}

	check(t, p.command(t, "initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-U", "app", "-A", "trust").Run())
	p.launch(t)
	db := open(t, "pgx", p.source())
	process.Eventually(t, process.Patience, "PostgreSQL is ready", func() bool { return db.Ping() == nil })
	db.must(t, "CREATE TABLE m (id int PRIMARY KEY, parent int REFERENCES m INITIALLY DEFERRED)")
	db.must(t, "INSERT INTO m VALUES (1)")
	return p
}

func (p *postgres) launch(t *testing.T, options ...string) {
	host, port, _ := net.SplitHostPort(p.address)
	cmd := p.command(t, "postgres", append(options, "-F", "-h", host, "-p", port, "-k", "")...)
	check(t, cmd.Start())

	wait := sync.OnceValue(cmd.Wait)
	stop := func(signal syscall.Signal) {
		cmd.Process.Signal(signal)
		wait()
	}
	p.stop = stop
	t.Cleanup(func() { stop(syscall.SIGQUIT) })
}

// A postgresClient returns a function that runs statements in one new session.
type postgresClient func(t *testing.T, source string) (run func(statement string) error)

func postgresClients() map[string]postgresClient {
	clients := map[string]postgresClient{"go-pg": func(t *testing.T, source string) func(string) error {
		db := connectGoPG(t, source)
		return func(statement string) error {
			_, err := db.Exec(statement)
			return err
		}
	}}
	for _, driver := range postgresDrivers {
		clients[driver] = func(t *testing.T, source string) func(string) error {
			db := open(t, driver, source)
			return func(statement string) error { return db.try(statement) }
		}
	}
	return clients
}

func connectGoPG(t *testing.T, source string) *pg.DB {
	options, err := pg.ParseURL(source)
	check(t, err)
	options.PoolSize, options.PoolTimeout = 1, time.Millisecond
	db := pg.Connect(options)
	t.Cleanup(func() { db.Close() })
	return db
}

func TestPostgresReportsErrors(t *testing.T) {
	server := startPostgres(t)
	other := begin(t.Context(), t, open(t, "pgx", server.source()).DB)
	check(t, errorOf(other.Exec("SELECT FROM m FOR UPDATE")))

	const update = "UPDATE m SET parent = 1"
	for name, connect := range postgresClients() {
		for situation, c := range map[string]struct{ statement, want string }{
			"a duplicate key":      {"INSERT INTO m VALUES (1)", fails},
			"a missing table":      {"DELETE FROM missing", fails},
			"a lock timeout":       {"SET lock_timeout = 1; " + update, retries},
			"a statement timeout":  {"SET statement_timeout = 1; " + update, retries},
			"a read-only session":  {"SET transaction_read_only = on; " + update, retries},
			"a deadlock":           {"DO $$ BEGIN RAISE deadlock_detected; END $$", retries},
			"an idle transaction":  {"DO $$ BEGIN RAISE idle_in_transaction_session_timeout; END $$", retriesAtFirst},
			"a protocol violation": {"DO $$ BEGIN RAISE protocol_violation; END $$", retriesAtFirst},
		} {
			expect(t, c.want, situation+" with "+name, connect(t, server.source())(c.statement))
		}
		expectRetry(t, "a killed session with "+name,
			connect(t, server.source())("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"))
	}

	db := connectGoPG(t, server.source())
	tx, err := db.Begin()
	check(t, err)
	expect(t, retries, "a full pool of go-pg", db.Ping(t.Context()))
	check(t, tx.Commit())
	expect(t, retriesAtFirst, "a second commit with go-pg", tx.Commit())

	primary := server.source() + "&target_session_attrs=read-write&default_transaction_read_only=on"
	for _, driver := range []string{"pgx", "postgres"} {
		expect(t, retries, "a failover with "+driver, open(t, driver, primary).Ping())
	}
}

func TestPostgresRestarts(t *testing.T) {
	server := startPostgres(t)
	sessions := map[string]func(string) error{}
	for name, connect := range postgresClients() {
		sessions[name] = connect(t, server.source())
		check(t, sessions[name]("SELECT 1"))
	}

	server.stop(syscall.SIGINT)
	for name, connect := range postgresClients() {
		expectRetry(t, "a shutdown with "+name, sessions[name]("SELECT 1"))
		expect(t, retries, "a stop with "+name, connect(t, server.source())("SELECT 1"))
		proxy := postgres{address: emptyProxy(t)}
		expectRetry(t, "a stop behind a proxy with "+name, connect(t, proxy.source())("SELECT 1"))
	}

	// Such a standby never gets past its start.
	check(t, os.WriteFile(server.data+"/standby.signal", nil, 0o644))
	server.launch(t, "-c", "hot_standby=off")
	process.Eventually(t, process.Patience, "PostgreSQL is starting", func() bool {
		var state interface{ SQLState() string }
		return errors.As(open(t, "pgx", server.source()).Ping(), &state)
	})
	for name, connect := range postgresClients() {
		expect(t, retries, "a start with "+name, connect(t, server.source())("SELECT 1"))
	}
}

func TestPostgresRejectsACommit(t *testing.T) {
	server := startPostgres(t)
	const orphan = "INSERT INTO m VALUES (2, 99)"

	for _, driver := range postgresDrivers {
		tx, err := open(t, driver, server.source()).BeginTx(t.Context(), &sql.TxOptions{})
		check(t, err)
		_, err = tx.Exec(orphan)
		check(t, err)
		expect(t, fails, "a rejected commit and its rollback with "+driver, errors.Join(tx.Commit(), tx.Rollback()))
	}

	ctx := context.Background()
	conn, err := pgx.Connect(ctx, server.source())
	check(t, err)
	defer conn.Close(ctx)
	tx, err := conn.Begin(ctx)
	check(t, err)
	_, err = tx.Exec(ctx, orphan)
	check(t, err)
	expect(t, fails, "a rejected commit and its rollback with pgx alone", errors.Join(tx.Commit(ctx), tx.Rollback(ctx)))
	expect(t, retriesAtFirst, "a second commit with pgx alone", tx.Commit(ctx))
}
