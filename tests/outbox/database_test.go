//go:build e2e

package outbox

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// hostName is an address whose target can change, as in DNS. Open connections stay where they are.
type hostName struct {
	address string
	target  atomic.Pointer[string]
	lost    atomic.Pointer[string] // a target whose packets disappear
}

func newHostName(t *testing.T, target string) *hostName {
	h := &hostName{address: address()}
	h.target.Store(&target)
	h.lost.Store(new(""))
	listener, err := net.Listen("tcp", h.address)
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go h.forward(t.Context(), near, *h.target.Load())
		}
	}()
	return h
}

func (h *hostName) forward(ctx context.Context, near net.Conn, target string) {
	defer near.Close()
	far, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	ended := make(chan struct{}, 2)
	for _, pair := range [][2]net.Conn{{near, far}, {far, near}} {
		go func() {
			io.Copy(writerFunc(func(b []byte) (int, error) {
				if *h.lost.Load() == target {
					return len(b), nil
				}
				return pair[0].Write(b)
			}), pair[1])
			ended <- struct{}{}
		}()
	}
	<-ended
	if *h.lost.Load() == target {
		<-ctx.Done()
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestSwitchover(t *testing.T) {
	t.Parallel()
	for name, demote := range map[string]func(*testing.T, *database, *hostName, []*program){
		"the old primary is a standby": func(t *testing.T, old *database, _ *hostName, readers []*program) {
			old.end(syscall.SIGINT)
			must(t, os.WriteFile(old.dir+"/standby.signal", nil, 0o644))
			old.start()
			for _, reader := range readers {
				eventually(t, "the reader has tried the standby", func() bool { return strings.Contains(reader.get("/readyz"), "standby") })
			}
		},
		"the old primary is read-only": func(_ *testing.T, old *database, _ *hostName, _ []*program) {
			old.exec("ALTER SYSTEM SET default_transaction_read_only = on")
			old.exec("SELECT pg_reload_conf()")
		},
		"the old primary has disappeared": func(_ *testing.T, old *database, name *hostName, _ []*program) { name.lost.Store(&old.address) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, r := newDatabase(t), newRouter(t)
			second, s, name := first.standby(), r.subscribe(), newHostName(t, first.address)
			var readers []*program
			for range 2 {
				readers = append(readers, first.reader(r.grpc, "--database", readerURL(name.address), "--poll", "250ms").ready())
			}
			first.insert("plain", 1, 5)
			first.awaitNone("true")
			first.exec("CREATE TABLE replicated ()")
			eventually(t, "the standby has caught up", func() bool { return second.number("SELECT count(to_regclass('replicated'))") == 1 })
			demote(t, first, name, readers)
			second.exec("SELECT pg_promote()")
			second.insert("plain", 6, 10)
			name.target.Store(&second.address)
			moved := time.Now()
			second.awaitNone("true")
			t.Logf("published after %s", time.Since(moved))
			second.insert("plain", 11, 15)
			second.awaitNone("true")
			s.expect("plain", numbered(1, 15)...)
		})
	}
}

// expel ends the connections of the reader until that has an effect. Once is not enough, because PostgreSQL does
// not list a connection that has just passed its authentication.
func (d *database) expel(t *testing.T, text func() string, want string) {
	t.Helper()
	eventually(t, want, func() bool {
		d.exec("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'reader'")
		return strings.Contains(text(), want)
	})
}

func TestReplacedPassword(t *testing.T) {
	t.Parallel()
	d, r, file := newDatabase(t), newRouter(t), t.TempDir()+"/secret"
	s := r.subscribe()
	replace := func(password string) { d.exec("ALTER USER reader PASSWORD '" + password + "'") }
	for parameter, content := range map[string]string{
		"password_file=":           "%s\n",
		"passfile=":                "*:*:*:reader:%s\n",
		"service=app&servicefile=": "[app]\npassword=%s\n",
	} {
		must(t, os.WriteFile(file, fmt.Appendf(nil, content, password), 0o600))
		reader := d.reader(r.grpc, "--database", "postgres://reader@"+d.address+"/postgres?"+parameter+file, "--poll", "250ms").ready()
		replace("second")
		d.expel(t, func() string { return reader.get("/readyz") }, "password authentication failed")
		d.insert("plain", 1, 3)
		must(t, os.WriteFile(file, fmt.Appendf(nil, content, "second"), 0o600))
		d.awaitNone("true")
		s.expect("plain", numbered(1, 3)...)
		reader.end(syscall.SIGTERM)
		replace(password)
	}

	// Only a new process can have another URL.
	reader := d.reader(r.grpc, "--poll", "250ms").ready()
	replace("third")
	d.expel(t, reader.output.String, "start again with the new password")
	if code := reader.end(0); code != 1 {
		t.Errorf("exit code %d", code)
	}
}

func TestRetiredUserEndsTheReader(t *testing.T) {
	t.Parallel()
	for _, retire := range []string{"ALTER USER reader NOLOGIN", "REVOKE CONNECT ON DATABASE postgres FROM public"} {
		t.Run(retire, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t)
			reader := d.reader(address(), "--poll", "250ms")
			reader.awaitOutput("reading the outbox")
			d.exec(retire)
			d.expel(t, reader.output.String, "start again with the new password")
			if code := reader.end(0); code != 1 {
				t.Errorf("exit code %d", code)
			}
		})
	}
}

func TestLostHostOfAListIsPassed(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	silent := newHostName(t, d.address)
	silent.lost.Store(&d.address)
	d.insert("plain", 1, 1)
	d.reader(r.grpc, "--database", readerURL(silent.address+","+d.address)+"?connect_timeout=60")
	d.awaitNone("true")
}

func TestCommitsDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, "-c", "synchronous_standby_names=absent", "-c", "synchronous_commit=local")
	// These commits wait for a standby for ever, and keep their locks meanwhile.
	ctx, cancel := context.WithCancel(t.Context())
	var commits sync.WaitGroup
	defer commits.Wait()
	defer cancel()
	for range 8 {
		tx := d.begin("SET LOCAL synchronous_commit = on; INSERT INTO skein_outbox (topic, event) VALUES ('room:1', 'e')")
		commits.Go(func() { tx.Commit(ctx) })
	}
	eventually(t, "all commits are flushed together", func() bool {
		return d.number("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == 8
	})
	d.exec("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	commits.Wait()
}

func TestTwoPhaseCommit(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t, "-c", "max_prepared_transactions=1"), newRouter(t)
	s := r.subscribe()
	d.reader(r.grpc).ready()
	d.exec(`BEGIN; INSERT INTO skein_outbox (topic, event, payload) VALUES ('plain', 'e', '{"n":2}'); PREPARE TRANSACTION 'late'`)
	d.insert("plain", 1, 1)
	d.awaitNone("true")
	d.exec("COMMIT PREPARED 'late'")
	d.awaitNone("true")
	s.expect("plain", numbered(1, 2)...)
}

// passRows lets rows of 1,000 topics pass through the table.
func (d *database) passRows(reader *program, rows int) {
	for ; rows > 0; rows -= 10_000 {
		want := reader.metric("published_total") + float64(min(rows, 10_000))
		d.exec(`INSERT INTO skein_outbox (topic, event) SELECT 'plain:' || n % 1000, 'e' FROM generate_series(1, $1::int) n`, min(rows, 10_000))
		eventually(d.tb, "the rows are published", func() bool { return reader.metric("published_total") >= want })
	}
}

func TestRoundsDoNotReadWhatAnOldSnapshotKeeps(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t, "-c", "shared_preload_libraries=pg_stat_statements", "-c", "autovacuum=off"), newRouter(t)
	d.exec("CREATE EXTENSION pg_stat_statements")
	reader, stream := d.reader(r.grpc).ready(), r.stream("plain:1")
	// The median ignores the rare sweep.
	blocksOfARow := func() int {
		var blocks []int
		for range 5 {
			d.exec("SELECT pg_stat_statements_reset()")
			d.insert("plain:1", 1, 1)
			for resp, err := stream.Recv(); resp.GetMessage().GetPayload().GetJson() != `{"n":1}`; resp, err = stream.Recv() {
				must(t, err)
			}
			blocks = append(blocks, d.number(`SELECT sum(shared_blks_hit + shared_blks_read)::int FROM pg_stat_statements
				WHERE userid = 'reader'::regrole AND query LIKE '%FROM skein_outbox%'`))
		}
		slices.Sort(blocks)
		return blocks[2]
	}
	d.begin("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id()")
	d.insert("plain:1", 2, 5000)
	d.passRows(reader, 20_000)
	d.awaitNone("true")
	if blocks := blocksOfARow(); blocks == 0 || blocks > 100 {
		t.Errorf("a row costs %d blocks behind 25,000 deleted ones", blocks)
	}
}

func TestRestoredRowsAreFound(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	d.insert("plain", 1, 3)
	// Their transactions belong to another server.
	d.exec(`UPDATE skein_outbox SET xact_id = (ARRAY['9999999999', '3', NULL])[id]::xid8`)
	d.insert("plain", 4, 4)
	d.reader(r.grpc)
	d.awaitNone("true")
	s.expect("plain", numbered(1, 4)...)
}

func (d *database) migrate() *program {
	return launch(d.tb, nil, syscall.SIGKILL, built("skein"), "outbox", "migrate", "--database", d.ownerURL())
}

func TestMigrationWhileTheTableIsInUse(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t).useFormat1(), newRouter(t)
	s := r.subscribe()
	d.exec(`INSERT INTO skein_outbox (topic, event, payload) VALUES ('room:1', 'e', '[]')`)
	d.insert("room:1", 1, 10)
	d.reader(r.grpc).awaitOutput("run skein outbox migrate")

	// A backup keeps the table from changing, and another transaction keeps the index from completing.
	backup := d.begin("SELECT FROM skein_outbox")
	report := d.begin("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	migration := d.migrate()
	migration.awaitOutput("waiting for transactions")
	d.insert("room:1", 11, 20)
	d.awaitNone("failed_at IS NULL")
	d.exec("SELECT pg_sleep(2)")
	if n := strings.Count(migration.output.String(), "waiting for transactions"); n != 1 {
		t.Errorf("%d attempts have paused the inserts during one backup", n)
	}
	must(t, backup.Commit(t.Context()))
	eventually(t, "the index is incomplete", func() bool { return d.number("SELECT count(*) FROM pg_index WHERE NOT indisvalid") == 1 })
	d.insert("room:1", 21, 30)
	d.awaitNone("failed_at IS NULL")
	migration.end(syscall.SIGKILL)
	d.exec("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX%'")
	must(t, report.Commit(t.Context()))
	for range 2 {
		if code := d.migrate().end(0); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	}
	d.exec(`UPDATE skein_outbox SET payload = '{"n":31}', failed_at = NULL`)
	d.insert("room:1", 32, 40)
	d.awaitNone("true")
	s.expect("room:1", numbered(1, 40)...)

	dump := func() string {
		p := launch(t, nil, syscall.SIGKILL, installed(t, "/usr/lib/postgresql/*/bin/pg_dump"), "--schema-only", "--no-acl", "-t", "skein_outbox", d.ownerURL())
		p.end(0)
		return regexp.MustCompile(`(?m)^\\.*`).ReplaceAllString(p.output.String(), "") // these lines have a random key
	}
	migrated := dump()
	d.exec("DROP TABLE skein_outbox")
	d.migrate().end(0)
	if created := dump(); created != migrated || !strings.Contains(created, "skein_outbox_commits") {
		t.Errorf("a new table:\n%s\nthe migrated one:\n%s", created, migrated)
	}
}

func TestMigrationEndsUnderSteadyWrites(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t).useFormat1(), newRouter(t)
	s := r.subscribe()
	d.reader(r.grpc, "--poll", "250ms").ready()
	var writers sync.WaitGroup
	var commits atomic.Int64
	var ended atomic.Bool
	for range 8 {
		writers.Go(func() {
			for !ended.Load() {
				_, err := d.pool.Exec(t.Context(), `INSERT INTO skein_outbox (topic, event, payload) SELECT 'room:1', 'e', '{"n":1}' FROM pg_sleep(0.3 + random() / 3)`)
				if err != nil {
					t.Error(err)
					return
				}
				commits.Add(1)
			}
		})
	}
	s.await("room:1", 16)
	code := d.migrate().end(0)
	ended.Store(true)
	writers.Wait()
	d.awaitNone("true")
	if got := len(s.take("room:1")); code != 0 || got != int(commits.Load()) {
		t.Errorf("exit code %d, and %d of %d rows", code, got, commits.Load())
	}
}

func TestMigrationOutlastsTheTimeoutOfItsRole(t *testing.T) {
	t.Parallel()
	d := newDatabase(t).useFormat1()
	report := d.begin("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	migration := launch(t, nil, syscall.SIGKILL, built("skein"), "outbox", "migrate", "--database", d.ownerURL()+"?statement_timeout=2s&default_transaction_read_only=on")
	eventually(t, "the build has waited for longer", func() bool {
		return d.number("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX%' AND query_start < now() - interval '3s'") == 1
	})
	must(t, report.Commit(t.Context()))
	if code := migration.end(0); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestMigrationLosesARaceWithAnother(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	// The first attempt stops after it has created the table, as if another migration had committed the same one.
	d.exec(`DROP TABLE skein_outbox; CREATE SEQUENCE attempts;
		CREATE FUNCTION lose() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN IF nextval('attempts') = 1 THEN RAISE unique_violation; END IF; END$$;
		CREATE EVENT TRIGGER lose ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION lose()`)
	for _, migration := range []*program{d.migrate(), d.migrate(), d.migrate()} {
		if code := migration.end(0); code != 0 {
			t.Errorf("exit code %d", code)
		}
	}
}

func TestMigrationOfAPartitionedTable(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	schema, err := os.ReadFile("testdata/format1.sql")
	must(t, err)
	d.exec("DROP TABLE skein_outbox;" + regexp.MustCompile(`\) WITH .*`).ReplaceAllString(string(schema), ") PARTITION BY HASH (id);") + `
		CREATE TABLE even PARTITION OF skein_outbox FOR VALUES WITH (modulus 2, remainder 0);
		CREATE TABLE odd PARTITION OF skein_outbox FOR VALUES WITH (modulus 2, remainder 1);
		GRANT SELECT, UPDATE, DELETE ON skein_outbox TO reader`)
	d.insert("plain", 1, 10)
	if code := d.migrate().end(0); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	reader := d.reader(r.grpc).ready()
	d.insert("plain", 11, 20)
	d.awaitNone("true")
	s.expect("plain", numbered(1, 20)...)
	if strings.Contains(reader.output.String(), "format 1") {
		t.Error("the table still has format 1")
	}
}

func TestRowThatWasSetAsideCanBeRestored(t *testing.T) {
	t.Parallel()
	d := newDatabase(t).useFormat1()
	d.exec(`INSERT INTO skein_outbox (topic, event, payload, failed_at) VALUES ('room:1', 'e', '[]', now())`)
	d.migrate().end(0)
	dump, err := exec.Command(installed(t, "/usr/lib/postgresql/*/bin/pg_dump"), "--data-only", d.ownerURL()).Output()
	must(t, err)
	d.exec("TRUNCATE skein_outbox")
	restore := exec.Command(installed(t, "/usr/lib/postgresql/*/bin/psql"), "-v", "ON_ERROR_STOP=1", d.ownerURL())
	restore.Stdin = bytes.NewReader(dump)
	if out, err := restore.CombinedOutput(); err != nil || d.count("failed_at IS NOT NULL") != 1 {
		t.Errorf("%v: %s", err, out)
	}
}
