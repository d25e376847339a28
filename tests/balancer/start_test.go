//go:build e2e

package balancer

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// edited returns the path of a copy of a file in deploy/haproxy. change contains pairs of old and new texts.
func edited(t *testing.T, file string, change ...string) string {
	t.Helper()
	text := shipped(t, "haproxy/"+file)
	for pair := range slices.Chunk(change, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("%s does not contain %q", file, pair[0])
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}

	path := filepath.Join(t.TempDir(), file)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestStartingHAProxyReadsAllWeights makes the interval of the checks an hour, so that only checks at the start count.
func TestStartingHAProxyReadsAllWeights(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			var env []string
			for i, line := range []string{"up ready 100%", "up ready 1%", "up ready 1%"} {
				env = append(env, fmt.Sprintf("EDGE_%d=%s", i+1, newStub(t, line).host))
			}

			lb := launch(t, edited(t, file, "inter 1s", "inter 1h"), env...)
			lb.awaitWeights(t, "100", "1", "1")
		})
	}
}

// TestFirstChecksFollowDNS also lets only the first checks count. It stretches their time, which a busy machine needs.
func TestFirstChecksFollowDNS(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			hosts := []string{newStub(t, "up ready 1%").host, newStub(t, "up ready 1%").host}
			server := nameserver(t, hosts, 100*time.Millisecond)
			config := edited(t, file, "parse-resolv-conf", "nameserver test "+server,
				"inter 1s", "inter 1h", "max-spread-checks 200ms", "max-spread-checks 20s")

			lb := launch(t, config, "EDGES="+edgesName)
			lb.awaitWeights(t, "1", "1")
		})
	}
}
