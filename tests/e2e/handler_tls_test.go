//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// welcoming is a handler that accepts every join.
type welcoming struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (welcoming) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	return &handlerv1.JoinResponse{}, nil
}

// serveWelcoming returns the address of a handler, with the host localhost.
func serveWelcoming(t *testing.T, options ...grpc.ServerOption) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(options...)
	handlerv1.RegisterChannelHandlerServer(server, welcoming{})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return strings.Replace(listener.Addr().String(), "127.0.0.1", "localhost", 1)
}

// With the steps of docs/grpc-handlers.md, one handler has TLS beside one without it, and its
// certificate opens nothing in the fleet.
func TestTLSForOneHandler(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	follow := func(name, begin string) {
		page, err := os.ReadFile(filepath.Join(process.Root(), "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		shell(t, dir, strings.ReplaceAll(block(t, string(page), begin), "orders", "localhost"))
	}
	follow("security.md", "mkdir -p certs")
	follow("security.md", "skein keys gossip")
	follow("grpc-handlers.md", "mkdir -p handler-certs")
	handler := file("handler-certs/localhost")
	secure, err := credentials.NewServerTLSFromFile(handler+".crt", handler+".key")
	if err != nil {
		t.Fatal(err)
	}
	namespaces := fmt.Sprintf(
		`[{topics: orders, join: handler, push: relay, handler_calls: 8, handler: "grpcs://%s"}, `+
			`{topics: room, join: handler, push: relay, handler_calls: 8, handler: "grpc://%s"}]`,
		serveWelcoming(t, grpc.Creds(secure)), serveWelcoming(t))
	as := func(certificate string, args ...string) []string {
		return append(args, "--tls-cert", certificate+".crt", "--tls-key", certificate+".key",
			"--tls-ca", file("certs/ca.crt"), "--tls-server-name", "skein.internal")
	}
	a := process.Addresses(t, 5)
	newProcess(t, "router-1", "skein-router", a[2], as(file("certs/router-1"),
		"--grpc", a[0], "--gossip", a[1], "--admin", a[2], "--gossip-key-file", file("keys/gossip.key"),
		"--namespaces", namespaces, "--handler-tls-ca", file("handler-certs/ca.crt"))...).Start(t)
	newProcess(t, "edge-1", "skein-edge", a[4], as(file("certs/edge-1"),
		"--routers", a[0], "--listen", a[3], "--admin", a[4], "--agent", "", "--namespaces", namespaces)...).Start(t)

	conn, err := wsclient.Open(t.Context(), a[3])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, topic := range []string{"orders", "room"} {
		if err := conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)); err != nil {
			t.Fatal(err)
		}
		if _, reply, err := conn.Read(); !strings.Contains(string(reply), `"status":"ok"`) {
			t.Errorf("join of %s: got %s and %v, want ok", topic, reply, err)
		}
	}

	for certificate, want := range map[string]bool{file("certs/operator"): true, handler: false} {
		stdout, stderr, code := run(t, "skein", as(certificate, "members", "--router", a[0])...)
		if admitted := code == 0; admitted != want {
			t.Errorf("%s: got %s%s, want admitted: %t", certificate, stdout, stderr, want)
		}
	}
}
