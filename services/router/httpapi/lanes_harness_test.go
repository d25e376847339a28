package httpapi_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

// script is what happens to one connection. A string is sent, a duration passes, and a function runs.
type script []any

// variant is the kind of server against which a script runs.
type variant struct{ tls, keys, traces bool }

// transcript has all that the client and the service have noticed.
type transcript struct {
	mu       sync.Mutex
	received string
	calls    []string
	ends     map[string]time.Time // of the connection, and of a call that hangs
}

func (tr *transcript) update(change func()) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	change()
}

func (tr *transcript) end(what string) { tr.update(func() { tr.ends[what] = time.Now() }) }

// moody responds as the topic of a publish says.
type moody struct {
	backend

	transcript *transcript
}

func (m *moody) Publish(ctx context.Context, req *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
	switch req.GetTopic() {
	case "slow":
		time.Sleep(500 * time.Millisecond) // virtual time
	case "slower":
		time.Sleep(5 * time.Second) // virtual time
	case "hangs":
		<-ctx.Done()
		m.transcript.end("call")
	case "full":
		return nil, status.Error(codes.ResourceExhausted, "full")
	case "stranger":
		return nil, status.Error(codes.Unauthenticated, "no key")
	case "long":
		return nil, status.Error(codes.InvalidArgument, strings.Repeat("x", 100<<10))
	case "panics":
		panic("on purpose")
	}
	return &routerv1.PublishResponse{Owner: req.GetTopic()}, status.FromContextError(ctx.Err()).Err()
}

// check has the place of the interceptor for keys and metrics, and records all that this one uses.
func (tr *transcript) check(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	from, _ := peer.FromContext(ctx)
	continued := trace.SpanContextFromContext(ctx).TraceID().String() == traceID
	shown := req
	if list, ok := req.(interface {
		GetMessages() []*routerv1.PublishRequest
	}); ok {
		shown = list.GetMessages() // a part of an ordered request would print its addresses
	}
	tr.update(func() { tr.calls = append(tr.calls, fmt.Sprint(info.FullMethod, shown, md, from, continued)) })
	return handler(ctx, req)
}

const traceID = "0af7651916cd43dd8448eb211c80319c"

// play is a script that runs.
type play struct {
	*testing.T

	conn   net.Conn
	server *httpapi.Server
	stop   context.CancelFunc
	lanes  bool
}

// inLane checks that a lane has the connection. Without it, a comparison could pass with net/http on both sides.
func inLane(p *play) {
	if p.lanes && p.server.Lanes() != 1 {
		p.Error("the connection has no lane")
	}
}

func hangUp(p *play)     { p.conn.Close() }
func stopServer(p *play) { p.stop() }

// addressed makes connections in memory look like those of TCP.
type addressed struct{ net.Listener }

type addressedConn struct{ net.Conn }

// Accept puts a pipe behind the buffer. A deadline of bufconn that has passed can still end a read after it was
// removed, and net/http sets and removes one for each request.
func (l addressed) Accept() (net.Conn, error) {
	buffered, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go pass(far, buffered)
	go pass(buffered, far)
	return addressedConn{near}, nil
}

func (addressedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7} }

func serverTLS(t *testing.T, protocols ...string) *tls.Config {
	t.Helper()
	files := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "router"})
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: protocols}
}

// run plays a script in virtual time. It waits until every timeout has passed, and then stops the server.
func (v variant) run(t *testing.T, steps script, secure *tls.Config, lanes bool) *transcript {
	tr := &transcript{ends: map[string]time.Time{}}
	testkit.Bubble(t, func(t *testing.T) {
		memory, spans := bufconn.Listen(1<<20), tracetest.NewSpanRecorder()
		var listener net.Listener = addressed{memory}
		var access httpapi.Access = rpc.Security{}
		if v.tls {
			listener = tls.NewListener(listener, secure)
		}
		if v.keys {
			access = known("Bearer k")
		}
		service := &moody{transcript: tr}
		service.steps = []*routerv1.SubscribeResponse{{}, {}}
		chain, _ := grpccall.NewChain(grpccall.Unary(tr.check))
		services := httpapi.Services{
			Router: service, Ordered: new(orderedSite), Presence: presences{backend: &service.backend},
		}
		server, err := httpapi.New(listener, services, telemetry.Nop(), access, chain)
		if err != nil {
			t.Fatal(err)
		}
		if v.traces {
			server.RecordSpans(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
		}
		if !lanes {
			server.WithoutLanes()
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := server.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		conn, _ := memory.DialContext(ctx)
		if v.tls {
			conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		}
		running.Go(func() { tr.read(conn) })
		(&play{t, conn, server, stop, lanes}).perform(append(steps[:len(steps):len(steps)], 20*time.Minute, stopServer, time.Minute))
		conn.Close()
		running.Wait()
		if n := server.Lanes(); n > 0 {
			t.Errorf("%d lanes are left", n)
		}
		for _, span := range spans.Ended() {
			tr.calls = append(tr.calls, fmt.Sprint(span.Name(), span.Parent().SpanID(), span.Attributes(), span.Status()))
		}
	})
	return tr
}

func (p *play) perform(steps script) {
	for _, step := range steps {
		switch step := step.(type) {
		case string:
			p.conn.Write([]byte(step)) // the transcript shows whether the server has closed the connection
		case time.Duration:
			time.Sleep(step) // virtual time
		case func(*play):
			step(p)
		}
		synctest.Wait()
	}
}

func (tr *transcript) read(conn net.Conn) {
	defer tr.end("connection")
	for buf := make([]byte, 4096); ; {
		n, err := conn.Read(buf)
		tr.update(func() { tr.received += string(buf[:n]) })
		if err != nil {
			return
		}
	}
}

// seconds matches the end of a date. A delay of LaneTime can change it.
var seconds = regexp.MustCompile(`\d\d GMT\r\n`)

// compare plays a script with and without lanes, and returns what the client has received.
func (v variant) compare(t *testing.T, steps script, secure *tls.Config) string {
	t.Helper()
	got, want := v.run(t, steps, secure, true), v.run(t, steps, secure, false)
	if a, b := seconds.ReplaceAllString(got.received, ""), seconds.ReplaceAllString(want.received, ""); a != b {
		t.Errorf("received\n%.3000s\nbut net/http sends\n%.3000s", a, b)
	}
	if a, b := strings.Join(got.calls, "\n"), strings.Join(want.calls, "\n"); a != b {
		t.Errorf("calls and spans\n%.3000s\nbut with net/http\n%.3000s", a, b)
	}
	for what, limit := range map[string]time.Duration{"connection": httpapi.LaneTime, "call": httpapi.HangUpTime} {
		if late := got.ends[what].Sub(want.ends[what]); late < 0 || late > limit {
			t.Errorf("the %s ends %v later than with net/http", what, late)
		}
	}
	return got.received
}
