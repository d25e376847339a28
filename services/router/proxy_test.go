package router

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers"
)

type acceptAll struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (acceptAll) Connect(context.Context, *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	return &handlerv1.ConnectResponse{}, nil
}

func TestHandlersBehindTLS12(t *testing.T) {
	backend, mux := grpc.NewServer(), http.NewServeMux()
	handlerv1.RegisterChannelHandlerServer(backend, acceptAll{})
	mux.Handle("/", backend)
	mux.HandleFunc("/connect", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	server := httptest.NewUnstartedServer(mux)
	server.EnableHTTP2, server.TLS = true, &tls.Config{MaxVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	trusted := filepath.Join(t.TempDir(), "ca.crt")
	os.WriteFile(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600)
	own := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "router-1"})
	for _, target := range []string{server.URL, server.Listener.Addr().String()} {
		for _, ca := range []string{trusted, own.CA} {
			cfg := Default()
			cfg.HandlerCalls = 8
			cfg.TLS, cfg.HandlerCA, cfg.ConnectHandler, cfg.ConnectTimeout = own, ca, target, time.Minute
			current, err := newSettings(cfg, nil)
			if err != nil {
				t.Fatal(err)
			}
			proxy, err := Deps{Telemetry: telemetry.Nop(), routes: func() *handlers.Routes { return current.routes }}.newProxy(cfg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			err = proxy.Serve(ctx, &callstream.Call{Request: &handlerv1.ConnectRequest{}}, func() {})
			if (err == nil) != (ca == trusted) {
				t.Errorf("%s, trusted %t: got %v", target, ca == trusted, err)
			}
			cancel()
			proxy.Run(ctx) // closes the connections
		}
	}
}

func TestTheProxyLearnsToEndCallsAtTheirTimeout(t *testing.T) {
	if got := (Config{HandlerEndAtTimeout: true}).proxy(); !got.EndAtTimeout {
		t.Errorf("got %+v, want EndAtTimeout", got)
	}
}
