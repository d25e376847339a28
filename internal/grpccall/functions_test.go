package grpccall_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/telemetry"
)

func newFunctions(t *testing.T, check grpc.UnaryServerInterceptor) *grpccall.Functions {
	t.Helper()
	chain, err := grpccall.NewChain(grpccall.Unary(check))
	if err != nil {
		t.Fatal(err)
	}
	return grpccall.NewFunctions(chain, telemetry.Nop())
}

func TestFunctionsNeedNoConnection(t *testing.T) {
	var rejection error
	check := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		incoming, _ := metadata.FromIncomingContext(ctx)
		outgoing, _ := metadata.FromOutgoingContext(ctx)
		if !grpccall.FromOwn(ctx) || len(incoming) != 1 || incoming["sent"] == nil || len(outgoing) > 0 {
			t.Errorf("own: %t, incoming: %v, outgoing: %v", grpccall.FromOwn(ctx), incoming, outgoing)
		}
		if rejection != nil {
			return nil, rejection
		}
		return handle(ctx, req)
	}
	functions, service := newFunctions(t, check), health.NewServer()
	service.SetServingStatus("a", healthv1.HealthCheckResponse_NOT_SERVING)
	healthv1.RegisterHealthServer(functions, service)

	var dials atomic.Int64
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		functions.DialOption(), grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			dials.Add(1)
			return nil, errors.New("no server")
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("authorization", "of an earlier caller"))
	ctx = metadata.AppendToOutgoingContext(ctx, "sent", "yes")
	client, req := healthv1.NewHealthClient(conn), &healthv1.HealthCheckRequest{Service: "a"}
	resp, err := client.Check(ctx, req)
	if resp.GetStatus() != healthv1.HealthCheckResponse_NOT_SERVING || dials.Load() > 0 {
		t.Errorf("got %v and %v after %d dials", resp, err, dials.Load())
	}

	denied := status.Error(codes.PermissionDenied, "no")
	for rejected, want := range map[error]codes.Code{denied: codes.PermissionDenied, context.Canceled: codes.Canceled} {
		rejection = rejected
		if _, err := client.Check(ctx, req); status.Code(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	if err := conn.Invoke(ctx, "/other.Service/Method", req, resp); status.Code(err) != codes.Unavailable {
		t.Errorf("another method: got %v, want the error of the connection", err)
	}
}

func TestCallThatOutlastsItsDeadlineSaysSo(t *testing.T) {
	wait := func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		<-ctx.Done()
		return nil, status.Error(codes.Unavailable, "no edge has responded")
	}
	functions := newFunctions(t, wait)
	healthv1.RegisterHealthServer(functions, health.NewServer())

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := functions.Call(ctx, healthv1.Health_Check_FullMethodName, func(any) error { return nil })
	if status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("got %v, want the status of the deadline", err)
	}
}
