// Package rpc contains the common parts of all gRPC servers and clients of a fleet:
// limits, keepalive, health, reflection and instrumentation of unary calls. The streams
// between services are not instrumented, because a span for a whole stream is not useful.
// Instead, each message carries its trace context.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/internal/telemetry"
)

// MaxMessageSize is the maximum size of a message in both directions, in bytes. It must
// be larger than the largest batch of package pump.
const MaxMessageSize = 16 << 20

// Flow control windows. Fixed windows turn off gRPC's own estimation, which needs
// additional pings. The windows have space for many batches of package pump.
const (
	streamWindow = limits.Window
	connWindow   = 4 << 20
)

// Limits for the memory that callers can use. A connection carries the stream of an edge
// and its calls to handlers, or the subscriptions of a backend. gRPC clients wait with
// calls that exceed the limit.
const (
	maxStreams    = 4096
	maxHeader     = 64 << 10         // bytes
	handshakeTime = 10 * time.Second // for TLS and HTTP/2
)

// stopTime is how long calls in flight may take when a server stops.
const stopTime = 2 * time.Second

// NewServer returns a server with health checks and reflection. The caller adds its
// services before the server serves.
func NewServer(tel *telemetry.Telemetry, log *slog.Logger, extra ...grpc.ServerOption) *grpc.Server {
	server, _ := NewServerWithHealth(tel, log, extra...)
	return server
}

// NewServerWithHealth is [NewServer] for a service that is not always healthy. It also
// returns the health server, which reports that the service is healthy until the caller
// sets another status.
func NewServerWithHealth(tel *telemetry.Telemetry, log *slog.Logger, extra ...grpc.ServerOption) (*grpc.Server, *health.Server) {
	server := grpc.NewServer(append([]grpc.ServerOption{
		grpc.MaxRecvMsgSize(MaxMessageSize),
		grpc.MaxSendMsgSize(MaxMessageSize),
		grpc.ForceServerCodecV2(serverCodec{grpccall.NewCodec()}),
		grpc.ChainUnaryInterceptor(grpccall.LimitUnaryErrors, rejectUnary),
		grpc.ChainStreamInterceptor(grpccall.LimitStreamErrors, grpccall.TraceOpening(tel.Tracer), rejectStream),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connWindow),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeader),
		grpc.ConnectionTimeout(handshakeTime),
		// A backend may be busy for a while: Node responds to pings on its event loop. The
		// streams within the fleet have their own, faster heartbeat; see package pump.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 20 * time.Second, Timeout: time.Minute}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 500 * time.Millisecond, PermitWithoutStream: true}),
		grpc.StatsHandler(telemetry.GRPC(trace.SpanKindServer, tel, unary)),
		grpc.ChainUnaryInterceptor(grpccall.LogErrors(log)),
	}, extra...)...)

	checks := health.NewServer()
	healthv1.RegisterHealthServer(grpccall.NewBudget(0).Registrar(server), healthByService{checks, server})
	reflection.Register(server)
	return server, checks
}

// Serve runs server on listener until ctx ends. Calls in flight then have two seconds to
// finish. Services should end their streams earlier.
func Serve(ctx context.Context, server *grpc.Server, listener net.Listener) error {
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	select {
	case err := <-served:
		if err == nil || errors.Is(err, grpc.ErrServerStopped) { // its service has stopped it earlier
			return nil
		}
		return fmt.Errorf("gRPC on %s: %w", listener.Addr(), err)
	case <-ctx.Done():
	}

	late := time.AfterFunc(stopTime, server.Stop)
	server.GracefulStop()
	late.Stop()
	// If the server was stopped before it served, Serve returns ErrServerStopped.
	if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("gRPC on %s: %w", listener.Addr(), err)
	}
	return nil
}

// Dial returns a client for the server at address, "host:port" or any gRPC target. It
// does not connect yet. It reconnects automatically, with at most one second between
// attempts. Tests add a dialer with [grpc.WithContextDialer].
func Dial(address string, extra ...grpc.DialOption) (*grpc.ClientConn, error) {
	extra = append(grpccall.ConnectionTimes(nil), extra...)
	conn, err := grpc.NewClient(address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(rawio.Credentials(insecure.NewCredentials())),
		// Connections within the fleet must not use an HTTP proxy from the environment.
		grpc.WithNoProxy(),
		// Do not look for TXT records with a service configuration: without access to
		// public DNS, this lookup delays connections.
		grpc.WithDisableServiceConfig(),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessageSize), grpc.MaxCallSendMsgSize(MaxMessageSize)),
	}, extra...)...)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", address, err)
	}
	return conn, nil
}

// DialBackend is [Dial] for servers of other projects. These may treat frequent pings as
// abuse and close the connection, so DialBackend sends a ping only after ten minutes
// without traffic. It still detects a failed server, because the server must acknowledge
// sent data within five seconds. serviceConfig is JSON in the format of gRPC, and must be
// valid.
func DialBackend(target, serviceConfig string, extra ...grpc.DialOption) (*grpc.ClientConn, error) {
	return Dial(target, append([]grpc.DialOption{
		grpc.WithDefaultServiceConfig(serviceConfig),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(grpccall.NewCodec())),
		// On Linux, this timeout also applies to TCP.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Minute, Timeout: 5 * time.Second}),
	}, extra...)...)
}

// Traced returns an option for [Dial] that instruments the calls of a client.
func Traced(tel *telemetry.Telemetry) grpc.DialOption {
	calls := telemetry.ClientSpans(telemetry.GRPC(trace.SpanKindClient, tel, unary))
	return grpc.WithStatsHandler(telemetry.HoldConnected(calls, tel))
}

// unary reports whether a method, as "/package.Service/Method", is known and unary. It
// excludes health checks, probes and the check-ins of the outbox, because their traces are not useful.
func unary(method string) bool {
	path, ok := strings.CutPrefix(method, "/")
	name := protoreflect.FullName(strings.ReplaceAll(path, "/", "."))
	if !ok || !name.IsValid() {
		return false
	}

	service := string(name.Parent())
	if service == healthv1.Health_ServiceDesc.ServiceName || service == "skein.router.v1.OutboxReaderService" {
		return false
	}

	descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil || method == probeMethod {
		return false
	}
	m, ok := descriptor.(protoreflect.MethodDescriptor)
	return ok && !m.IsStreamingClient() && !m.IsStreamingServer()
}
