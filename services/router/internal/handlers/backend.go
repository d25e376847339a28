package handlers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/resolve"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// serviceConfig configures the gRPC client of a backend. The control plane of an
// xds:/// target can replace it.
//
// Calls are distributed over the instances of the backend by round robin. Outlier
// detection is the circuit breaker: an instance that fails 85 % of at least ten calls
// within five seconds gets no calls for some time, which increases with each failure.
// At least half of the instances always get calls. An instance that serves
// grpc.health.v1 gets no calls while it reports NOT_SERVING.
//
// The repeatable methods are retried after UNAVAILABLE, but not while many calls fail.
//
// A program that does not import google.golang.org/grpc/xds, such as skein dev, has no
// outlier detection and uses the second policy.
const serviceConfig = `{
	"loadBalancingConfig": [{"outlier_detection_experimental": {
		"interval": "5s", "baseEjectionTime": "5s", "maxEjectionTime": "60s", "maxEjectionPercent": 50,
		"failurePercentageEjection": {"threshold": 85, "enforcementPercentage": 100, "minimumHosts": 2, "requestVolume": 10},
		"childPolicy": [{"round_robin": {}}]
	}}, {"round_robin": {}}],
	"methodConfig": [{
		"name": [%s],
		"waitForReady": false,
		"retryPolicy": {
			"maxAttempts": 3, "initialBackoff": "0.05s", "maxBackoff": "0.5s", "backoffMultiplier": 3,
			"retryableStatusCodes": ["UNAVAILABLE"]
		}
	}],
	"retryThrottling": {"maxTokens": 100, "tokenRatio": 0.1},
	"healthCheckConfig": {"serviceName": ""}
}`

// repeatableMethods lists the methods for the retry policy of serviceConfig.
func repeatableMethods() string {
	var names []string
	for _, k := range callstream.Kinds {
		if k.Repeatable {
			parts := strings.Split(k.Method, "/")
			names = append(names, fmt.Sprintf(`{"service": %q, "method": %q}`, parts[1], parts[2]))
		}
	}
	return strings.Join(names, ", ")
}

// resolveInterval is the time between two DNS queries for the name of a backend, so that its new instances get calls.
const resolveInterval = 3 * time.Second

// Dial returns the function that connects a proxy to a backend, see [Deps].
func Dial(
	tel *telemetry.Telemetry, extra ...grpc.DialOption,
) func(target string, headers grpc.DialOption) (*grpc.ClientConn, error) {
	dns := telemetry.HoldListed(resolve.Every(resolveInterval, resolver.Get("dns")), tel)
	options := append([]grpc.DialOption{rpc.Traced(tel), grpc.WithResolvers(dns)}, extra...)
	return func(target string, headers grpc.DialOption) (*grpc.ClientConn, error) {
		if strings.HasPrefix(target, "xds:") && resolver.Get("xds") == nil {
			return nil, fmt.Errorf("this program does not support the target %s: start skein-router, or use host:port", target)
		}
		all := append(slices.Clip(options), headers)
		return rpc.DialBackend(target, fmt.Sprintf(serviceConfig, repeatableMethods()), all...)
	}
}

// transport is the connection to a backend, over gRPC or HTTP.
type transport interface {
	// Do fills in the response of a call. Its error is a gRPC status, or one of package webhook.
	Do(ctx context.Context, call *webhook.Call) error
	// Check returns the reason why the backend cannot receive calls, or nil.
	Check(ctx context.Context) error
	Close() error
}

// grpcTransport is the connection to a gRPC backend.
type grpcTransport struct {
	*grpc.ClientConn

	routes func() *Routes // with the headers that the connection sends
}

// Do implements transport. Like an HTTP connection, it returns [webhook.UnsentError] for a call that was not
// sent, so that even a push can be repeated safely.
func (t grpcTransport) Do(ctx context.Context, call *webhook.Call) error {
	var p peer.Peer
	headers := t.routes().requests.Headers
	if trace.SpanFromContext(ctx).IsRecording() {
		ctx = telemetry.WithCallee(ctx, telemetry.Callee{Target: t.CanonicalTarget(), Hide: headers.Hide})
	}

	err := t.Invoke(ctx, call.Kind.Method, call.Request, call.Response, grpc.StaticMethod(), grpc.Peer(&p))
	if err == nil {
		return nil
	}

	// gRPC sets the peer's address only if the call had a connection.
	s := status.Convert(err).Proto()
	if status.Code(err) == codes.Unavailable && p.Addr == nil {
		return webhook.UnsentError{Message: s.GetMessage()}
	}

	// A gateway may quote a secret header that it rejects.
	s.Message = headers.Hide(s.GetMessage())
	if p.Addr == nil {
		return status.ErrorProto(s)
	}
	return reachedError{status.FromProto(s)}
}

// reachedError is the error of a gRPC call that had a working connection to its backend.
type reachedError struct{ status *status.Status }

// Error implements error.
func (e reachedError) Error() string { return e.status.String() }

// GRPCStatus is for [status.FromError].
func (e reachedError) GRPCStatus() *status.Status { return e.status }

// Check implements transport. Any response proves that the backend is alive, even
// UNIMPLEMENTED.
func (t grpcTransport) Check(ctx context.Context) error {
	resp, err := healthv1.NewHealthClient(t).Check(ctx, &healthv1.HealthCheckRequest{})
	switch status.Code(err) { //nolint:exhaustive // any other code is a response
	case codes.Unavailable, codes.DeadlineExceeded:
		return err
	}
	if resp.GetStatus() == healthv1.HealthCheckResponse_NOT_SERVING {
		return status.Error(codes.Unavailable, "its health check returns NOT_SERVING")
	}
	return nil
}

// backend is the router's state for one target. Each has its own scheduler, so that a backend that does not respond
// cannot block calls to other backends.
//
// It begins without a connection, and creates one for its first call or health check. Once it is closed, it never
// connects again.
type backend struct {
	// Static after construction.
	target   string // without passwords
	overHTTP bool
	dial     func() (transport, error)
	health   *backendHealth
	queue    *queue

	// These record what the calls have shown. Each is safe for concurrent use.
	outage      outage
	leaves      missingRoute
	slow        slowPushes
	losses      losses
	unreachable atomic.Bool // the latest attempt found no connection

	mu     sync.Mutex // guards the fields below
	conn   transport  // nil before the first use, and after close
	closed bool
}

// connection returns the connection, and creates it for the first call.
func (b *backend) connection() (transport, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	switch {
	case b.closed:
		return nil, callstream.ErrStopping
	case b.conn == nil:
		conn, err := b.dial()
		if err != nil {
			return nil, status.Errorf(codes.Internal, "handler: %v", err)
		}
		b.conn = conn
	}
	return b.conn, nil
}

func (b *backend) close() {
	b.mu.Lock()
	conn := b.conn
	b.conn = nil
	b.closed = true
	b.mu.Unlock()

	if conn != nil {
		_ = conn.Close() // it has nothing to flush
	}
}
