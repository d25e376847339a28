//go:build e2e

package outbox

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// TestWhatARestartOfOneServerCosts checks docs/one-server.md#downtime-during-a-restart.
func TestWhatARestartOfOneServerCosts(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	for store, recovered := range map[string]bool{"memory": false, redistest.Start(t).Address(): true} {
		listen, grpc := address(), address()
		server := serve(t, "skein", "serve", "--listen", listen, "--grpc", grpc, "--presence-grpc", address(), "--http", address(), "--dashboard", address(),
			process.OpenAPI, "--database", readerURL(d.address), "--history-store", store, "--namespaces", `[{topics: "room:*", join: open, push: deny, history: {size: 10}}]`).ready()
		var client *wsclient.Conn
		await := func(pattern string) string {
			t.Helper()
			_, frame, err := client.Read()
			for err == nil && strings.Contains(string(frame), `"skein:cursor"`) {
				_, frame, err = client.Read()
			}
			must(t, err)
			match := regexp.MustCompile(pattern).FindSubmatch(frame)
			if match == nil {
				t.Fatalf("%s: got %s, want %s", store, frame, pattern)
			}
			return string(match[len(match)-1])
		}
		join := func(cursor string) {
			t.Helper()
			var err error
			client, err = wsclient.Open(t.Context(), listen)
			must(t, err)
			must(t, client.Text(fmt.Sprintf(`["1","1","room:1","phx_join",{"_skein":%q}]`, cursor)))
		}
		join("")
		cursor := await(`"cursor":"([^"]+)"`)
		d.insert("room:1", 1, 1)
		await(`"n":1`)
		d.awaitNone("true")
		client.Close()
		if code := server.end(syscall.SIGTERM); code != 0 {
			t.Fatalf("exit status %d", code)
		}

		d.insert("room:1", 2, 2)
		server.start()
		server.ready()
		d.awaitNone("true")
		join(cursor)
		await(fmt.Sprint(`"recovered":`, recovered))
		if recovered {
			await(`"n":1`)
			await(`"n":2`)
		}
		client.Close()
		server.end(syscall.SIGTERM)
	}
}

func TestRowsWaitForTheClientsOfARestartedServer(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.insert("room:1", 1, 1)
	began := time.Now()
	serve(t, "skein", "serve", "--listen", address(), "--grpc", address(), "--presence-grpc", address(), "--http", address(), "--dashboard", address(),
		process.OpenAPI, "--database", readerURL(d.address), "--namespaces", `[{topics: "room:*", join: open, push: deny}]`).ready()
	d.awaitNone("true")
	if waited := time.Since(began); waited < 5*time.Second {
		t.Errorf("the row was published after %s, but phoenix.js pauses for up to 5s", waited)
	}
}

func TestOneServerStaysReadyWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	grpc := address()
	serve(t, "skein", "dev", "--listen", address(), "--grpc", grpc, "--presence-grpc", address(), "--database", readerURL(address())).ready()
	eventually(t, "doctor names the outbox", func() bool {
		out, _ := exec.Command(built("skein"), "doctor", "--router", grpc).CombinedOutput()
		if strings.Contains(string(out), password) {
			t.Fatalf("the password is in\n%s", out)
		}
		return strings.Contains(string(out), "the outbox cannot publish")
	})
}

func TestOneServerWaitsForItsTable(t *testing.T) {
	t.Parallel()
	d, grpc := newDatabase(t), address()
	d.exec("ALTER TABLE skein_outbox RENAME TO not_yet")
	serve(t, "skein", "serve", "--listen", address(), "--grpc", grpc, "--presence-grpc", address(), "--http", address(), "--dashboard", address(),
		process.OpenAPI, "--database", readerURL(d.address)).ready()
	eventually(t, "doctor names the remedy", func() bool {
		out, _ := exec.Command(built("skein"), "doctor", "--router", grpc).CombinedOutput()
		return strings.Contains(string(out), "skein outbox migrate")
	})
	d.exec("ALTER TABLE not_yet RENAME TO skein_outbox")
	d.insert("room:1", 1, 1)
	d.awaitNone("true")
}

func TestDevPrintsNoAddressesWithoutItsTable(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.exec("DROP TABLE skein_outbox")
	out, err := exec.CommandContext(t.Context(), built("skein"), "dev", "--listen", address(), "-o", "json", "--database", readerURL(d.address)).Output()
	if err == nil || len(out) > 0 {
		t.Errorf("got %q, %v", out, err)
	}
}
