package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/rpc"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func load(t *testing.T, cfg *Config, env map[string]string) {
	t.Helper()
	src := conf.Source{Name: "skein dev", Alone: true, Getenv: func(name string) string { return env[name] }}
	for name, value := range env {
		src.Environ = append(src.Environ, name+"="+value)
	}
	if err := conf.Load(cfg, src); err != nil {
		t.Fatal(err)
	}
}

func TestOptionsOfAllServicesApplyOrCauseAWarning(t *testing.T) {
	cfg := Default()
	load(t, &cfg, map[string]string{
		"SKEIN_HISTORY_STORE": "redis://127.0.0.1:1", "SKEIN_MAX_LIFETIME": "1d", "SKEIN_HANDLER_CALLS": "7", "SKEIN_MIN_MOVES": "3", "SKEIN_TLS_CA": "ca.crt",
	})
	e, r, p := cfg.plan().edge, cfg.plan().router, cfg.plan().presence
	if r.HistoryStore != "redis://127.0.0.1:1" || e.MaxLifetime != 24*time.Hour || r.HandlerCalls != 7 || p.MinMoves != 3 {
		t.Errorf("got %+v\n%+v\n%+v", e, r, p)
	}
	if w := conf.Warnings(&e); len(w) != 1 || !strings.HasPrefix(w[0].String(), "tls_ca: is ignored by skein dev") {
		t.Errorf("got %v", w)
	}
}

func TestAPIKeysAndWarningsReachTheServices(t *testing.T) {
	key, hash := apikey.Make()
	f := start(t, func(c *Config) {
		load(t, c, map[string]string{
			"SKEIN_HTTP": "127.0.0.1:0", "SKEIN_GRPC": "127.0.0.1:0", "SKEIN_CONECT": "token",
			"SKEIN_API_KEYS": "[{name: a, sha256: " + hash + ", scopes: [publish, inspect]}]",
		})
	})
	defer f.stop()
	for sent, want := range map[string]int{key: http.StatusOK, "wrong": http.StatusUnauthorized} {
		req, _ := http.NewRequest(http.MethodPost, f.find(t, `Backends +(http://\S+)`)+"/v1/publish", strings.NewReader(`{"topic":"a","event":"b"}`))
		req.Header.Set("Authorization", "Bearer "+sent)
		resp, err := new(http.Client).Do(req)
		if err != nil || resp.StatusCode != want {
			t.Fatalf("got %v, %v; want %d", resp, err, want)
		}
		resp.Body.Close()
	}
	conn, err := rpc.Dial(f.find(t, `Backends +gRPC at (\S+)`), apikey.Send(key))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	node, err := adminv1.NewAdminServiceClient(conn).GetNode(t.Context(), &adminv1.GetNodeRequest{Node: "dev-edge"})
	if err != nil || !strings.Contains(node.String(), "did you mean SKEIN_CONNECT?") {
		t.Errorf("got %v, %v", node, err)
	}
}
