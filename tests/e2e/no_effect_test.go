//go:build e2e

package e2e

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func (f *fleet) hasFinding(t *testing.T, check string) bool {
	t.Helper()
	return slices.ContainsFunc(f.findings(t), func(found finding) bool { return found.Check == check })
}

func TestLostSpansAreNamed(t *testing.T) {
	t.Parallel()
	var locked atomic.Bool
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if locked.Load() {
			http.Error(w, "the key has expired", http.StatusUnauthorized)
		}
	}))
	t.Cleanup(collector.Close)
	endpoint := collector.URL + "/v1/traces"
	flags := func(string) []string { return []string{"--otlp-endpoint", endpoint, "--trace-ratio", "0"} }
	f := plan{routers: 1, edges: 1, open: true, flags: flags}.start(t)
	trace := func(args ...string) string {
		stdout, stderr, _ := run(t, "skein", f.at(append([]string{"trace"}, args...)...)...)
		return stdout + stderr
	}
	locked.Store(true)
	trace("room:1")
	f.skein(t, "publish", "room:1", "news", "{}")
	process.Eventually(t, process.Patience, "skein trace quotes the error of the export", func() bool {
		return strings.Contains(trace(), "the key has expired)")
	})
	f.names(t, endpoint, "spans-lost")
	locked.Store(false)
	f.skein(t, "publish", "room:1", "news", "{}")
	process.Eventually(t, process.Patience, "the finding ends", func() bool {
		return !strings.Contains(trace(), "lost") && !f.hasFinding(t, "spans-lost")
	})
}

func TestAVariableOnTheWrongServiceIsNamed(t *testing.T) {
	t.Parallel()
	f := plan{routers: 1, edges: 1, open: true}.start(t)
	give := func(p *process.Process) {
		p.Stop(t)
		p.With("SKEIN_MAX_JOINS=7").Start(t)
	}
	give(f.presence.Process)
	f.names(t, "SKEIN_MAX_JOINS", "ignored-variable")
	give(f.edges[0].Process)
	if f.hasFinding(t, "ignored-variable") {
		t.Errorf("the edge has the variable too, but doctor reports %v", f.findings(t))
	}
}
