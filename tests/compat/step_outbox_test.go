//go:build e2e

package compat

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// The certificate of the database has a private authority, and lacks the address in the URL.
func TestStepTLSOfTheOutbox(t *testing.T) {
	t.Parallel()
	const connects, refuses = "connects", "refuses the certificate"
	url, authority := startPostgres(t)
	run(t, release(t, "4bffea57")+"/skein", "outbox", "migrate", "--database", url)
	other := t.TempDir()
	run(t, current(t)+"/skein", "keys", "certs", "other", "--dir", other)

	unverified := upgradeStep{outcomes: []string{refuses, connects}, before: connects, after: refuses, now: refuses}
	for _, c := range []struct {
		name, query string
		step        upgradeStep
	}{
		{"ssl=true", "ssl=true", unverified},
		{"ssl=1", "ssl=1", unverified},
		{"another authority", "sslrootcert=" + other + "/ca.crt", unverified},
		{"its authority", "sslrootcert=" + authority, upgradeStep{[]string{connects, refuses}, connects, refuses, connects}},
		{"no check", "ssl=true&sslmode=require", upgradeStep{[]string{connects}, connects, connects, connects}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.step.check(t, func(t *testing.T, programs string) string {
				reader := process.New(t, "reader", programs+"/skein", "", "outbox", "--router", process.Addresses(t, 1)[0],
					"--database", url+"?connect_timeout=30&"+c.query)
				reader.Launch(t)
				logged := func(text string) bool { return strings.Contains(reader.Output.String(), text) }
				process.Eventually(t, process.Patience, "the reader has tried the database", func() bool {
					return logged("reading the outbox") || logged("x509:")
				})
				if logged("x509:") {
					return refuses
				}
				return connects
			})
		})
	}
}

// startPostgres starts a server with a certificate for db.example. It returns its URL, and the file of the authority.
func startPostgres(t *testing.T) (url, authority string) {
	t.Helper()
	folders, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(folders) == 0 {
		t.Fatal("PostgreSQL is not installed: run .ci/install fleet")
	}
	dir, err := os.MkdirTemp("", "skein-compat-") //nolint:usetesting // other users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	run(t, current(t)+"/skein", "keys", "certs", "server", "--san", "db.example", "--dir", dir)
	owner := giveAway(t, dir)
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(folders[len(folders)-1], name), args...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: owner, Pdeathsig: syscall.SIGQUIT}
		return cmd
	}
	initdb := command("initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-U", "app", "data")
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	if err := os.WriteFile(dir+"/data/pg_hba.conf", []byte("hostssl all app 127.0.0.0/8 trust\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	address := process.Addresses(t, 1)[0]
	host, port, _ := net.SplitHostPort(address)
	server := command("postgres", "-D", "data", "-h", host, "-p", port, "-k", "", "-F", "-l",
		"--ssl_cert_file="+dir+"/server.crt", "--ssl_key_file="+dir+"/server.key")
	var output process.Output
	server.Stderr = &output
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Signal(syscall.SIGQUIT)
		server.Wait()
		if t.Failed() {
			t.Log(output.Tail(20))
		}
	})
	process.Eventually(t, process.Patience, "PostgreSQL is ready", func() bool {
		return strings.Contains(output.String(), "ready to accept connections")
	})
	return fmt.Sprintf("postgres://app@%s/postgres", address), dir + "/ca.crt"
}

// giveAway makes another user the owner of a folder if the test runs as root, which PostgreSQL refuses.
func giveAway(t *testing.T, dir string) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	run(t, "chown", "-R", nobody.Uid+":"+nobody.Gid, dir)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}
