//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// finding is one finding of skein doctor -o json.
type finding struct{ Check, Subject, Text, Do string }

// findings returns the findings of skein doctor.
func (f *fleet) findings(t *testing.T) []finding {
	t.Helper()
	stdout, stderr, code := run(t, "skein", f.at("doctor", "-o", "json")...)
	var report struct{ Findings []finding }
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		t.Fatalf("status %d, %v: %s%s", code, err, stdout, stderr)
	}
	return report.Findings
}

// names waits until doctor reports one of the checks for a subject.
func (f *fleet) names(t *testing.T, subject string, checks ...string) {
	t.Helper()
	began := time.Now()
	process.Eventually(t, time.Minute, fmt.Sprintf("doctor reports %v for %s", checks, subject), func() bool {
		return slices.ContainsFunc(f.findings(t), func(found finding) bool {
			return found.Subject == subject && slices.Contains(checks, found.Check)
		})
	})
	t.Logf("doctor reports %v for %s after %s", checks, subject, time.Since(began).Round(100*time.Millisecond))
}

func TestDoctorReportsFailures(t *testing.T) {
	backend := process.Addresses(t, 1)[0]
	f := startHandled(t, map[string]string{"chat": backend})
	f.names(t, backend, "handler-down")
	f.names(t, "edge-a", "single-edge")
	logged(t, f.routers[0].Process, `"msg":"handler fails"`, backend)
	serveHandler(t, backend, newHealthy())
	process.Eventually(t, time.Minute, "doctor does not report the handler any more", func() bool {
		return !slices.ContainsFunc(f.findings(t), func(found finding) bool { return found.Subject == backend })
	})
	logged(t, f.routers[0].Process, `"msg":"handler recovered"`, backend)

	f.routers[1].Kill(t)
	f.names(t, "router-2", "vanished-router", "unreachable-owner")
	f.names(t, "router-1", "single-router")
	f.edges[0].Kill(t)
	f.names(t, "edge-a", "vanished-edge")
}

func TestDoctorListsClientsThatCannotConnect(t *testing.T) {
	t.Parallel()
	f := plan{routers: 1, edges: 1, open: true}.start(t)
	e := f.edges[0]
	for _, url := range []string{"https://%s/", "http://%s/socket/websocket", "http://%s/live/longpoll", "http://%s/socket/longpoll?vsn=9.0.0"} {
		if resp, err := http.Get(fmt.Sprintf(url, e.listen)); err == nil {
			resp.Body.Close()
		}
	}
	for _, cause := range []string{"this port has no TLS", "pass the headers Upgrade", "no mount serves this path", "the parameter vsn"} {
		logged(t, e.Process, `"msg":"refused"`, cause)
		process.Eventually(t, time.Minute, "doctor shows: "+cause, func() bool {
			stdout, _, _ := run(t, "skein", f.at("doctor", "--for", "0s")...)
			return strings.Contains(stdout, cause)
		})
	}
}
