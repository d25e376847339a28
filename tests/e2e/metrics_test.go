//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// seriesWith returns the lines of a process's metrics that have all texts.
func seriesWith(p *process.Process, texts ...string) []string {
	return slices.DeleteFunc(strings.Split(adminPage(p, "/metrics"), "\n"), func(line string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) })
	})
}

func serverLabels(address string) string {
	host, port, _ := net.SplitHostPort(address)
	return fmt.Sprintf("server_address=%q,server_port=%q", host, port)
}

func TestMetricsForgetOnlyWhatHasGone(t *testing.T) {
	t.Parallel()
	handlers := map[string]string{
		"stays": serveHandler(t, anyPort, newHealthy()), "goes": serveHandler(t, anyPort, newHealthy()),
	}
	file := filepath.Join(t.TempDir(), "skein.yaml")
	configure := func(kinds ...string) {
		text := "handler_calls: 1024\nnamespaces:\n"
		for _, kind := range kinds {
			text += fmt.Sprintf("  - {topics: '%s:*', join: handler, push: relay, "+
				"handler: %q, timeout: %s, history: {size: 1}}\n",
				kind, handlers[kind], noTimeout)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("stays", "goes")
	f := plan{routers: 2, edges: 1, flags: func(string) []string { return []string{"--config", file} }}.start(t)
	e, remaining, leaving := f.edges[0], f.routers[0], f.routers[1]

	c := connect(t, e, func(message) {})
	for _, r := range f.routers {
		c.join(t, slices.Concat(f.ownedBy(t, r, "stays:", 3), f.ownedBy(t, r, "goes:", 3))...)
	}
	f.skein(t, "history", "clear", "stays:0", "--router", remaining.grpc) // one router calls the other

	type series struct {
		of     *process.Process
		labels string
	}
	gone := []series{
		{e.Process, serverLabels(leaving.grpc)}, {f.presence.Process, serverLabels(leaving.grpc)},
		{remaining.Process, serverLabels(leaving.grpc)}, {remaining.Process, serverLabels(handlers["goes"])},
		{remaining.Process, fmt.Sprintf("target=%q", handlers["goes"])}, {e.Process, `namespace="goes:*"`},
	}
	living := []series{
		{e.Process, serverLabels(remaining.grpc)}, {remaining.Process, serverLabels(handlers["stays"])},
		{remaining.Process, fmt.Sprintf("target=%q", handlers["stays"])}, {e.Process, `namespace="stays:*"`},
	}
	for _, s := range slices.Concat(gone, living) {
		process.Eventually(t, process.Patience, s.of.ID+" has "+s.labels, func() bool {
			return len(seriesWith(s.of, s.labels, "_count{")) > 0
		})
	}
	joins := func() (counts []string) {
		for _, s := range living {
			counts = append(counts, seriesWith(s.of, s.labels, "_count{", `oin"`)...)
		}
		return counts
	}
	before := joins()

	leaving.Stop(t)
	configure("stays")
	f.skein(t, "config", "reload")
	for _, s := range gone {
		process.Eventually(t, process.Patience, s.of.ID+" forgets "+s.labels, func() bool {
			return len(seriesWith(s.of, s.labels)) == 0 && len(seriesWith(s.of, "go_goroutines")) > 0
		})
	}
	if after := joins(); len(before) != len(living) || !slices.Equal(after, before) {
		t.Errorf("got the joins %q, want %q", after, before)
	}
}
