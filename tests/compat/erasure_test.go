//go:build e2e

package compat

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

const password = "hunter2-"

func TestErasureAsInTheManual(t *testing.T) {
	t.Parallel()
	a := process.Addresses(t, 4)
	skein, api := current(t)+"/skein", a[2]
	server := process.New(t, "dev", skein, a[0], "dev", "--config", configFile(t, withHistory), "--log-level", "info",
		"--admin", a[0], "--listen", a[1], "--http", api, "--grpc", a[3], "--presence-grpc", "")
	server.Start(t)
	hasOnly := func(events int, text string) {
		t.Helper()
		_, got := call(t, "GET", api+"/v1/history?topic=room:1", "")
		if strings.Count(got, `"event"`) != events || !strings.Contains(got, text) {
			t.Errorf("got %s, want %d events and %s", got, events, text)
		}
	}

	run(t, skein, "publish", "--router", a[3], "room:1", "message", fmt.Sprintf(`{"text": %q}`, password))
	hasOnly(1, password)
	page := read(t, process.Root()+"/docs/erase-a-history.md")
	for _, command := range regexp.MustCompile(`(?m)^curl .*`).FindAllString(page, -1) {
		run(t, "sh", "-c", strings.Replace(command, "127.0.0.1:5002", api, 1)+" --fail-with-body")
	}
	hasOnly(1, "redacted")

	printed := run(t, skein, "history", "clear", "room:1", "--router", a[3])
	if printed != "Cleared the history of room:1." {
		t.Errorf("the command printed %q", printed)
	}
	hasOnly(0, `"messages":[]`)
	process.Eventually(t, process.Patience, "both calls are audited", func() bool {
		return len(regexp.MustCompile(`audit.*ClearHistory.*room:1`).FindAllString(server.Output.String(), -1)) == 2
	})
}
