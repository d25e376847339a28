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

func TestLostSpansAreNamedWithoutAnyMessage(t *testing.T) {
	t.Parallel()
	var locked atomic.Bool
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if locked.Load() {
			http.Error(w, "the key has expired", http.StatusUnauthorized)
		}
	}))
	t.Cleanup(collector.Close)
	endpoint := collector.URL + "/v1/traces"
	flags := func(name string) []string {
		if strings.Contains(name, "presence") { // skein trace does not turn its tracing on
			return []string{"--otlp-endpoint", endpoint}
		}
		return []string{"--otlp-endpoint", endpoint, "--trace-ratio", "0"}
	}
	f := plan{routers: 1, edges: 1, open: true, flags: flags}.start(t)
	trace := func(args ...string) string {
		stdout, stderr, _ := run(t, "skein", f.at(append([]string{"trace"}, args...)...)...)
		return stdout + stderr
	}
	locked.Store(true)
	if got := trace("room:1"); !strings.Contains(got, "Traces are lost") {
		t.Errorf("the first skein trace does not name the loss:\n%s", got)
	}
	process.Eventually(t, process.Patience, "skein trace quotes the error of all processes", func() bool {
		return strings.Contains(trace(), "the key has expired) (reported by edge-a, presence-1, router-1)")
	})
	f.names(t, endpoint, "spans-lost")
	locked.Store(false)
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
