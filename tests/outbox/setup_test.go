//go:build e2e

package outbox

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// manual returns the first group of a pattern in the guide.
func manual(t *testing.T, pattern string) string {
	t.Helper()
	return quote(t, "docs/outbox.md", pattern)
}

// moveTable returns the documented statements that move the table out of the schema public.
func moveTable(t *testing.T) string {
	t.Helper()
	return manual(t, "`(CREATE SCHEMA.*?)`")
}

// quote returns the first group of a pattern in a file of the repository.
func quote(t *testing.T, file, pattern string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), file))
	must(t, err)
	match := regexp.MustCompile(pattern).FindSubmatch(page)
	if match == nil {
		t.Fatalf("%s lacks %s", file, pattern)
	}
	return string(match[1])
}

// followManual replaces the table by that of the guide, and starts its reader with the documented rights.
func (d *database) followManual(t *testing.T, r *router) {
	d.exec("DROP TABLE skein_outbox; DROP FUNCTION skein_outbox_admit; CREATE USER app")
	shell := func(line, url string) *program {
		line = strings.NewReplacer("postgres://localhost/app", url, "127.0.0.1:5000", r.grpc).Replace(line)
		return launch(t, nil, syscall.SIGKILL, "env", "PATH="+filepath.Dir(built("skein")), "/bin/sh", "-c", "exec "+line)
	}
	create, read, _ := strings.Cut(manual(t, "(?s)```sh\n(.*?)```"), "\n")
	if code := shell(create, d.ownerURL()).end(0); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	d.exec(manual(t, "(?s)```sql\n(GRANT.*?)```"))
	shell(read, readerURL(d.address)).awaitOutput("reading the outbox")
}

func TestCommandsOfTheManual(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	d.createTable() // its SQL can run twice
	d.followManual(t, r)
	d.exec("CREATE TABLE messages (room integer, body text); GRANT INSERT ON messages TO app")
	d.exec("SET ROLE app;" + manual(t, "(?s)```sql\n(.*?)```") + "RESET ROLE")
	s.await("room:1", 1)
	s.expect("room:1", `{"body": "hello"}`)
}

func TestPublicRolesAreReported(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	d.exec("CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE writers ROLE authenticated")
	for _, step := range [][2]string{
		{"GRANT SELECT ON skein_outbox TO anon", "anon"},
		{"GRANT INSERT (topic, event) ON skein_outbox TO writers", "anon, authenticated"},
		{"ALTER TABLE skein_outbox ENABLE ROW LEVEL SECURITY", ""},
		{"CREATE POLICY open ON skein_outbox TO writers USING (true)", "authenticated"},
		{"ALTER TABLE skein_outbox DISABLE ROW LEVEL SECURITY; REVOKE USAGE ON SCHEMA public FROM public", ""},
		{"GRANT USAGE ON SCHEMA public TO public; GRANT DELETE ON skein_outbox TO public", "anon, authenticated, public"},
	} {
		d.exec(step[0])
		migration := d.migrate()
		code := migration.end(0)
		_, roles, _ := strings.Cut(migration.output.String(), "REVOKE ALL ON skein_outbox FROM ")
		roles, _, _ = strings.Cut(roles, "\n")
		if code != 0 || roles != step[1] {
			t.Errorf("%s: exit code %d, roles %q, want %q", step[0], code, roles, step[1])
		}
	}
	d.reader(r.grpc).awaitOutput("public roles have rights")
	eventually(t, "doctor names the roles", func() bool { return strings.Contains(r.doctor(), "anon, authenticated, public") })
	d.exec("REVOKE ALL ON skein_outbox FROM anon, writers, public")
	eventually(t, "the finding ends", func() bool { return !strings.Contains(r.doctor(), "outbox-public") })
}

func TestWrongSetupEndsWithAdviceAndWithoutThePassword(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s, url, pooled := r.subscribe(), readerURL(d.address), readerURL(d.pooler())
	d.insert("room:1", 1, 1)
	for _, c := range []struct {
		sql, url, want string
		code           int
	}{
		{"", "", "database: must be a URL", 2},
		{"", "mysql://reader:" + password + "@" + d.address, "must be a URL", 2},
		{"", "password=" + password, "must be a URL", 2},
		{"", "postgres://reader:x@" + password + "@" + d.address, "write @ as %40", 2},
		{"", "postgres://reader:1/" + password + "@" + d.address, "write @ as %40", 2},
		{"", "postgres://reader:" + password, "invalid port", 2},
		{"", url + "?sslmode=verify-full&sslrootcert=/missing.crt", "/missing.crt", 2},
		{"", url + "x", `database "postgresx" does not exist`, 1},
		{"", strings.Replace(url, password, password+"x", 1), "password authentication failed", 1},
		{"", url + "?sslmod=require", `"sslmod"`, 1},
		{"", url + "?statement_timeout=soon", "correct this parameter", 1},
		{"", url + "?sslmode=require", "the server has no TLS", 1},
		{"", url + "?channel_binding=require", "channel_binding", 1},
		{"", url + "?schema=other", "search_path", 1},
		{"", pooled + "x", "name of the database", 1},
		{"", pooled + "?sslmod=require", "sslmod", 1},
		{"", strings.Replace(pooled, password, password+"x", 1), "check the user, the password", 1},
		{"ALTER TABLE skein_outbox ENABLE ROW LEVEL SECURITY", url, "row security", 1},
		{"ALTER TABLE skein_outbox DISABLE ROW LEVEL SECURITY; REVOKE DELETE ON skein_outbox FROM reader", url, "GRANT SELECT, UPDATE, DELETE", 1},
		{"DROP TABLE skein_outbox", url, "skein outbox schema", 1},
	} {
		d.exec(c.sql)
		reader := d.reader(r.grpc, "--database", c.url)
		code := reader.end(0)
		if out := reader.output.String(); code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, password) {
			t.Errorf("%+v: exit code %d:\n%s", c, code, out)
		}
	}
	s.expect("room:1")

	waiting := d.reader(r.grpc, "--database", readerURL(address()))
	eventually(t, "the reader waits for the database", func() bool { return strings.Contains(waiting.get("/readyz"), "connection refused") })
	var check []byte
	eventually(t, "the health check fails with the reason", func() bool {
		var err error
		check, err = exec.Command(built("skein"), "outbox", "healthcheck", "--admin", waiting.admin).CombinedOutput()
		return err != nil && strings.Contains(string(check), "connection refused")
	})
	if shown := waiting.get("/debug/pprof/cmdline") + waiting.output.String() + string(check); strings.Contains(shown, password) {
		t.Errorf("the password is in %q", shown)
	}
}

func TestTLSAndAPIKey(t *testing.T) {
	t.Parallel()
	d, dir := newDatabase(t), t.TempDir()
	if launch(t, nil, syscall.SIGKILL, built("skein"), "keys", "certs", "router", "--san=skein.internal", "--dir", dir).end(0) != 0 {
		t.Fatal("no certificates")
	}
	const key = "0123456789abcdef0123456789abcdef"
	tls := []string{"--tls-ca", dir + "/ca.crt", "--tls-server-name", "skein.internal"}
	r := newRouter(t, append([]string{"--tls-cert", dir + "/router.crt", "--tls-key", dir + "/router.key", "--api-keys",
		fmt.Sprintf(`[{name: outbox, sha256: "%x", scopes: [publish], topics: ["room:*"]}]`, sha256.Sum256([]byte(key)))}, tls...)...)
	d.insert("room:1", 1, 10)
	must(t, os.WriteFile(dir+"/key", []byte("x"+key), 0o600))
	first := d.reader(r.grpc, append(tls, "--api-key-file", dir+"/key")...)
	eventually(t, "the reader reports the key", func() bool { return strings.Contains(first.get("/readyz"), "SKEIN_API_KEY") })
	must(t, os.WriteFile(dir+"/key", []byte(key+"\n"), 0o600))
	d.awaitNone("true")
	if !strings.Contains(first.ready().get("/metrics"), "skein_tls_certificate_expiry_seconds") {
		t.Error("no metric has the expiry of the authority")
	}
	must(t, os.Rename(dir+"/ca.crt", dir+"/ca.saved"))
	must(t, os.WriteFile(dir+"/ca.crt", []byte("broken"), 0o600))
	eventually(t, "the log reports the rejected file", func() bool {
		first.get("/metrics")
		return strings.Contains(first.output.String(), "TLS: changed files cannot be used")
	})
	must(t, os.Rename(dir+"/ca.saved", dir+"/ca.crt"))
	first.end(syscall.SIGTERM)

	// Forbidden topics fail only their own rows, and each is written once.
	d.exec(`INSERT INTO skein_outbox (topic, event) SELECT 'user:' || n % 300, 'e' FROM generate_series(1, 600) n;
		CREATE TABLE updates (topic text); GRANT INSERT ON updates TO reader;
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO updates VALUES (NEW.topic); RETURN NULL; END';
		CREATE TRIGGER note AFTER UPDATE ON skein_outbox FOR EACH ROW EXECUTE FUNCTION note()`)
	d.insert("room:2", 1, 10)
	reader := d.reader(r.grpc, append(tls, "--api-key", key, "--poll", "50ms")...).ready()
	d.awaitNone("topic LIKE 'room:%'")
	eventually(t, "the forbidden topics are repeated", func() bool { return reader.metric("failures_total") >= 600 })
	if d.count("failed_at IS NULL") != 600 || d.count("error LIKE '%PermissionDenied%' AND xmax IN ('0', xmin)") != 300 || d.number("SELECT count(*) FROM updates") != 300 {
		t.Errorf("%d updates for 300 forbidden topics", d.number("SELECT count(*) FROM updates"))
	}
	eventually(t, "the health check passes", func() bool {
		return exec.Command(built("skein"), "outbox", "healthcheck", "--admin", reader.admin).Run() == nil
	})
	if strings.Contains(reader.get("/debug/pprof/cmdline"), key) {
		t.Error("the admin port shows the API key")
	}
}

func TestURLsOfApplications(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s, pooler := r.subscribe(), d.pooler()
	d.exec(`CREATE SCHEMA "App"; GRANT USAGE ON SCHEMA "App" TO reader; ALTER TABLE skein_outbox SET SCHEMA "App"; ALTER USER postgres SET search_path = "App"`)
	d.await()
	host, port, _ := strings.Cut(d.address, ":")
	login := "reader:" + password + "@" + d.address + "/postgres"
	for _, url := range []string{
		readerURL(pooler) + "?pgbouncer=true&connection_limit=1&schema=App",
		"postgresql+psycopg2://" + login + "?keepalives=1&keepalives_idle=30&gssencmode=disable&options=-csearch_path%3D%22App%22",
		"ecto://" + login + "?ssl=false&pool_size=10&search_path=%22App%22",
		"jdbc:postgresql://" + d.address + "/postgres?user=reader&password=" + password + "&currentSchema=%22App%22&sslfactory=org.postgresql.ssl.NonValidatingFactory&ApplicationName=a@b",
		"host=" + host + " port=" + port + " dbname=postgres user=reader password=" + password + " schema=App target_session_attrs=standby",
	} {
		d.insert("room:1", 1, 1)
		reader := d.reader(r.grpc, "--database", url)
		d.awaitNone("true")
		s.expect("room:1", `{"n":1}`)
		if reader.metric("database_up") != 1 {
			t.Errorf("%s: the metrics do not find the table", url)
		}
		reader.end(syscall.SIGTERM)
	}
}

func TestUnknownAuthorityOfTheDatabase(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	host, _, _ := strings.Cut(d.address, ":")
	if launch(t, nil, syscall.SIGKILL, built("skein"), "keys", "certs", "server", "--san", host, "--dir", d.dir).end(0) != 0 {
		t.Fatal("no certificates")
	}
	for _, file := range []string{"/server.key", "/server.crt"} {
		if d.user != nil {
			must(t, os.Chown(d.dir+file, int(d.user.Uid), int(d.user.Gid)))
		}
	}
	d.exec("ALTER SYSTEM SET ssl = on")
	d.end(syscall.SIGINT)
	d.start()
	d.await()
	authority := "sslrootcert=" + d.dir + "/ca.crt"
	for _, parameter := range []string{"sslmode=verify-full", "ssl=true", "ssl=1"} {
		url := readerURL(d.address) + "?" + parameter
		driver, _ := exec.Command("node", "-e", `const c = new (require("pg").Client)(process.argv[1]); c.connect().then(() => c.end())`, url).CombinedOutput()
		if !strings.Contains(string(driver), "certificate") {
			t.Errorf("%s: node-postgres does not refuse the server: %s", parameter, driver)
		}
		wrong := d.reader(r.grpc, "--database", url)
		if code := wrong.end(0); code != 1 || !strings.Contains(wrong.output.String(), "set sslrootcert") {
			t.Errorf("%s: exit code %d", parameter, code)
		}
		if right := d.reader(r.grpc, "--database", url+"&"+authority).ready(); strings.Contains(right.output.String(), "not checked") {
			t.Errorf("%s: the reader warns", parameter)
		}
	}
	d.reader(r.grpc, "--database", readerURL(d.address)+"?sslmode=require").ready().awaitOutput("the certificate of the database is not checked")
}
