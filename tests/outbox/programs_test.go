//go:build e2e

package outbox

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/skein-mesh/skein/tests/process"
)

// program is like [process.Process], but also works in benchmarks and as another user.
type program struct {
	tb      testing.TB
	command []string
	user    *syscall.Credential
	last    syscall.Signal // ends it after the test
	output  process.Output
	cmd     *exec.Cmd
	admin   string
}

func launch(tb testing.TB, user *syscall.Credential, last syscall.Signal, command ...string) *program {
	p := &program{tb: tb, command: command, user: user, last: last}
	p.start()
	tb.Cleanup(func() {
		p.end(last)
		if tb.Failed() {
			tb.Logf("output of %s:\n%s", filepath.Base(command[0]), p.output.Tail(15))
		}
	})
	return p
}

func (p *program) start() {
	p.cmd = exec.Command(p.command[0], p.command[1:]...)
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = "/", &p.output, &p.output
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.user, Pdeathsig: p.last}
	must(p.tb, p.cmd.Start())
}

// end sends a signal, and returns the exit code. Signal 0 only waits.
func (p *program) end(signal syscall.Signal) int {
	p.cmd.Process.Signal(signal)
	process := p.cmd.Process
	defer time.AfterFunc(time.Minute, func() { process.Kill() }).Stop()
	p.cmd.Wait()
	return p.cmd.ProcessState.ExitCode()
}

// get returns a page of the admin port, or the error.
func (p *program) get(path string) string {
	resp, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + p.admin + path)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

func (p *program) ready() *program {
	eventually(p.tb, "the program is ready", func() bool { return p.get("/readyz") == "ok\n" })
	return p
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func eventually(tb testing.TB, what string, check func() bool) {
	tb.Helper()
	for end, tick := time.Now().Add(time.Minute), time.Tick(20*time.Millisecond); !check(); <-tick {
		if time.Now().After(end) {
			tb.Fatal("timeout: " + what)
		}
	}
}

var ports atomic.Int32

func address() string { return fmt.Sprintf("%s:%d", process.Host(), 20000+ports.Add(1)) }

func built(name string) string {
	path, _ := filepath.Abs(filepath.Join(cmp.Or(os.Getenv("SKEIN_BIN"), process.Root()+"/bin"), name))
	return path
}

// serve starts a program of Skein with an admin port.
func serve(tb testing.TB, name string, args ...string) *program {
	admin := address()
	p := launch(tb, nil, syscall.SIGKILL, append(append([]string{built(name)}, args...), "--admin", admin)...)
	p.admin = admin
	return p
}

// installed returns the path of a program that Debian keeps outside PATH. PG_BINDIR selects another PostgreSQL.
func installed(tb testing.TB, pattern string) string {
	if dir := os.Getenv("PG_BINDIR"); dir != "" {
		pattern = strings.Replace(pattern, "/usr/lib/postgresql/*/bin", dir, 1)
	}
	if found, _ := filepath.Glob(pattern); len(found) > 0 {
		return found[len(found)-1]
	}
	path, err := exec.LookPath(filepath.Base(pattern))
	if err != nil {
		tb.Fatalf("%v: run .ci/install check", err)
	}
	return path
}

// unprivileged returns a folder and its owner, because PostgreSQL and PgBouncer refuse to run as root.
func unprivileged(tb testing.TB) (string, *syscall.Credential) {
	dir, err := os.MkdirTemp("", "skein-outbox-") //nolint:usetesting // other users cannot enter tb.TempDir
	must(tb, err)
	tb.Cleanup(func() { os.RemoveAll(dir) })
	if os.Geteuid() != 0 {
		return dir, nil
	}
	nobody, err := user.Lookup("nobody")
	must(tb, err)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	must(tb, os.Chown(dir, uid, gid))
	return dir, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

const password = "s3cr3t-pw"

// database is a server with the table. Its user "reader" has only the documented rights.
type database struct {
	*program
	address, dir string
	pool         *pgxpool.Pool // of the superuser
}

// initdb needs seconds, so all servers begin with an archive of the first result.
var (
	initialized  sync.Once
	emptyCluster []byte
)

// newDatabase starts a server. args are options of postgres.
func newDatabase(tb testing.TB, args ...string) *database {
	dir, owner := unprivileged(tb)
	initdb := installed(tb, "/usr/lib/postgresql/*/bin/initdb")
	initialized.Do(func() {
		if launch(tb, owner, syscall.SIGKILL, initdb, "--no-sync", "--no-locale", "-E", "UTF8", "-U", "postgres", "-A", "trust", dir).end(0) != 0 {
			tb.Fatal("initdb failed")
		}
		must(tb, os.WriteFile(dir+"/pg_hba.conf", []byte("host all postgres,app 127.0.0.0/8 trust\nhost replication postgres 127.0.0.0/8 trust\nhost all reader 127.0.0.0/8 scram-sha-256\n"), 0o600))
		var err error
		emptyCluster, err = exec.Command("tar", "-cC", dir, ".").Output()
		must(tb, err)
	})
	unpack := exec.Command("tar", "-xC", dir)
	unpack.Stdin = bytes.NewReader(emptyCluster)
	must(tb, unpack.Run())
	d := startDatabase(tb, dir, owner, args...)
	d.exec("CREATE USER reader PASSWORD '" + password + "'")
	d.createTable()
	return d
}

func startDatabase(tb testing.TB, dir string, owner *syscall.Credential, args ...string) *database {
	d := &database{address: address(), dir: dir}
	host, port, _ := net.SplitHostPort(d.address)
	_, benchmark := tb.(*testing.B)
	d.program = launch(tb, owner, syscall.SIGQUIT, append([]string{
		installed(tb, "/usr/lib/postgresql/*/bin/postgres"), "-D", dir, "-h", host, "-p", port, "-k", "", "-c", fmt.Sprint("fsync=", benchmark),
	}, args...)...)
	d.connect("postgres")
	return d
}

// connect points the pool at a database of the server.
func (d *database) connect(name string) {
	var err error
	d.pool, err = pgxpool.New(context.Background(), "postgres://postgres@"+d.address+"/"+name+"?pool_max_conns=32&client_encoding=UTF8&default_query_exec_mode=exec")
	must(d.tb, err)
	d.tb.Cleanup(d.pool.Close)
	d.await()
}

// standby starts a server that replicates d.
func (d *database) standby() *database {
	dir, owner := unprivileged(d.tb)
	if launch(d.tb, owner, syscall.SIGKILL, installed(d.tb, "/usr/lib/postgresql/*/bin/pg_basebackup"), "-d", d.ownerURL(), "-D", dir, "-R", "-N", "-c", "fast").end(0) != 0 {
		d.tb.Fatal("pg_basebackup failed")
	}
	return startDatabase(d.tb, dir, owner)
}

func (d *database) ownerURL() string { return "postgres://postgres@" + d.address + "/postgres" }

// useFormat1 replaces the table with that of 0.3.0.
func (d *database) useFormat1() *database {
	schema, err := os.ReadFile("testdata/format1.sql")
	must(d.tb, err)
	d.exec("DROP TABLE skein_outbox;" + string(schema) + "GRANT SELECT, UPDATE, DELETE ON skein_outbox TO reader")
	return d
}

// inBothFormats runs a test with each format of the table.
func inBothFormats(t *testing.T, test func(*testing.T, *database)) {
	t.Parallel()
	t.Run("format 1", func(t *testing.T) { t.Parallel(); test(t, newDatabase(t).useFormat1()) })
	t.Run("format 2", func(t *testing.T) { t.Parallel(); test(t, newDatabase(t)) })
}

// begin runs SQL in a transaction that stays open.
func (d *database) begin(sql string) pgx.Tx {
	d.tb.Helper()
	tx, err := d.pool.Begin(d.tb.Context())
	must(d.tb, err)
	d.tb.Cleanup(func() { tx.Rollback(context.Background()) })
	_, err = tx.Exec(d.tb.Context(), sql, pgx.QueryExecModeSimpleProtocol)
	must(d.tb, err)
	return tx
}

// number returns the result of a query.
func (d *database) number(sql string) (n int) {
	d.tb.Helper()
	must(d.tb, d.pool.QueryRow(d.tb.Context(), sql).Scan(&n))
	return n
}

func (p *program) awaitOutput(text string) {
	p.tb.Helper()
	eventually(p.tb, "the output has "+text, func() bool { return strings.Contains(p.output.String(), text) })
}

func (d *database) await() {
	d.pool.Reset()
	eventually(d.tb, "PostgreSQL responds", func() bool { return d.pool.Ping(d.tb.Context()) == nil })
}

func (d *database) createTable() {
	schema, err := exec.Command(built("skein"), "outbox", "schema").Output()
	must(d.tb, err)
	d.exec(string(schema) + "GRANT SELECT, UPDATE, DELETE ON skein_outbox TO reader")
}

func readerURL(address string) string {
	return "postgres://reader:" + password + "@" + address + "/postgres"
}

func (d *database) exec(sql string, args ...any) {
	d.tb.Helper()
	_, err := d.pool.Exec(d.tb.Context(), sql, append([]any{pgx.QueryExecModeSimpleProtocol}, args...)...)
	must(d.tb, err)
}

// insert adds the messages {"n":from} to {"n":to} to a topic.
func (d *database) insert(topic string, from, to int) {
	d.tb.Helper()
	d.exec(`INSERT INTO skein_outbox (topic, event, payload) SELECT $1, 'e', format('{"n":%s}', n)::json FROM generate_series($2::int, $3::int) n`, topic, from, to)
}

func (d *database) count(where string) int {
	d.tb.Helper()
	return d.number("SELECT count(*) FROM skein_outbox WHERE " + where)
}

func (d *database) awaitNone(where string) {
	d.tb.Helper()
	eventually(d.tb, "no row has "+where, func() bool { return d.count(where) == 0 })
}

// reader starts skein outbox. It polls ever more rarely while it is idle, and waits so long
// that a slow machine makes it repeat no call.
func (d *database) reader(router string, args ...string) *program {
	return serve(d.tb, "skein", append([]string{"outbox", "--database", readerURL(d.address), "--router", router, "--poll", "1h", "--timeout", "30s"}, args...)...)
}

// pooler starts PgBouncer in transaction mode, and returns its address. settings are further lines of its file.
func (d *database) pooler(settings ...string) string {
	dir, owner := unprivileged(d.tb)
	listen := address()
	host, port, _ := net.SplitHostPort(d.address)
	_, listenPort, _ := net.SplitHostPort(listen)
	must(d.tb, os.WriteFile(dir+"/users", []byte(`"reader" "`+password+`"`+"\n"), 0o644))
	must(d.tb, os.WriteFile(dir+"/ini", fmt.Appendf(nil, `[databases]
postgres = host=%s port=%s
[pgbouncer]
listen_addr = %[1]s
listen_port = %[3]s
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %[4]s/users
pool_mode = transaction
default_pool_size = 3
server_round_robin = 1
%[5]s
`, host, port, listenPort, dir, strings.Join(settings, "\n")), 0o644))
	must(d.tb, os.Chmod(dir+"/users", 0o644)) // regardless of the umask
	must(d.tb, os.Chmod(dir+"/ini", 0o644))
	launch(d.tb, owner, syscall.SIGKILL, installed(d.tb, "/usr/sbin/pgbouncer"), dir+"/ini")
	return listen
}
