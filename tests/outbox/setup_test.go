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

func TestCommandsOfTheManual(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s := r.subscribe()
	page, err := os.ReadFile(process.Root() + "/docs/outbox.md")
	must(t, err)
	block := func(language string) string {
		return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1]
	}
	d.exec("DROP TABLE skein_outbox; CREATE TABLE messages (room integer, body text)")
	psql := installed(t, "/usr/lib/postgresql/*/bin/psql")
	script := strings.NewReplacer("postgres://localhost/app", "postgres://postgres@"+d.address+"/postgres", "127.0.0.1:5000", r.grpc,
		"skein outbox --", "exec skein outbox --").Replace(block("sh"))
	shell := launch(t, nil, syscall.SIGKILL, "env", "PATH="+filepath.Dir(built("skein"))+":"+filepath.Dir(psql), "/bin/sh", "-ec", script)
	eventually(t, "the reader runs", func() bool { return strings.Contains(shell.output.String(), "reading the outbox") })
	d.createTable() // a second time
	d.exec(block("sql"))
	d.awaitNone("true")
	s.expect("room:1", `{"body": "hello"}`)
}

func TestWrongSetupEndsWithAdviceAndWithoutThePassword(t *testing.T) {
	t.Parallel()
	d, r := newDatabase(t), newRouter(t)
	s, url := r.subscribe(), readerURL(d.address)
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
	wrong := d.reader(r.grpc, append(tls, "--api-key", "x"+key)...)
	eventually(t, "the reader reports the key", func() bool { return strings.Contains(wrong.get("/readyz"), "SKEIN_API_KEY") })
	wrong.end(syscall.SIGTERM)

	d.insert("forbidden", 1, 2)
	d.insert("room:2", 1, 10)
	reader := d.reader(r.grpc, append(tls, "--api-key", key, "--poll", "50ms")...).ready()
	d.awaitNone("topic LIKE 'room:%'")
	eventually(t, "the forbidden topic waits", func() bool {
		return d.count("failed_at IS NULL") == 2 && d.count("error LIKE '%PermissionDenied%'") == 1
	})
	eventually(t, "the health check passes", func() bool {
		return exec.Command(built("skein"), "outbox", "healthcheck", "--admin", reader.admin).Run() == nil
	})
	if strings.Contains(reader.get("/debug/pprof/cmdline"), key) {
		t.Error("the admin port shows the API key")
	}
}
