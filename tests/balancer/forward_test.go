//go:build e2e

package balancer

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// withBackend starts two edges whose connections a backend records.
func withBackend(t *testing.T) (*backend, *fleet) {
	t.Helper()
	b := startBackend(t)
	handler := "--connect-handler=" + b.address
	f := plan{routerFlags: []string{handler}, edgeFlags: []string{handler, "--connect=handler"}}.start(t)
	f.startEdges(t, 2)
	return b, f
}

func TestOnlyTrustedProxiesReportTheClient(t *testing.T) {
	t.Parallel()
	b, f := withBackend(t)
	trusting := haproxy(t, "http.cfg", f.hosts(), "TRUSTED_PROXIES=10.0.0.0/8 127.0.0.0/8")
	for _, c := range []struct {
		lb              *balancer
		forwarded, want string
	}{
		{trusting, "192.0.2.1, 192.0.2.2", "192.0.2.2 https"},
		{trusting, "192.0.2.2:4711", "192.0.2.2 https"},
		{trusting, "2001:db8::1", "2001:db8::1 https"},
		{trusting, "unknown", "127.0.0.1 https"},
		{haproxy(t, "http.cfg", f.hosts(), "TRUSTED_PROXIES=127.0.0.1", "TRUSTED_HOPS=2"), "192.0.2.1,192.0.2.2,192.0.2.3", "192.0.2.2 https"},
		{haproxy(t, "http.cfg", f.hosts(), "TRUSTED_PROXIES=10.0.0.0/8"), "10.0.0.1", "127.0.0.1 http"},
		{nginx(t, "http.conf", f.hosts(), "# set_real_ip_from 10.", "set_real_ip_from 127.", "$scheme", "https"), "192.0.2.1, 192.0.2.2", "192.0.2.2 https"},
	} {
		conn, response, err := wsclient.Upgrade(t.Context(), c.lb.listen, wsclient.Path, http.Header{"X-Forwarded-For": {c.forwarded}, "X-Forwarded-Proto": {"https"}})
		if conn == nil {
			t.Fatalf("connect: %d, %v", response.Status, err)
		}
		_ = conn.Close()
		headers := map[string]string{}
		for _, h := range (<-b.came).GetXHeaders() {
			headers[h.GetName()] += h.GetValue()
		}
		if got := headers["x-forwarded-for"] + " " + headers["x-forwarded-proto"]; got != c.want {
			t.Errorf("%s with %q: the handler received %q, want %q", c.lb.ID, c.forwarded, got, c.want)
		}
	}
}

func TestLogsHaveNoTokens(t *testing.T) {
	t.Parallel()
	stopped, file := []string{newHost()}, filepath.Join(t.TempDir(), "log")
	for _, lb := range []*balancer{haproxy(t, "http.cfg", stopped), nginx(t, "http.conf", stopped, "failure if=$failed;", "failure; access_log "+file+" failure if=$failed;")} {
		if _, _, err := wsclient.Upgrade(t.Context(), lb.listen, wsclient.Path+"&token=confidential", nil); err != nil {
			t.Fatal(err)
		}
		var log string
		process.Eventually(t, timeout, lb.ID+" logs the request", func() bool {
			text, _ := os.ReadFile(file)
			log = lb.Output.String() + string(text)
			return strings.Contains(log, "GET /socket/websocket")
		})
		if strings.Contains(log, "confidential") {
			t.Errorf("%s logs the token: %s", lb.ID, log)
		}
	}
}
