package server

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/rpc"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const aPublish = `{"topic":"a","event":"e","payload":{}}`

// request sends a POST, or a GET without a body. headers are pairs of a name and a value. Status 0
// means that there was no response.
func request(address, body string, headers ...string) (int, string) {
	r, _ := http.NewRequest(http.MethodPost, "http://"+address, strings.NewReader(body))
	if body == "" {
		r.Method = http.MethodGet
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := new(http.Client).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func (s *served) backend() routerv1.RouterServiceClient {
	s.t.Helper()
	conn, err := rpc.Dial(s.GRPC)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	return routerv1.NewRouterServiceClient(conn)
}

func TestAForwardedRequestIsNotLocal(t *testing.T) {
	s, dev := serve(t, "namespaces: [{topics: a, join: open, push: relay}]\n"), start(t, func(*Config) {})
	defer dev.stop()
	for range 50 { // The connection becomes a lane.
		if code, text := request(s.HTTP+"/v1/publish", aPublish); code != http.StatusOK {
			t.Fatalf("a local publish: %d %s", code, text)
		}
	}
	backend := s.backend()
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP", "Via"} {
		for _, c := range []struct {
			address, body string
			want          int
		}{
			{s.HTTP + "/v1/publish", aPublish, 401},
			{s.HTTP + "/v1/disconnect", `{"user":"ada"}`, 401},
			{s.Dashboard + "/dashboard/session.json", "", 401},
			{dev.find(t, `ws://([^/]+)/socket`) + "/dashboard/session.json", "", 401},
			{s.Admin + "/debug/pprof/cmdline", "", 403},
			{s.Admin + "/readyz", "", 200},
		} {
			code, text := request(c.address, c.body, header, "127.0.0.1")
			if code != c.want || code != http.StatusOK && !strings.Contains(text, "without the proxy") {
				t.Errorf("%s with %s: %d %s", c.address, header, code, text)
			}
		}
		ctx := metadata.AppendToOutgoingContext(t.Context(), header, "127.0.0.1")
		if _, err := backend.Publish(ctx, &routerv1.PublishRequest{Topic: "a", Event: "e"}); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a call with %s: %v", header, err)
		}
		stream, err := backend.Subscribe(ctx, &routerv1.SubscribeRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.Unauthenticated {
			t.Errorf("a stream with %s: %v", header, err)
		}
	}
}

func TestAKeyPassesAProxy(t *testing.T) {
	key, hash := apikey.Make()
	s := serveOnly(t, "namespaces: [{topics: a, join: open, push: relay}]\napi_keys: [{name: a, sha256: '"+hash+"', scopes: [admin]}]\n")
	headers := []string{"X-Forwarded-For", "203.0.113.7", "Authorization", "Bearer " + key}
	if code, text := request(s.HTTP+"/v1/publish", aPublish, headers...); code != http.StatusOK {
		t.Errorf("HTTP: %d %s", code, text)
	}
	if code, text := request(s.Dashboard+"/dashboard/login", `{"key":"`+key+`"}`, headers...); code != http.StatusNoContent {
		t.Errorf("dashboard: %d %s", code, text)
	}
	if _, err := s.backend().Publish(metadata.AppendToOutgoingContext(t.Context(), headers...), &routerv1.PublishRequest{Topic: "a", Event: "e"}); err != nil {
		t.Errorf("gRPC: %v", err)
	}
}
