//go:build e2e

package compat

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/tests/process"
)

func TestStepLocalProxyWithoutKeys(t *testing.T) {
	t.Parallel()
	const refused, open = "API 401, dashboard 401", "API 200, dashboard 200"
	step := upgradeStep{outcomes: []string{refused, open}, before: open, after: refused, now: refused}
	step.check(t, func(t *testing.T, programs string) string {
		const message = `{"topic":"room:1","event":"e"}`
		keyed := newServer(t, programs, fmt.Sprintf("%sapi_keys: [{name: app, sha256: %s, scopes: [publish]}]",
			withHistory, apikey.SHA256("key")))
		keyed.Start(t)
		if got := statusOf("/v1/publish", message, "Authorization: Bearer key")(t, forward(t, keyed.http)); got != "200" {
			t.Errorf("after the step, a publish gets %s", got)
		}
		s := newServer(t, programs, withHistory)
		s.Start(t)
		api := statusOf("/v1/publish", message)(t, forward(t, s.http))
		dashboard := statusOf("/dashboard/session.json", "")(t, forward(t, s.dashboard))
		return fmt.Sprintf("API %s, dashboard %s", api, dashboard)
	})
}

// forward starts a proxy that adds X-Forwarded-For, and returns its address.
func forward(t *testing.T, target string) string {
	t.Helper()
	proxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

const (
	cleanProxy  = "no log has the token, and errors of the application stay"
	hiddenError = "an error of the application becomes 200"
	loggedToken = "a log has the token"
)

// The recipes of each version run while both Skein and the application are down.
func TestStepCopiedProxyRecipes(t *testing.T) {
	t.Parallel()
	outcomes := []string{cleanProxy, hiddenError, loggedToken}
	t.Run("nginx", func(t *testing.T) {
		step := upgradeStep{outcomes: outcomes, before: loggedToken, after: cleanProxy, now: cleanProxy}
		step.check(t, func(t *testing.T, programs string) string {
			a, dir := process.Addresses(t, 2), t.TempDir()
			config := fmt.Sprintf(`daemon off; master_process off; pid %s/pid; error_log stderr; events {}
				http { access_log %[1]s/access.log; server { listen %s; location / { proxy_pass http://%s; } %s } }`,
				dir, a[0], a[1], recipe(t, programs, "nginx", a[1]))
			nginx := process.New(t, "nginx", "sh", "", "-c", `PATH=$PATH:/usr/sbin exec nginx -e stderr -c "$0"`,
				configFile(t, config))
			return duringOutage(t, nginx, a[0], dir+"/access.log")
		})
	})
	t.Run("Caddy", func(t *testing.T) {
		tool := process.Root() + "/.ci/tool"
		run(t, tool, "caddy", "version") // installs it
		step := upgradeStep{outcomes: outcomes, before: loggedToken, after: hiddenError, now: cleanProxy}
		step.check(t, func(t *testing.T, programs string) string {
			a, dir := process.Addresses(t, 2), t.TempDir()
			config := strings.Replace(recipe(t, programs, "caddy", a[1]), "app.example", "http://"+a[0], 1)
			config, hasOptions := strings.CutPrefix(config, "{\n")
			if !hasOptions {
				config = "}\n" + config
			}
			config = "{\nadmin off\npersist_config off\ndefault_bind " + process.Host() + "\n" + config
			caddy := process.New(t, "caddy", tool, "", "caddy", "run", "--adapter", "caddyfile", "--config",
				configFile(t, config))
			return duringOutage(t, caddy.With("XDG_DATA_HOME="+dir).AsGroup(), a[0], "")
		})
	})
}

// recipe returns the first block of a language in the page for one server, with another upstream.
func recipe(t *testing.T, programs, language, upstream string) string {
	t.Helper()
	page := read(t, sources(t, programs)+"/docs/one-server.md")
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)
	if block == nil {
		t.Fatalf("the page has no recipe for %s", language)
	}
	return strings.NewReplacer("127.0.0.1:4000", upstream, "127.0.0.1:8000", upstream).Replace(block[1])
}

// duringOutage starts a proxy, and sends it requests for Skein and for the application. log may be empty.
func duringOutage(t *testing.T, proxy *process.Process, address, log string) string {
	t.Helper()
	const token = "s3cr3t-token"
	proxy.Launch(t)
	process.Eventually(t, process.Patience, "the proxy responds", func() bool {
		proxy.Alive(t)
		resp, err := http.Get("http://" + address)
		return err == nil && resp.Body.Close() == nil
	})
	statusOf("/socket/websocket?vsn=2.0.0&token="+token, "")(t, address)
	status := statusOf("/api/chat", "{}", "Accept: application/json, text/event-stream")(t, address)
	proxy.Signal(t, syscall.SIGTERM) // so that its logs are complete
	switch {
	case strings.Contains(proxy.Output.String()+read(t, cmp.Or(log, os.DevNull)), token):
		return loggedToken
	case status != "502":
		return "an error of the application becomes " + status
	}
	return cleanProxy
}
