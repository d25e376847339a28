package handlers

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// proxyFor returns a proxy with one target for all calls.
func proxyFor(t *testing.T, target string, cfg Config, deps Deps) *world {
	t.Helper()
	cfg.Calls, cfg.ConnectHandler, cfg.ConnectTimeout, cfg.EventsHandler = webCalls, target, time.Minute, target
	cfg.Namespaces = []namespace.Namespace{{Topics: "room:*", Handler: target, Timeout: time.Minute}}
	w := &world{t: t}
	deps.Meter, deps.Log = telemetry.Nop().Meter, slog.New(slog.NewTextHandler(&w.log, nil))
	var err error
	if w.Proxy, err = newWithConfig(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.backend(target).close)
	return w
}

func serveWeb(t *testing.T, serve http.HandlerFunc) string {
	server := httptest.NewServer(serve)
	t.Cleanup(server.Close)
	return server.URL
}

// raw sends a text instead of a response, and closes the connection.
func raw(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _, _ := w.(http.Hijacker).Hijack()
		io.WriteString(conn, text)
		conn.Close()
	}
}

func (w *world) events(ids ...string) error {
	req := &handlerv1.HandleEventsRequest{}
	for _, id := range ids {
		req.Events = append(req.Events, &handlerv1.OccupancyEvent{Id: id})
	}
	_, err := w.HandleEvents(w.t.Context(), req)
	return err
}

func TestPushWaitsForAGRPCBackendThatRestarts(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		f := &fake{}
		time.AfterFunc(500*time.Millisecond, func() { w.serve("chat:1", f) })
		w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		w.kill("chat:1")
		time.Sleep(time.Millisecond) // virtual time
		began := time.Now()
		w.expect(w.call(t.Context(), "push", "room:1"), codes.Unavailable)
		if took := time.Since(began); took < 1500*time.Millisecond || took >= 2*time.Second || f.count("push") != 1 {
			t.Errorf("%d pushes arrived, and the second one failed after %s", f.count("push"), took)
		}
	})
}

func TestPushThatAGRPCBackendReceivedIsNotRepeated(t *testing.T) {
	inWorld(t, 8, chat(pair), func(t *testing.T, w *world) {
		first, second := &fake{before: stuck}, &fake{}
		w.serve("one:1", first)
		time.AfterFunc(100*time.Millisecond, func() { w.serve("two:1", second); w.kill("one:1") })
		w.expect(w.call(t.Context(), "push", "room:1"), codes.Unavailable)
		if first.count("push") != 1 || second.count("push") != 0 {
			t.Errorf("calls: %v and %v", first.calls, second.calls)
		}
	})
}

func TestPushWaitsForAWebBackendThatRestarts(t *testing.T) {
	var calls, hellos atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.WriteHeader(http.StatusNoContent)
	}))
	server.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hellos.Add(1) <= 5 { // as a load balancer without a server does
			hello.Conn.Close()
		}
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	w := proxyFor(t, server.URL, Config{}, Deps{TLS: server.Client().Transport.(*http.Transport).TLSClientConfig.Clone})
	w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
	untrusting := proxyFor(t, server.URL, Config{}, Deps{})
	w.expect(untrusting.call(t.Context(), "push", "room:1"), codes.Unavailable)
	if calls.Load() != 1 || hellos.Load() != 7 {
		t.Errorf("%d calls after %d handshakes", calls.Load(), hellos.Load())
	}
}

// serveHTTP2 passes each complete request to answer, which writes frames.
func serveHTTP2(t *testing.T, answer func(f *http2.Framer, stream uint32)) *world {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2 = true
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
		in := bufio.NewReader(conn)
		in.Discard(len(http2.ClientPreface))
		f := http2.NewFramer(conn, in)
		f.WriteSettings()
		for frame, err := f.ReadFrame(); err == nil; frame, err = f.ReadFrame() {
			if data, ok := frame.(*http2.DataFrame); ok && data.StreamEnded() {
				answer(f, data.StreamID)
			}
		}
	}}
	server.StartTLS()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return proxyFor(t, server.URL, Config{}, Deps{TLS: server.Client().Transport.(*http.Transport).TLSClientConfig.Clone})
}

func TestOnlyUnprocessedHTTP2RequestsAreRepeated(t *testing.T) {
	reset := func(code http2.ErrCode) func(*http2.Framer, uint32) {
		return func(f *http2.Framer, stream uint32) { f.WriteRSTStream(stream, code) }
	}
	var ok bytes.Buffer
	hpack.NewEncoder(&ok).WriteField(hpack.HeaderField{Name: ":status", Value: "204"})
	for name, c := range map[string]struct {
		fault         func(*http2.Framer, uint32)
		pushes, joins int32 // attempts, of which the first four fail
	}{
		"protocol error": {reset(http2.ErrCodeProtocol), 1, 3},
		"internal error": {reset(http2.ErrCodeInternal), 1, 3},
		"refused stream": {reset(http2.ErrCodeRefusedStream), 5, 3},
		"go away":        {func(f *http2.Framer, _ uint32) { f.WriteGoAway(0, http2.ErrCodeNo, nil) }, 5, 3},
	} {
		for _, warm := range []bool{false, true} { // the second call uses a shared connection
			t.Run(fmt.Sprint(name, " ", warm), func(t *testing.T) {
				t.Parallel()
				var attempts atomic.Int32
				w := serveHTTP2(t, func(f *http2.Framer, stream uint32) {
					if attempts.Add(1) <= 4 {
						c.fault(f, stream)
						return
					}
					f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: ok.Bytes(), EndHeaders: true, EndStream: true})
				})
				for method, want := range map[string]int32{"push": c.pushes, "join": c.joins} {
					if attempts.Store(4); warm {
						w.expect(w.call(t.Context(), method, "room:1"), codes.OK)
					}
					attempts.Store(0)
					if err := w.call(t.Context(), method, "room:1"); attempts.Load() != want || (err == nil) != (want == 5) {
						t.Errorf("%s: %d attempts, want %d: %v", method, attempts.Load(), want, err)
					}
				}
			})
		}
	}
}

func TestCutResponsesAreErrors(t *testing.T) {
	for text, want := range map[string]codes.Code{
		"HTTP/1.0 200 OK\r\n\r\n{}": codes.OK,
		"HTTP/1.0 200 OK\r\n\r\nOK": codes.Internal, // complete, but no consent
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n": codes.OK,
		"HTTP/1.0 204 No Content\r\n\r\n":                                           codes.OK,
		"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n":                              codes.Internal, // complete, but no consent
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n":            codes.Internal, // complete, but no consent
		"HTTP/1.0 200 OK\r\n":                                                             codes.Unavailable,
		"HTTP/1.0 200 OK\r\n\r\n":                                                         codes.Unavailable,
		"HTTP/1.1 201 Created\r\n\r\n":                                                    codes.Unavailable,
		"HTTP/1.1 200 OK\r\n\r\n\ufeff\n":                                                 codes.Unavailable,
		"HTTP/1.1 200 OK\r\n\r\n{\"rejection\"":                                           codes.Unavailable,
		"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n":                               codes.Unavailable,
		"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 30\r\n\r\n":         codes.Unavailable,
		"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n": codes.Unavailable,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n":                codes.Unavailable,
		"HTTP/1.1 100 Continue\r\n\r\n":                                                   codes.Unavailable,
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			w := proxyFor(t, serveWeb(t, raw(text)), Config{}, Deps{})
			for _, method := range []string{"connect", "check_origin", "join", "push"} {
				w.expect(w.call(t.Context(), method, "room:1"), want)
			}
		})
	}
	w := proxyFor(t, serveWeb(t, raw("HTTP/1.0 200 OK\r\n\r\n")), Config{}, Deps{})
	w.expect(w.call(t.Context(), "leave", "room:1"), codes.OK) // the status is the whole response
	w.expect(w.events("a"), codes.Internal)
}

func TestFixedHeadersAndFinalSlash(t *testing.T) {
	requests := make(chan *http.Request, 1)
	cfg := Config{FinalSlash: true, Headers: []string{"x-api-key:hunter2", "Authorization: Bearer hunter3", "Host: app.example"}}
	w := proxyFor(t, serveWeb(t, func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		respond(map[bool]int{true: 403, false: 500}[r.URL.Path == "/skein/connect/"], `{"message":"hunter2 and hunter3 are wrong"}`)(w, r)
	})+"/skein?a=b", cfg, Deps{})
	resp, err := w.edgeConnect(t.Context(), &handlerv1.ConnectRequest{Info: &handlerv1.ConnectInfo{Headers: map[string]string{"x-api-key": "of the client"}}})
	if r := <-requests; r.Host != "app.example" || r.RequestURI != "/skein/connect/?a=b" || fmt.Sprint(r.Header["X-Api-Key"], r.Header["Authorization"]) != "[hunter2] [Bearer hunter3]" {
		t.Errorf("got %v", r)
	}
	if shown := fmt.Sprint(resp, err, w.events("a"), w.Findings(), w.log.String()); strings.Contains(shown, "hunter") || !strings.Contains(shown, "/events/ returned status 500 with *** and ***") {
		t.Errorf("got %s", shown)
	}
	w = proxyFor(t, serveWeb(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.URL.Path+"/", http.StatusPermanentRedirect)
	}), Config{}, Deps{})
	if err := w.call(t.Context(), "join", "room:1"); !strings.Contains(fmt.Sprint(err), "set handler-final-slash") {
		t.Error(err)
	}
}

func TestFixedHeadersAreMetadataOfGRPC(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, &fake{before: func(ctx context.Context, _ string) error {
		return fmt.Errorf("key %s", metadata.ValueFromIncomingContext(ctx, "x-api-key"))
	}})
	go server.Serve(listener)
	defer server.Stop()
	cfg := Config{Headers: []string{"X-Api-Key: hunter2", "Host: app.example"}}
	w := proxyFor(t, "passthrough:///"+listener.Addr().String(), cfg, Deps{Dial: Dial(telemetry.Nop())})
	if err := w.call(t.Context(), "join", "room:1"); !strings.Contains(fmt.Sprint(err), "key [***]") {
		t.Errorf("got %v, want the hidden key", err)
	}
}

func TestInvalidHeadersAreRefusedWithoutTheirValue(t *testing.T) {
	for _, lines := range []string{
		"hunter2", "Bearer hunter2: a", "A:", "A: hunter2\r\nB: c", "A: hunter2é", "A: hunter2|a: hunter2", "Host: http://hunter2/",
		"Content-Length: hunter2", "webhook-id: hunter2", "Connection: hunter2",
	} {
		err := Config{Settings: namespace.DefaultSettings(), Headers: strings.Split(lines, "|")}.Validate()
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.HasPrefix(err.Error(), "handler-headers: ") {
			t.Errorf("%q: got %v", lines, err)
		}
	}
}

func TestRejectionsWithoutAReasonAreReported(t *testing.T) {
	aws := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amzn-Errortype", "ForbiddenException")
		respond(403, `{"message":"Forbidden"}`)(w, r)
	}
	for want, serve := range map[string]http.HandlerFunc{
		"status 403 with an HTML page (Blocked host)": respond(403, "<title>Blocked host</title>"),
		"status 401 with no message":                  respond(401, ""),
		"status 403 with Forbidden":                   aws,
		"":                                            respond(403, `{"reason":"staff only"}`),
	} {
		var open atomic.Bool
		w := proxyFor(t, serveWeb(t, func(w http.ResponseWriter, r *http.Request) {
			if open.Load() {
				w.WriteHeader(http.StatusNoContent)
			} else {
				serve(w, r)
			}
		}), Config{}, Deps{})
		for range 10 {
			if resp, err := w.edgeJoin(t.Context(), &handlerv1.JoinRequest{Caller: caller("room:1")}); resp.GetRejection() == nil {
				t.Errorf("got %v, %v", resp, err)
			}
		}
		log, found, n := w.log.String(), w.Findings(), min(len(want), 1)
		if strings.Count(log, "\n") != n || len(found) != n || !strings.Contains(log, want) || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("want %q, got %v and the log %s", want, found, log)
		}
		if err := w.events("a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
		open.Store(true)
		if w.expect(w.call(t.Context(), "join", "room:1"), codes.OK); len(w.Findings()) > 0 {
			t.Errorf("after an accepted call: %v", w.Findings())
		}
	}
}

func TestRetryAfterReachesTheSenderOfEvents(t *testing.T) {
	for header, want := range map[string]time.Duration{"30": 30 * time.Second, time.Now().Add(24 * time.Hour).UTC().Format(http.TimeFormat): 24 * time.Hour, "soon": 0, "-1": 0} {
		ids := make(chan string, 10)
		w := proxyFor(t, serveWeb(t, func(w http.ResponseWriter, r *http.Request) {
			ids <- r.Header.Get("Webhook-Id")
			w.Header().Set("Retry-After", header)
			w.WriteHeader(http.StatusServiceUnavailable)
		}), Config{}, Deps{})
		var got time.Duration
		for _, detail := range status.Convert(w.events("a", "b")).Details() {
			got = detail.(*errdetails.RetryInfo).GetRetryDelay().AsDuration()
		}
		if got > want || got < want*9/10 {
			t.Errorf("%s: got %s", header, got)
		}
		w.events("a", "b")
		w.events("a")
		if first, same, other := <-ids, <-ids, <-ids; first != same || first == other || len(ids) > 0 {
			t.Errorf("ids: %s %s %s and %d more", first, same, other, len(ids))
		}
		if w.call(t.Context(), "join", "room:1"); want > 0 && len(ids) != 1 {
			t.Errorf("a join had %d attempts", len(ids))
		}
	}
}

func TestConnectionsToHandlersCountAsDescriptors(t *testing.T) {
	arrived, release := make(chan struct{}, 4), make(chan struct{})
	limiter := descriptors.NewLimiter(func() descriptors.Budget { return descriptors.Budget{Connections: 4} }, nil)
	hold := func(response http.ResponseWriter, _ *http.Request) {
		arrived <- struct{}{}
		<-release
		response.WriteHeader(http.StatusNoContent)
	}
	w := proxyFor(t, serveWeb(t, hold), Config{}, Deps{Limiter: limiter})
	var slow sync.WaitGroup
	for range 3 {
		slow.Go(func() { w.expect(w.call(t.Context(), "join", "room:1"), codes.OK) })
		<-arrived
	}
	w.expect(w.call(t.Context(), "push", "room:1"), codes.ResourceExhausted)
	conn, _ := w.backend(w.routes().settings.ConnectHandler).connection()
	w.expect(conn.Check(t.Context()), codes.OK)
	close(release)
	slow.Wait()
	w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
}
