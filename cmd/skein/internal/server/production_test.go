package server

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/tests/wsclient"
)

func source(t *testing.T, text string, args ...string) conf.Source {
	t.Helper()
	file := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return conf.Source{Args: append([]string{"--config", file}, args...), Getenv: func(string) string { return "" }, Alone: true}
}

// served is a running skein serve.
type served struct {
	addresses

	t       *testing.T
	file    string
	hangups chan os.Signal
	stop    context.CancelFunc
}

func loadProduction(src conf.Source) (*reload.Reloader[Production], error) {
	reloader, _, err := reload.Load(DefaultProduction, src, ownOptions[Production])
	return reloader, err
}

// serve starts skein serve with an API that needs no key.
func serve(t *testing.T, text string) *served {
	t.Helper()
	return serveOnly(t, "api_keys: []\nhandler_calls: 1024\n"+text)
}

// serveOnly starts skein serve with a file that has nothing but the text.
func serveOnly(t *testing.T, text string) *served {
	t.Helper()
	args := []string{"-o", "json"}
	for _, option := range []string{"listen", "grpc", "http", "presence-grpc", "admin", "dashboard"} {
		args = append(args, "--"+option, "127.0.0.1:0")
	}
	src := source(t, text, args...)
	reloader, err := loadProduction(src)
	if err != nil {
		t.Fatal(err)
	}
	f := newReloading(reloader)
	ctx, cancel := context.WithCancel(context.Background())
	s := &served{t: t, file: src.Args[1], hangups: make(chan os.Signal), stop: cancel}
	r, w := io.Pipe()
	go func() { w.CloseWithError(f.Run(ctx, s.hangups, w, io.Discard)) }()
	t.Cleanup(func() {
		cancel()
		if rest, err := io.ReadAll(r); err != nil || len(rest) > 0 {
			t.Errorf("stopping: %q, %v", rest, err)
		}
	})
	if err := json.NewDecoder(r).Decode(&s.addresses); err != nil {
		t.Fatal(err)
	}
	return s
}

func open(t *testing.T, address string) *wsclient.Conn {
	t.Helper()
	c, err := wsclient.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func next(t *testing.T, c *wsclient.Conn) string {
	t.Helper()
	_, data, err := c.Read()
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func joins(t *testing.T, c *wsclient.Conn, topic string) bool {
	t.Helper()
	if err := c.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)); err != nil {
		t.Fatal(err)
	}
	return strings.Contains(next(t, c), `"status":"ok"`)
}

func TestOtherMachinesNeedAKeyAndTLS(t *testing.T) {
	_, hash := apikey.Make()
	words := strings.NewReplacer("; ", "\n", "KEYS", "api_keys: [{name: a, sha256: '"+hash+"', scopes: [admin]}]", "TLS", "tls_cert: a\ntls_key: b\ntls_ca: c")
	for text, want := range map[string]string{
		`tls_cert: a; tls_key: b`:                                              "set public-tls-cert",
		`listen: ":443"; api_keys: []`:                                         "",
		`http: ":5002"; insecure: true; api_keys: []`:                          "http: :5002: other machines could call it without a key",
		`http: ":5002"; TLS`:                                                   "without a key",
		`http: ":5002"; KEYS`:                                                  "without TLS",
		`http: ":5002"; KEYS; insecure: true`:                                  "",
		`http: ":5002"; KEYS; TLS`:                                             "",
		`grpc: "192.0.2.1:5000"; insecure: true; api_keys: []`:                 "without a key",
		`grpc: ":5000"; TLS`:                                                   "",
		`presence_grpc: "[::]:6000"; insecure: true; api_keys: []`:             "without a key",
		`admin: ":4001"; KEYS`:                                                 "",
		`dashboard: ":6002"; insecure: true; api_keys: []`:                     "without a login",
		`dashboard: ":6002"; KEYS`:                                             "without TLS",
		`dashboard_url: "https://skein.example"; api_keys: []`:                 "without a login",
		`dashboard_url: "https://skein.example"; insecure: true; api_keys: []`: "without a login",
		`dashboard_url: "https://skein.example"; KEYS`:                         "",
	} {
		_, err := loadProduction(source(t, words.Replace(text)))
		if strings.Contains(fmt.Sprint(err), "oidc-issuer, or set insecure") {
			t.Errorf("%s: the advice does not help: %v", text, err)
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestServeOffersOnlyWhatItsFileNames(t *testing.T) {
	s := serve(t, "join_rejection_delay: 0s\n")
	for _, path := range []string{"/", "/demo.json", "/dashboard/", "/dashboard/session.json", "/metrics"} {
		if code, _ := get(t, "http://"+s.Listen+path); code != http.StatusNotFound {
			t.Errorf("clients get status %d at %s", code, path)
		}
	}
	for _, url := range []string{s.Admin + "/healthz", s.Admin + "/readyz", s.Admin + "/metrics", s.Dashboard + "/dashboard/session.json", s.HTTP + "/openapi.json"} {
		if code, body := get(t, "http://"+url); code != http.StatusOK {
			t.Errorf("%s: %d %s", url, code, body)
		}
	}
	c := open(t, s.Listen)
	if joins(t, c, "room:lobby") || joins(t, c, "presence:lobby") {
		t.Error("a topic without a namespace was joined")
	}
	const rooms = "api_keys: []\njoin_rejection_delay: 0s\nnamespaces: [{topics: 'room:*', join: open, push: relay}]\n...\n"
	if err := os.WriteFile(s.file, []byte(rooms), 0o600); err != nil {
		t.Fatal(err)
	}
	s.hangups <- syscall.SIGHUP
	s.hangups <- syscall.SIGHUP // it is received when the first reload is complete
	if joins(t, c, "other:1") || !joins(t, c, "room:lobby") {
		t.Error("the socket does not follow the reloaded namespaces")
	}
}

// With keys but without TLS, a router of a fleet lets every caller act as an edge.
func TestKeysAlsoProtectTheCallsBetweenServices(t *testing.T) {
	key, hash := apikey.Make()
	s := serveOnly(t, "namespaces: [{topics: a, join: open, push: relay, history: {size: 1}}]\napi_keys: [{name: a, sha256: '"+hash+"', scopes: [inspect]}]\n")
	if !joins(t, open(t, s.Listen), "a") {
		t.Error("the edge cannot call its router")
	}
	for _, options := range [][]grpc.DialOption{nil, {apikey.Send(key)}} {
		conn, err := rpc.Dial(s.GRPC, options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, err = meshv1.NewMeshServiceClient(conn).ReadHistory(t.Context(), &meshv1.ReadHistoryRequest{Topic: "a"})
		if status.Code(err) != codes.Unauthenticated {
			t.Errorf("a call of an edge: %v", err)
		}
		_, err = adminv1.NewAdminServiceClient(conn).ListMembers(t.Context(), &adminv1.ListMembersRequest{})
		if (err == nil) != (options != nil) {
			t.Errorf("with %d keys: %v", len(options), err)
		}
	}
	if code, _ := get(t, "http://"+s.Dashboard+"/dashboard/session.json"); code != http.StatusUnauthorized {
		t.Errorf("the dashboard needs no login: %d", code)
	}
}

func TestServeWithTLS(t *testing.T) {
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "skein"})
	s := serveOnly(t, fmt.Sprintf("namespaces: [{topics: a, join: open, push: relay}]\npublic_tls_cert: %s\npublic_tls_key: %s\ntls_cert: %[1]s\ntls_key: %[2]s\ntls_ca: %s\n", files.Cert, files.Key, files.CA))
	operator, err := tlsfiles.Load(files, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := tls.Dial("tcp", s.Listen, operator.BackendConfig())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	c, _, err := wsclient.UpgradeOver(raw, s.Listen, "/socket/websocket?vsn=2.0.0", nil)
	if err != nil || !joins(t, c, "a") || !strings.HasPrefix(s.Socket, "wss://") {
		t.Errorf("a client cannot join at %s: %v", s.Socket, err)
	}
	for _, options := range [][]grpc.DialOption{nil, {grpc.WithTransportCredentials(operator.ClientCredentials(nil))}} {
		conn, err := rpc.Dial(s.GRPC, options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, err = adminv1.NewAdminServiceClient(conn).GetNode(t.Context(), &adminv1.GetNodeRequest{Node: "serve-edge"})
		if (err == nil) != (options != nil) {
			t.Errorf("with %d certificates: %v", len(options), err)
		}
	}
}

func TestServeRepliesToAPushBeforeItStops(t *testing.T) {
	called, release := make(chan struct{}), make(chan struct{})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/push") {
			close(called)
			<-release
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"reply":{"status":"ok","response":{"stored":true}}}`)
	}))
	t.Cleanup(backend.Close)
	s := serve(t, "drain_deadline: 1m\nnamespaces: [{topics: a, join: open, push: handler, timeout: 50s, handler: '"+backend.URL+"'}]\n")
	busy, idle := open(t, s.Listen), open(t, s.Listen)
	if !joins(t, busy, "a") || busy.Text(`["1","2","a","say",{}]`) != nil {
		t.Fatal("cannot push")
	}
	<-called
	s.stop()
	code, err := idle.Ending(time.Minute)
	close(release)
	if code != 1012 {
		t.Errorf("the idle client got %d, %v", code, err)
	}
	if reply := next(t, busy); !strings.Contains(reply, `"stored":true`) {
		t.Errorf("the push got %s", reply)
	}
	if code, err := busy.Ending(time.Minute); code != 1012 {
		t.Errorf("the busy client got %d, %v", code, err)
	}
}

func TestDevStopsWithoutWaitingForClients(t *testing.T) {
	f := start(t, func(c *Config) { c.Edge.Wait = time.Hour })
	address := f.find(t, `ws://([^/]+)/socket`)
	silent := open(t, address)
	joins(t, silent, "room:1")
	get(t, "http://"+address+"/socket/longpoll?vsn=2.0.0")
	if _, err := f.stop(); err != nil {
		t.Error(err)
	}
	if code, err := silent.Ending(time.Minute); code != 1012 {
		t.Errorf("the client got %d, %v", code, err)
	}
}

func TestTheDemoNamesWhatKeepsItOut(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte(oldSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"connect: token": "connect is token",
		"connect: open\nnamespaces: [{topics: 'ticket:*', join: open, push: relay}]": "no namespace contains room:lobby",
		"connect: open\nnamespaces: [{topics: 'room:*', join: token, push: relay}]":  "needs a token",
	} {
		f := start(t, func(c *Config) {
			if err := conf.Load(c, source(t, text+"\ntoken_secrets: "+keys)); err != nil {
				t.Fatal(err)
			}
		})
		_, info := get(t, f.find(t, `Demo +(\S+)`)+"/demo.json")
		if !strings.Contains(f.banner, want) || !strings.Contains(info, want) {
			t.Errorf("%s: no %q in\n%s\n%s", text, want, f.banner, info)
		}
		f.stop()
	}
}

func TestSocketsOfTheDashboardAreNotRejections(t *testing.T) {
	f := start(t, func(c *Config) { c.Admin = "127.0.0.1:0" })
	defer f.stop()
	address := f.find(t, `ws://([^/]+)/socket`)
	_, text := get(t, "http://"+address+"/dashboard/session.json")
	var session struct{ Token string }
	if err := json.Unmarshal([]byte(text), &session); err != nil {
		t.Fatal(err)
	}
	header := http.Header{"Sec-Websocket-Protocol": {"phoenix, base64url.bearer.phx." + base64.RawURLEncoding.EncodeToString([]byte(session.Token))}}
	for status := 0; status != http.StatusSwitchingProtocols; { // the dashboard can be ready later than the edge
		c, response, err := wsclient.Upgrade(t.Context(), address, "/dashboard/socket/websocket?vsn=2.0.0", header)
		status = response.Status
		if err != nil || status != http.StatusSwitchingProtocols && status != http.StatusServiceUnavailable {
			t.Fatalf("%+v, %v", response, err)
		}
		if c != nil {
			c.Close()
		}
	}
	wsclient.Upgrade(t.Context(), address, "/wrong/websocket?vsn=2.0.0", nil)
	if _, metrics := get(t, f.find(t, `Admin +(\S+)`)); !strings.Contains(metrics, `skein_socket_refusals_total{reason="path"} 1`+"\n") {
		t.Errorf("want one rejected socket in\n%s", metrics)
	}
}

func TestCheckPrintsWarningsAndReadsFiles(t *testing.T) {
	for text, want := range map[string]string{
		"events_handler: http://127.0.0.1:1":                     "warning: handler-secret: it is empty",
		"log_level: info":                                        "warning: namespaces: is empty",
		`namespaces: [{topics: "{tenant}:orders", push: relay}]`: "there are no keys to verify tokens",
		"public_tls_cert: a.crt\npublic_tls_key: a.key":          "a.crt",

		"namespaces: [{topics: a, join: open, push: relay, presence: {key: claims.sub}}]": "let a connect handler return",
	} {
		var out strings.Builder
		src := source(t, text, "--api-keys=[]", "--handler-calls=8")
		src.Stderr = &out
		reloader, err := loadProduction(src)
		if err != nil {
			t.Fatal(err)
		}
		err = reloader.Check(t.Context(), checkOptions[Production])
		if got := fmt.Sprint(&out, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s", text, got)
		}
	}
}
