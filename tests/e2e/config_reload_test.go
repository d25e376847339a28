//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// TestFleetShowsWhatItRuns makes a namespace private, and forgets one edge.
func TestFleetShowsWhatItRuns(t *testing.T) {
	t.Parallel()
	const secret = "a-secret-of-the-gateway-that-nobody-may-see"
	dir := t.TempDir()
	write := func(rule string, ids ...string) {
		for _, id := range ids {
			text := fmt.Sprintf("handler_headers: [\"X-Key: %s-%s\"]\nnamespaces: [{topics: \"room:*\", join: open, push: %s}]\n", secret, rule[:4], rule)
			if err := os.WriteFile(filepath.Join(dir, id), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	f := plan{routers: 2, edges: 3, flags: func(id string) []string {
		write("relay", id)
		return []string{"--config", filepath.Join(dir, id)}
	}}.start(t)
	var output string
	await := func(command string, patterns ...string) {
		t.Helper()
		process.Eventually(t, time.Minute, fmt.Sprintf("skein %s prints %q", command, patterns), func() bool {
			output, _, _ = run(t, "skein", f.at(strings.Fields(command)...)...)
			return matchesAll(output, patterns)
		})
	}
	reload := func(wantCode int, patterns ...string) {
		t.Helper()
		stdout, stderr, code := run(t, "skein", f.at("config", "reload", "--timeout", "20s")...)
		if code != wantCode || !matchesAll(stdout, patterns) {
			t.Fatalf("exit %d, want %d and %q:\n%s%s", code, wantCode, patterns, stdout, stderr)
		}
	}
	await("doctor --for 0s", "Nothing is wrong: checked 2 routers, 1 presence instance and 3 edges")

	write("deny", "router-1", "edge-a", "edge-b")
	key := regexp.QuoteMeta(`namespaces["room:*"].push`)
	reload(0, "router-1 +router +applied +handler_headers, "+key, "presence-1 +presence +unchanged", "edge-b +edge +applied +"+key, "edge-c +edge +unchanged", "Warning: the rules of edge-c")
	await("doctor --for 0s", "the rules of edge-c differ from those of edge-a, edge-b: "+key, "the rules of router-2 differ from those of router-1: handler_headers")
	if strings.Contains(output, secret) {
		t.Errorf("doctor shows a secret:\n%s", output)
	}
	logged(t, f.routers[0].Process, `"msg":"audit"`, "ConfigService/Reload")
	logged(t, f.edges[0].Process, `"msg":"configuration reloaded"`, `"by":"127.0.0.1:`)
	process.Eventually(t, time.Minute, "presence exports the difference", func() bool {
		response, err := new(http.Client).Get("http://" + f.presence.Admin + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		metrics, _ := io.ReadAll(response.Body)
		return matchesAll(string(metrics), []string{`skein_fleet_rule_differences\{key="namespaces.*\.push".*process="edge-c"\} 1`, `skein_fleet_rule_differences\{.*process="edge-a"\} 0`})
	})

	write("members", "edge-c")
	reload(1, "edge-c +edge +rejected .*members", "edge-a +edge +unchanged")
	write("deny", "router-2", "edge-c")
	reload(0, "edge-c +edge +applied")
	await("doctor --for 0s", "Nothing is wrong")
}

// The presence instance of skein dev has no port here, which is no failure.
func TestConfigReloadTakesDevAsOneProcess(t *testing.T) {
	t.Parallel()
	a, file := process.Addresses(t, 2), filepath.Join(t.TempDir(), "skein.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("max_joins: 5\n")
	newProcess(t, "dev", "skein", a[0], "dev", "--listen", a[0], "--grpc", a[1], "--config", file).Start(t)
	write("max_joins: 6\n")
	stdout, stderr, code := run(t, "skein", "config", "reload", "--router", a[1], "--timeout", "20s")
	if code != 0 || !matchesAll(stdout, []string{`^NODE.*\n.* applied +max_joins\n$`}) {
		t.Errorf("exit %d:\n%s%s", code, stdout, stderr)
	}
}

func matchesAll(text string, patterns []string) bool {
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			return false
		}
	}
	return true
}
