package router

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/rpc"
)

// handshakeTime is how long a connection may delay the stop of a router with its handshake.
const handshakeTime = time.Second

// callers follows the gRPC connections of backends and operators, so that a router can send them
// away before it stops. It is the listener and a [stats.Handler] of the server, because gRPC does
// not list its connections. All methods may be called concurrently.
type callers struct {
	net.Listener

	streams rpc.Calls // such as subscriptions

	mu         sync.Mutex           // guards the fields below
	handshakes map[string]handshake // by remote address; includes those that have failed
	pruned     time.Time
	open       map[*connection]bool // without those that have made a call between services
}

// handshake is a connection that gRPC does not serve yet.
type handshake struct {
	conn  net.Conn
	began time.Time
}

// connection identifies a connection in the contexts of its calls.
type connection struct{ forgotten sync.Once }

type connectionKey struct{}

func newCallers(listener net.Listener) *callers {
	return &callers{Listener: listener, handshakes: map[string]handshake{}, open: map[*connection]bool{}}
}

// betweenServices reports whether only edges, routers and presence instances call a method.
func betweenServices(method string) bool {
	return strings.HasPrefix(method, "/skein.mesh.") || strings.HasPrefix(method, "/skein.handler.")
}

// Accept implements [net.Listener].
func (c *callers) Accept() (net.Conn, error) {
	const forgetTime = 20 * time.Second // gRPC has ended each handshake by then
	conn, err := c.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.pruned) > forgetTime {
		c.pruned = now
		c.closeHandshakes(now.Add(-forgetTime))
	}
	c.handshakes[conn.RemoteAddr().String()] = handshake{conn, now}
	return conn, nil
}

// closeHandshakes closes the connections whose handshake began before a time. The caller holds mu.
func (c *callers) closeHandshakes(before time.Time) {
	for address, h := range c.handshakes {
		if h.began.Before(before) {
			_ = h.conn.Close() // gRPC has closed it already if the handshake failed
			delete(c.handshakes, address)
		}
	}
}

// gone reports whether all callers have disconnected. It closes connections that stay silent for
// too long, because gRPC sends no GOAWAY while any handshake is in progress.
func (c *callers) gone(silence time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeHandshakes(time.Now().Add(-silence))
	return len(c.handshakes) == 0 && len(c.open) == 0
}

// TagConn implements [stats.Handler].
func (c *callers) TagConn(ctx context.Context, info *stats.ConnTagInfo) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := &connection{}
	delete(c.handshakes, info.RemoteAddr.String())
	c.open[conn] = true
	return context.WithValue(ctx, connectionKey{}, conn)
}

// HandleConn implements [stats.Handler].
func (c *callers) HandleConn(ctx context.Context, event stats.ConnStats) {
	if _, ended := event.(*stats.ConnEnd); ended {
		c.forget(ctx)
	}
}

// TagRPC implements [stats.Handler].
func (c *callers) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if betweenServices(info.FullMethodName) {
		c.forget(ctx)
	}
	return ctx
}

// HandleRPC implements [stats.Handler].
func (*callers) HandleRPC(context.Context, stats.RPCStats) {}

// forget stops following the connection of a context. Only the first call needs the lock.
func (c *callers) forget(ctx context.Context) {
	conn, ok := ctx.Value(connectionKey{}).(*connection)
	if !ok {
		return
	}
	conn.forgotten.Do(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, conn)
	})
}

// stream is a [grpc.StreamServerInterceptor] that adds the streams of callers to c.streams.
func (c *callers) stream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if betweenServices(info.FullMethod) {
		return handle(service, stream)
	}
	return c.streams.Stream(service, stream, info, handle)
}

// awaitFleet is a [grpc.UnaryServerInterceptor] that delays the methods with [afterJoin].
func (r *Router) awaitFleet(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if methods[info.FullMethod].begin == afterJoin {
		select {
		case <-r.started:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	return handle(ctx, req)
}
