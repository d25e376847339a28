// Package client connects Go backends to Skein. It publishes to topics, subscribes to them,
// reads their history, disconnects clients and lists online users, through any of several
// routers.
//
//	c, err := client.FromEnv() // or client.New([]string{"r1:5000", "r2:5000"}, client.Options{})
//	_, err = c.Publish(ctx, "room:lobby", "message", map[string]string{"text": "hello"})
//	for m, err := range c.Subscribe(ctx, client.Subscription{Topics: []string{"room:*"}}) { ... }
//
// A client uses one router, and switches to the next one when that router fails or shuts
// down. A call that was not executed is repeated until its deadline. A message that may
// already have been published is sent again only if it has an idempotency key, or with
// [Options].AllowDuplicates. A message with a key, like every other idempotent call,
// is also sent to the next router if the first one does not respond for four seconds.
//
// If a call is cancelled or runs out of time, its error matches [context.Canceled] or
// [context.DeadlineExceeded], and still has the gRPC status of the last attempt.
//
// After a pause of 1 to 5 seconds, the client checks its connection before it uses it again, so
// it can be kept between the invocations of a serverless function. The check delays a publish
// by one round trip. Calls that only read, such as [Client.Online], do not wait for it.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/resolve"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// DefaultTimeout limits calls whose context has no deadline. A publish that can safely be
// sent again gets three times as long, so that it outlasts the failure of a router.
const DefaultTimeout = 10 * time.Second

// failoverTimeout covers the time in which the client notices a silent router, and in which
// the other routers take over its topics.
const failoverTimeout = 3 * DefaultTimeout

// resolveInterval is the shortest time between two DNS queries for the name of a router.
const resolveInterval = time.Second

// maxMessageSize is the maximum size of a gRPC message, in bytes. Routers have the same
// limit.
const maxMessageSize = 16 << 20

// Options configure a client. The zero value is for routers on this machine.
type Options struct {
	TLS      *tls.Config   // for connections to the routers; nil disables encryption
	APIKey   string        // sent with every call, without the white space around it; without TLS only to routers on this machine, unless Insecure is set
	Insecure bool          // send the API key over unencrypted connections, too
	Timeout  time.Duration // for all attempts of a call whose context has no deadline; 0 means [DefaultTimeout]

	// FailureTimeout is the option failure_timeout of the fleet, from 3 to 20 seconds; 0 means its
	// default of 3 seconds. Set it if the fleet has raised that option, so that calls and subscriptions
	// outlast the same pauses of a router. Each further second is added to the default timeouts, and
	// to the time in which the client leaves a router that is lost. It does not extend Timeout, or the
	// deadline of a context.
	FailureTimeout time.Duration

	// AllowDuplicates sends a message again if it may already have been published, for
	// example after a broken connection. Subscribers may then receive it twice. Without
	// AllowDuplicates, such a publish fails with [ErrUncertain], unless the message has an
	// idempotency key.
	AllowDuplicates bool

	// Batch sends messages that are published at the same time in one call. It adds no
	// delay: messages wait only while the previous call is in flight.
	Batch bool

	Dial []grpc.DialOption // additional gRPC options, such as tracing
}

// Client calls the routers of a fleet. All methods may be called concurrently.
type Client struct {
	// Static after construction.
	options  Options
	patience *failure.Timeout // extends the waits for a silent router
	routers  []router
	batcher  *batcher // nil unless options.Batch

	current atomic.Uint64 // incremented by each failover; modulo len(routers), it is the index of the current router
}

// router is a connection to one router.
type router struct {
	routerv1.RouterServiceClient
	presencev1.PresenceServiceClient

	address string
	conn    *link
}

// New returns a client for the routers at the given addresses, each "host:port" or any
// gRPC target. New does not connect. gRPC connects with the first call and reconnects
// automatically. Connections to other machines follow HTTPS_PROXY and NO_PROXY.
func New(addresses []string, o Options) (*Client, error) {
	if len(addresses) == 0 {
		return nil, errors.New("client: no router address; give at least one host:port")
	}
	if failure.Check(failure.Option{FailureTimeout: o.FailureTimeout}) != nil {
		return nil, fmt.Errorf("client: FailureTimeout must be %s to %s, like failure_timeout of the fleet, got %s",
			failure.Default, failure.Max, o.FailureTimeout)
	}

	var err error
	o.APIKey, err = cleanKey(o.APIKey)
	if err != nil {
		return nil, err
	}

	c := &Client{options: o, patience: failure.New(o.FailureTimeout)}
	c.current.Store(rand.Uint64N(uint64(len(addresses)))) //nolint:gosec // spreads clients over routers
	if o.Batch {
		c.batcher = &batcher{client: c}
	}

	for _, address := range addresses {
		exposesKey := o.APIKey != "" && o.TLS == nil && !o.Insecure && !loopback(address)
		if exposesKey {
			return nil, errors.Join(c.Close(), fmt.Errorf("client: API key without TLS to the remote address %s; set TLS, or set Insecure if you trust the network", address))
		}

		dial := o.dial(address)
		conn, err := newLink(func() (*grpc.ClientConn, error) { return grpc.NewClient(address, dial...) })
		if err != nil {
			return nil, errors.Join(c.Close(), fmt.Errorf("client: router %s: %w", address, err))
		}
		c.routers = append(c.routers, router{routerv1.NewRouterServiceClient(conn), presencev1.NewPresenceServiceClient(conn), address, conn})
	}
	return c, nil
}

// dial returns the gRPC options of a connection.
func (o Options) dial(address string) []grpc.DialOption {
	transport := insecure.NewCredentials()
	if o.TLS != nil {
		transport = credentials.NewTLS(o.TLS.Clone())
	}

	pingTimeout := failure.New(o.FailureTimeout).Extend(failure.Connection)
	dial := []grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithStatsHandler(sentWatcher{}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageSize), grpc.MaxCallSendMsgSize(maxMessageSize)),
		// Detect an unresponsive router within twelve seconds, unless FailureTimeout is raised.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: pingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second, // is not extended, because an unsent call can go to another router
		}),
	}

	if o.APIKey != "" {
		dial = append(dial, grpc.WithPerRPCCredentials(apiKey{o.APIKey, o.TLS != nil}))
	}
	if onThisMachine(address) {
		dial = append(dial, grpc.WithNoProxy())
	}

	// gRPC uses the first resolver of a scheme, so one in o.Dial takes precedence.
	dns := grpc.WithResolvers(resolve.AfterFailures(resolveInterval, resolver.Get("dns")))
	return append(append(dial, o.Dial...), dns)
}

// onThisMachine reports whether a target has the name or an address of this machine. gRPC itself
// ignores HTTPS_PROXY only for loopback.
func onThisMachine(target string) bool {
	// After an error, the affected comparison fails, so gRPC's own choice of a proxy applies.
	host, _, _ := net.SplitHostPort(path.Base(target)) // Base removes a scheme such as dns:///
	name, err := os.Hostname()
	own, _ := net.InterfaceAddrs()
	ip := net.ParseIP(host)

	ownName := err == nil && strings.EqualFold(host, name)
	hasIP := func(a net.Addr) bool { return strings.HasPrefix(a.String(), ip.String()+"/") }
	return ownName || ip.IsUnspecified() || slices.ContainsFunc(own, hasIP)
}

// loopback reports whether only this machine can reach an address.
func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	loopbackIP := ip != nil && ip.IsLoopback()
	return host == "localhost" || loopbackIP
}

// cleanKey removes what a file has around an API key. Its errors never quote the key.
func cleanKey(text string) (string, error) {
	switch key := strings.TrimSpace(strings.TrimPrefix(text, "\uFEFF")); {
	case key == "" && text != "":
		return "", errors.New("client: APIKey has only white space")
	case strings.Contains(key, "\n"):
		return "", errors.New("client: APIKey has several lines; if its file has several keys, pass the last one")
	case strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' }):
		return "", errors.New("client: APIKey has a character that is not printable ASCII")
	default:
		return key, nil
	}
}

// apiKey sends the API key with every call. It implements
// [credentials.PerRPCCredentials].
type apiKey struct {
	key    string
	secure bool // requires an encrypted connection
}

// GetRequestMetadata implements [credentials.PerRPCCredentials].
func (k apiKey) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + k.key}, nil
}

// RequireTransportSecurity implements [credentials.PerRPCCredentials].
func (k apiKey) RequireTransportSecurity() bool { return k.secure }

// Close closes all connections. Calls in flight fail. Close waits for the goroutine that
// sends batches. Do not use the client after Close.
func (c *Client) Close() error {
	var errs []error
	for _, r := range c.routers {
		errs = append(errs, r.conn.Close())
	}

	if c.batcher != nil {
		c.batcher.running.Wait()
	}
	return errors.Join(errs...)
}
