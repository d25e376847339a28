//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

func TestDoctorNamesTheSchemeThatAHandlerNeeds(t *testing.T) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	defer plain.Close()
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()
	withoutTLS, withTLS := plain.Listener.Addr().String(), secure.Listener.Addr().String()
	advice := map[string]string{
		withTLS:                 "begin its address with grpcs://",
		withoutTLS:              "use http://",
		"grpcs://" + withTLS:    "handler_tls_ca",
		"https://" + withTLS:    "handler_tls_ca",
		"grpcs://" + withoutTLS: "has no TLS",
		"https://" + withoutTLS: "has no TLS",
	}
	handlers := map[string]string{}
	for address := range advice {
		handlers[fmt.Sprint("app", len(handlers))] = address
	}
	f := startHandled(t, handlers)
	process.Eventually(t, time.Minute, "doctor gives the right advice for each address", func() bool {
		for _, found := range f.findings(t) {
			if strings.Contains(found.Do, advice[found.Subject]) {
				delete(advice, found.Subject)
			} else {
				t.Logf("got %+v, want %q", found, advice[found.Subject])
			}
		}
		return len(advice) == 0
	})
}
