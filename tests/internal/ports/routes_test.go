//go:build e2e

package ports

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/tests/process"
)

// Routes of these kinds are alike in all setups.
const (
	overLoopback = "loopback"
	noSession    = "no session" // anybody may call it, and the routes that follow show that it has opened nothing
	noRoute      = "no route"
)

// route is one request, and the calls of Handle in the source that it reaches, by their first argument.
type route struct {
	request  string
	column   string
	patterns []string
}

// routes has the rows of each HTTP port, apart from those of [apiRoutes].
func routes() map[string][]route {
	return map[string][]route{
		"admin": {
			{"GET /healthz", anybody, []string{`"GET /healthz"`}},
			{"GET /readyz", anybody, []string{`"GET /readyz"`}},
			{"GET /metrics", anybody, []string{`"GET /metrics"`}},
			{"GET /debug/pprof/heap", overLoopback, []string{`"GET /debug/pprof/"`}},
			{"GET /debug/pprof/cmdline", overLoopback, []string{`"GET /debug/pprof/cmdline"`}},
			{"GET /debug/pprof/profile?seconds=1", overLoopback, []string{`"GET /debug/pprof/profile"`}},
			{"GET /debug/pprof/symbol", overLoopback, []string{`"GET /debug/pprof/symbol"`}},
			{"GET /debug/pprof/trace?seconds=0.001", overLoopback, []string{`"GET /debug/pprof/trace"`}},
			{"DELETE /drain", noRoute, nil},
		},
		"http": {{"GET /openapi.json", anybody, []string{`"GET " + openAPIPath`}}},
		"listen": { // no caller has a token
			{"GET /readyz", anybody, []string{`"GET /readyz"`}},
			{"GET /socket/websocket?vsn=2.0.0", nobody, nil},
			{"GET /socket/sse?topic=realtime:a", nobody, nil},
			{"GET /socket/longpoll?vsn=2.0.0", nobody, []string{`pattern(p.path) + suffix`}},
			{"GET /socket/longpoll/?vsn=2.0.0", nobody, []string{`pattern(p.path) + suffix + "/{$}"`}},
			{"POST /api/broadcast/a/events/e", nobody, []string{`Path(b.Mount) + rest`}},
			{"GET /realtime/v1/", noRoute, []string{`supabase.Mount + "/"`}},
			{"GET /rest/v1/", noRoute, []string{`"/" + path + "/v1/"`}},
			{"GET /demo.json", noSession, []string{`"GET /demo.json"`}},
			{"GET /v1/history?topic=realtime:a", noRoute, nil},
			{"GET /debug/pprof/heap", noRoute, nil},
		},
		"dashboard": {
			{"GET /readyz", anybody, []string{`"GET /readyz"`}},
			{"GET /", anybody, []string{`"GET /{$}"`}},
			{"GET /dashboard", anybody, []string{`"GET /dashboard"`}},
			{"GET /dashboard/", anybody, []string{`"/dashboard/"`}},
			{"GET /assets/", noSession, []string{`"/assets/"`}},
			{"POST /dashboard/logout", noSession, []string{`"POST /dashboard/logout"`}},
			{"GET /dashboard/login/ticket/guess", noSession, []string{`"GET /dashboard/login/ticket/{ticket}"`}},
			{"GET /dashboard/login/oidc", noSession, []string{`"GET /dashboard/login/oidc"`}},
			{"GET /dashboard/login/oidc/callback?code=a&state=b", noSession, []string{`"GET " + callbackPath`}},
			{"POST /dashboard/login", noSession, []string{`"POST /dashboard/login"`}},
			{"GET /dashboard/session.json", dashboard, []string{`"GET /dashboard/session.json"`}},
			{"GET /dashboard/socket/websocket?vsn=2.0.0", dashboard, []string{`"/dashboard/socket/websocket"`}},
			{"GET /dashboard/socket/websocket/?vsn=2.0.0", dashboard, []string{`"/dashboard/socket/websocket/{$}"`}},
		},
	}
}

// apiRoutes says for each route of the HTTP API whether the narrow key is enough.
func apiRoutes() map[string]bool {
	return map[string]bool{
		"POST /v1/publish": true, "POST /v1/publish/batch": true, "POST /v1/publish/ordered": true,
		"POST /v1/subscribe": false, "GET /v1/history": false, "POST /v1/history/clear": false,
		"POST /v1/disconnect": false, "POST /v1/channels/close": false, "POST /v1/presence/list": false,
		"POST /v1/presence/count": false, "POST /v1/presence/watch": false, "POST /v1/presence/online": false,
	}
}

// callRoutes requests each route of a port as each caller.
func (f *fleet) callRoutes(t *testing.T, e endpoint) {
	t.Helper()
	rows := routes()[e.option]
	if e.option == "listen" && f.command == "dev" { // this port also has the dashboard
		rows = append(rows, routes()["dashboard"]...)
	}

	for _, c := range f.callers() {
		v := f.visit(t, e, c)
		for _, r := range rows {
			takesASecond := strings.HasSuffix(r.request, "seconds=1") && f.host == loopback
			if takesASecond && c != stranger {
				continue
			}
			f.judgeRoute(t, e, r, c, v.request(t, r.request))
		}
		if e.option == "http" {
			f.callAPI(t, e, c, v)
		}
	}
}

func (f *fleet) judgeRoute(t *testing.T, e endpoint, r route, c caller, status int) {
	t.Helper()
	what, n := e.String()+" "+r.request, need{column: r.column}
	switch r.column {
	case noSession:
		return
	case noRoute:
		if status != http.StatusNotFound {
			t.Errorf("%s has the status %d, want 404", what, status)
		}
		return
	case overLoopback:
		n.column = map[string]string{loopback: anybody, private: nobody}[f.host]
	case dashboard:
		f.judgeAddress(t, dashboard, e.address)
	}

	unready := r.request == "GET /readyz" && status == http.StatusServiceUnavailable
	if status >= http.StatusBadRequest && !isRefusal(status) && !unready {
		t.Errorf("%s has the status %d for %s, so the request does not fit the route", what, status, c.name)
	}
	f.judge(t, what, n, c, !isRefusal(status))
}

// callAPI sends an empty request to each route of the OpenAPI document.
func (f *fleet) callAPI(t *testing.T, e endpoint, c caller, v *visitor) {
	t.Helper()
	f.judgeAddress(t, httpAPI, e.address)

	var document struct {
		Paths map[string]map[string]any `json:"paths"`
	}
	v.request(t, "GET /openapi.json")
	must(t, json.Unmarshal(v.body, &document))

	rows := apiRoutes()
	for path, operations := range document.Paths {
		for method := range operations {
			request := strings.ToUpper(method) + " " + path
			publisher, listed := rows[request]
			if !listed {
				t.Errorf("%s serves %s, which has no row in apiRoutes", e, request)
			}
			delete(rows, request)
			f.judge(t, e.String()+" "+request, need{httpAPI, publisher}, c, !isRefusal(v.request(t, request)))
		}
	}
	for request := range rows {
		t.Errorf("%s has a row, but %s does not serve it", request, e)
	}
}

func isRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// visitor presents the credential of a caller in each way that a port accepts, and keeps what a login gives it.
type visitor struct {
	client *http.Client
	origin string
	key    string

	cookies []*http.Cookie
	token   string // of a session of the dashboard
	body    []byte // of the latest response
}

func (f *fleet) visit(t *testing.T, e endpoint, c caller) *visitor {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true}
	v := &visitor{origin: "http://" + e.address, key: c.key, client: &http.Client{
		Transport: transport, Timeout: process.Patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}

	if f.tls && e.option == "http" {
		files, err := tlsfiles.Load(f.tlsOf(c), slog.New(slog.DiscardHandler))
		must(t, err)
		transport.TLSClientConfig = files.BackendConfig()
		transport.TLSClientConfig.ServerName = f.files.Name
		v.origin = "https://" + e.address
	}
	return v
}

// request sends a request such as "GET /readyz", and returns its status.
func (v *visitor) request(t *testing.T, line string) int {
	t.Helper()
	response, err := v.client.Do(v.prepare(t, line))
	must(t, err)
	defer response.Body.Close()

	v.cookies = slices.Concat(response.Cookies(), v.cookies)
	if response.StatusCode == http.StatusSwitchingProtocols {
		return response.StatusCode
	}
	v.body, err = io.ReadAll(response.Body)
	must(t, err)

	var fields struct {
		Status int    `json:"status"`
		Token  string `json:"token"`
	}
	_ = json.Unmarshal(v.body, &fields) // most responses have other contents
	switch {
	case strings.Contains(line, "/longpoll") && fields.Status == http.StatusGone: // it has opened a session
		return http.StatusOK
	case strings.Contains(line, "/longpoll"):
		return fields.Status
	case strings.HasSuffix(line, "/session.json"):
		v.token = fields.Token
	}
	return response.StatusCode
}

func (v *visitor) prepare(t *testing.T, line string) *http.Request {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	body := map[string]string{http.MethodPost: "{}"}[method]
	if path == "/dashboard/login" {
		body = `{"key": "` + v.key + `"}`
	}
	request, err := http.NewRequestWithContext(t.Context(), method, v.origin+path, strings.NewReader(body))
	must(t, err)

	request.Header.Set("Content-Type", "application/json")
	if v.key != "" {
		request.Header.Set("Authorization", "Bearer "+v.key)
	}
	for _, cookie := range v.cookies {
		request.AddCookie(cookie)
	}

	if strings.Contains(path, "/websocket") {
		request.Header.Set("Connection", "Upgrade")
		request.Header.Set("Upgrade", "websocket")
		request.Header.Set("Sec-WebSocket-Version", "13")
		request.Header.Set("Sec-WebSocket-Key", base64.StdEncoding.EncodeToString(make([]byte, 16)))
	}
	if strings.Contains(path, "/websocket") && v.token != "" {
		bearer := phx.TokenPrefix + base64.RawURLEncoding.EncodeToString([]byte(v.token))
		request.Header.Set("Sec-WebSocket-Protocol", "phoenix, "+bearer)
	}
	return request
}

// The two remaining programs have one port each, which no setting of the table changes.
func TestCommandsWithAPortAdmitNoStranger(t *testing.T) {
	f := setups()["a fleet on loopback without API keys"].start(t, nil)
	for _, c := range []struct {
		option, ready string
		args          []string
	}{
		{"dashboard", "/dashboard/login/ticket/", []string{"dashboard", "--no-browser", "--listen=" + loopback + ":7000"}},
		{"admin", "connection refused", append(commands()["outbox"][1:], "--admin="+loopback+":7000")},
	} {
		t.Run(c.args[0], func(t *testing.T) {
			p := process.New(t, c.args[0], process.Built(t, "skein"), "", c.args...).With("HOME=" + t.TempDir())
			p.Launch(t)
			process.Eventually(t, process.Patience, "the command has opened its port", func() bool {
				p.Alive(t)
				return strings.Contains(p.Output.String(), c.ready)
			})

			f.row = map[string]string{dashboard: nobody}
			f.callRoutes(t, endpoint{c.option, loopback + ":7000", p})
		})
	}
}
