package telemetry

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/testkit"
)

func TestHealthChecksFailWhileALoopIsStuck(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		tel := Nop()
		admin, loop := tel.Admin(nil, func() error { return nil }), tel.Loops.Add("reads sockets")
		for _, step := range []struct {
			name   string
			do     func()
			wait   time.Duration
			status int
			text   string
		}{
			{"idle", func() {}, time.Hour, 200, "ok"},
			{"slow", loop.Begin, proc.LoopLimit - time.Second, 200, "ok"},
			{"slow again", loop.Begin, proc.LoopLimit - time.Second, 200, "ok"},
			{"stuck", func() {}, time.Second, 503, "the loop that reads sockets is stuck for 10s"},
			{"recovered", loop.End, time.Hour, 200, "ok"},
			{"ended", func() { loop.Begin(); tel.Loops.Remove(loop) }, time.Hour, 200, "ok"},
		} {
			step.do()
			time.Sleep(step.wait) // virtual time
			for _, path := range []string{"/healthz", "/readyz"} {
				w := httptest.NewRecorder()
				admin.server.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
				if w.Code != step.status || strings.TrimSpace(w.Body.String()) != step.text {
					t.Errorf("%s: %s: %d %s", step.name, path, w.Code, w.Body)
				}
			}
		}
	})
}
