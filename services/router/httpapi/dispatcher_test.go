package httpapi

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/telemetry"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

type anyKey struct{}

func (anyKey) Open() bool        { return false }
func (anyKey) Knows(string) bool { return true }

func TestEachRoutePassesTheChecks(t *testing.T) {
	var checked []string
	check := func(ctx context.Context, method string) error {
		from, _ := peer.FromContext(ctx)
		key := strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), ",")
		if outgoing, _ := metadata.FromOutgoingContext(ctx); key != "Bearer k" || len(outgoing) > 0 {
			t.Errorf("%s: has the key %q, and would pass on %v", method, key, outgoing)
		}
		checked = append(checked, method+" from "+from.Addr.String())
		return status.Error(codes.PermissionDenied, "no")
	}
	chain, err := grpccall.NewChain(
		grpccall.Unary(func(ctx context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			return nil, check(ctx, info.FullMethod)
		}),
		grpccall.Stream(func(_ any, stream grpc.ServerStream, info *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
			return check(stream.Context(), info.FullMethod)
		}))
	if err != nil {
		t.Fatal(err)
	}

	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	services := Services{
		Router: routerv1.UnimplementedRouterServiceServer{}, Presence: presencev1.UnimplementedPresenceServiceServer{},
	}
	s, err := New(listener, services, telemetry.Nop(), anyKey{}, chain)
	if err != nil {
		t.Fatal(err)
	}

	var api struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(OpenAPI, &api); err != nil {
		t.Fatal(err)
	}
	for path, methods := range api.Paths {
		method := http.MethodPost
		if methods["get"] != nil {
			method = http.MethodGet
		}

		checked = nil
		for _, header := range []http.Header{{}, {"Grpc-Timeout": {"9S"}}} {
			r, w := httptest.NewRequest(method, path, strings.NewReader("{}")), httptest.NewRecorder()
			r.Header = header
			r.Header.Set("Authorization", "Bearer k")
			s.screen.ServeHTTP(w, r)
			if w.Code != http.StatusForbidden {
				t.Errorf("%s with %v: got %d, %s", path, header, w.Code, w.Body)
			}
		}
		if len(checked) != 2 || checked[0] != checked[1] || !strings.HasSuffix(checked[0], "192.0.2.1:1234") {
			t.Errorf("%s: checked %q, want the same call twice", path, checked)
		}
	}
}
