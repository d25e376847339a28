package grpccall_test

import (
	"context"
	"net"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/telemetry"
)

// callServer makes one unary call of a server with the options.
func callServer(t *testing.T, options []grpc.ServerOption) {
	t.Helper()
	listener, server := bufconn.Listen(1<<16), grpc.NewServer(options...)
	healthv1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{}); err != nil {
		t.Fatal(err)
	}
}

func TestEachEntranceHasTheLinksInOrder(t *testing.T) {
	passed := make(chan string, 10)
	noting := func(name string) grpc.UnaryServerInterceptor {
		return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			passed <- name
			return handle(ctx, req)
		}
	}
	expect := func(entrance string, want ...string) {
		t.Helper()
		var got []string
		for len(passed) > 0 {
			got = append(got, <-passed)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: passed %q, want %q", entrance, got, want)
		}
	}
	chain, err := grpccall.NewChain(
		grpccall.Unary(noting("key")), grpccall.PortOnly(grpccall.Unary(noting("cluster"))),
		grpccall.Unary(noting("audit")), grpccall.Unary(noting("wait")))
	if err != nil {
		t.Fatal(err)
	}

	callServer(t, chain.Port())
	expect("port", "key", "cluster", "audit", "wait")

	echo := func(_ context.Context, req any) (any, error) { return req, nil }
	if got, err := chain.Direct(telemetry.Nop())(t.Context(), 7, &grpc.UnaryServerInfo{}, echo); got != 7 || err != nil {
		t.Errorf("the function returned %v and %v, want 7", got, err)
	}
	expect("function", "key", "audit", "wait")
}

func TestAnOptionOfGRPCIsNoLink(t *testing.T) {
	if _, err := grpccall.NewChain(grpc.ChainUnaryInterceptor()); err == nil {
		t.Error("got no error, want one for an interceptor that direct calls would miss")
	}
}
