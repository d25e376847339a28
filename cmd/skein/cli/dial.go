package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
)

// service is a kind of process that commands call.
type service struct {
	name  string // for messages, with its article
	flag  string
	start string // how to run one
}

// Flags that name the members to call.
const (
	flagRouter   = "--router"
	flagPresence = "--presence"
)

// router connects to a router of the fleet.
func (a *app) router(ctx context.Context) (*grpc.ClientConn, error) {
	return a.first(ctx, service{
		"a router", flagRouter, "bin/skein serve, bin/skein-router, or bin/skein dev --grpc 127.0.0.1:5000",
	}, a.common.Router)
}

// presence connects to a presence instance of the fleet.
func (a *app) presence(ctx context.Context) (*grpc.ClientConn, error) {
	return a.first(ctx, service{
		"a presence instance", flagPresence, "bin/skein serve, bin/skein-presence, or bin/skein dev --presence-grpc 127.0.0.1:6000",
	}, a.common.Presence)
}

// first connects to the first configured address that responds, or else to another member
// of the same fleet that an earlier command found.
func (a *app) first(ctx context.Context, s service, configured []string) (*grpc.ClientConn, error) {
	var errs []error
	for _, address := range configured {
		conn, err := a.connect(ctx, address)
		if err == nil {
			a.learn(ctx, conn)
			return conn, nil
		}
		errs = append(errs, err)
	}
	reasons := strings.ReplaceAll(errors.Join(errs...).Error(), "\n", "; ")
	for _, address := range a.others(s.flag, configured) {
		if conn, err := a.connect(ctx, address); err == nil {
			a.fallback.Do(func() { // commands that repeat connect each time
				fmt.Fprintf(a.Stderr, "skein: cannot reach %s at %s; using %s of the same fleet\n", s.name, strings.Join(configured, ", "), address)
			})
			a.learn(ctx, conn)
			return conn, nil
		}
	}
	return nil, fmt.Errorf("cannot reach %s at %s: %s\nStart Skein with %s, or set the address with %s HOST:PORT.\n"+
		"If systemd should run it, journalctl -u 'skein*' shows why it does not",
		s.name, strings.Join(configured, ", "), reasons, s.start, s.flag)
}

// connect returns an established connection. It sends a health check, because gRPC dials
// only for a call. Any response is sufficient, also UNIMPLEMENTED.
func (a *app) connect(ctx context.Context, address string) (*grpc.ClientConn, error) {
	secure, err := a.secure.options(a.common)
	if err != nil {
		return nil, err
	}
	conn, err := rpc.Dial(address, slices.Concat(secure, a.Dial)...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.common.Timeout)
	defer cancel()
	_, err = healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
	if err == nil || status.Code(err) == codes.Unimplemented || conn.GetState() == connectivity.Ready {
		return conn, nil
	}
	_ = conn.Close() // it never worked
	return nil, plain(err)
}

// secure returns the result of [app.protection], and reads its files only once.
type secure struct {
	once    sync.Once
	dial    []grpc.DialOption
	problem error
}

func (s *secure) options(c *common) ([]grpc.DialOption, error) {
	s.once.Do(func() { s.dial, s.problem = c.protection(telemetry.Nop(), "") })
	return s.dial, s.problem
}

// protection returns the dial options for TLS and the API key. tel reports renewals of the
// certificates. keyFile replaces the option api-key, unless it is empty.
func (c *common) protection(tel *telemetry.Telemetry, keyFile string) ([]grpc.DialOption, error) {
	var options []grpc.DialOption
	if c.Enabled() {
		files, err := tlsfiles.Load(c.TLS, tel.Log)
		if err != nil {
			return nil, err
		}
		if err := files.Observe(tel.Meter); err != nil {
			return nil, err
		}
		options = append(options, grpc.WithTransportCredentials(files.ClientCredentials(nil)))
	}
	switch {
	case keyFile != "":
		if _, err := keyfile.Secret(keyFile); err != nil {
			return nil, &conf.Error{Problems: []string{"api-key-file: " + err.Error()}}
		}
		options = append(options, grpc.WithUnaryInterceptor(sendKeyOf(keyFile)))
	case c.APIKey != "":
		options = append(options, apikey.Send(c.APIKey))
	default:
		return options, nil
	}
	if !c.Enabled() {
		options = append(options, grpc.WithTransportCredentials(tlsfiles.Plaintext(c.Insecure, nil)))
	}
	return options, nil
}

// sendKeyOf sends the API key that a file contains at the time of each call.
func sendKeyOf(file string) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		key, err := keyfile.Secret(file)
		if err != nil {
			return status.Errorf(codes.Unauthenticated, "api-key-file: %v", err)
		}
		return invoke(apikey.With(ctx, key), method, req, reply, conn, options...)
	}
}

// callContext bounds the time of one call.
func (a *app) callContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, a.common.Timeout)
}

// remote is the connection of a command. Each call, except for streams, has a timeout and returns
// a [plain] error.
type remote struct {
	*grpc.ClientConn
	timeout time.Duration
}

// Invoke implements [grpc.ClientConnInterface].
func (r remote) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	return plain(r.ClientConn.Invoke(ctx, method, req, reply, options...))
}

func (a *app) remote(conn *grpc.ClientConn) remote { return remote{conn, a.common.Timeout} }

// with connects to a.router or a.presence, calls use, and closes the connection.
func (a *app) with(ctx context.Context, connect func(context.Context) (*grpc.ClientConn, error), use func(remote) error) error {
	conn, err := connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete
	return use(a.remote(conn))
}

// plain is err without the prefix of gRPC.
func plain(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	text := rpc.Message(s)
	switch s.Code() { //nolint:exhaustive // other codes need no advice
	case codes.DeadlineExceeded:
		return errors.New("no response in time; raise --timeout if the process is slow")
	case codes.Unauthenticated:
		if strings.Contains(text, "API key") {
			return fmt.Errorf("%s (%s); this command takes its key from SKEIN_API_KEY", text, s.Code())
		}
	case codes.Unimplemented:
		return errors.New("this process does not support the call; it is skein dev or skein serve, or has another version")
	case codes.Unavailable, codes.InvalidArgument, codes.ResourceExhausted, codes.NotFound, codes.FailedPrecondition, codes.Aborted:
		return errors.New(text)
	}
	return fmt.Errorf("%s (%s)", text, s.Code())
}
