package pool

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/testkit"
)

const (
	maxBody = 1 << 20
	// ok states a time, so that calls share its connection at once.
	ok       = "HTTP/1.1 200 OK\r\nKeep-Alive: timeout=5\r\nContent-Length: 2\r\n\r\n{}"
	okResult = "200 {}"
)

// world is a pool and its backend, in virtual time.
type world struct {
	t        *testing.T
	pool     *Pool
	listener *bufconn.Listener // a dial waits until its connection is accepted
	tls      *tls.Config       // of the backend; nil without TLS
}

// inWorld runs a test for each protocol: http, https or h2.
func inWorld(t *testing.T, protocols string, test func(w *world)) {
	t.Helper()
	for protocol := range strings.FieldsSeq(protocols) {
		t.Run(protocol, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				w := &world{t: t, listener: bufconn.Listen(16 << 10)}
				defer w.listener.Close()

				cfg := Config{URL: &url.URL{Scheme: "http", Host: "app.test"}, MaxBody: maxBody}
				cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return w.listener.DialContext(ctx) }
				if protocol != "http" {
					w.tls, cfg.TLS = newCertificate(t, protocol)
					cfg.URL.Scheme = "https"
				}

				w.pool = New(cfg)
				defer w.pool.Close()
				test(w)
			})
		})
	}
}

func newCertificate(t *testing.T, protocol string) (server *tls.Config, client func() *tls.Config) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"app.test"}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	server = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	if protocol == "h2" {
		server.NextProtos = []string{"h2"}
	}
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return server, func() *tls.Config { return &tls.Config{RootCAs: roots} }
}

// send starts a call. The channel gets a description of its result.
func send(ctx context.Context, p *Pool, body string) <-chan string {
	done := make(chan string, 1)
	go func() {
		resp, sent, err := p.Send(ctx, Request{URL: p.cfg.URL, Body: []byte(body)})
		switch {
		case err != nil && sent:
			done <- "lost: " + err.Error()
		case err != nil:
			done <- "unsent: " + err.Error()
		case resp.BodyErr != nil:
			done <- "cut: " + resp.BodyErr.Error()
		case len(resp.Body) > 100:
			done <- fmt.Sprintf("%d with %d bytes", resp.Status, len(resp.Body))
		case resp.Unframed:
			done <- fmt.Sprintf("unframed %d %s", resp.Status, resp.Body)
		default:
			done <- fmt.Sprintf("%d %s", resp.Status, resp.Body)
		}
	}()
	return done
}

func (w *world) post() <-chan string { return send(w.t.Context(), w.pool, "{}") }

// accept returns the next connection, whose server the test plays.
func (w *world) accept() net.Conn {
	server, err := w.listener.Accept()
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { server.Close() })
	if w.tls == nil {
		return server
	}

	secure := tls.Server(server, w.tls)
	if err := secure.HandshakeContext(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	return secure
}

func receive(server net.Conn) *http.Request {
	req, err := http.ReadRequest(bufio.NewReader(server))
	if err == nil {
		io.Copy(io.Discard, req.Body)
	}
	return req
}

// answer lets a call succeed.
func (w *world) answer(server net.Conn, result <-chan string) {
	w.t.Helper()
	receive(server)
	io.WriteString(server, ok)
	expect(w.t, <-result, okResult)
	synctest.Wait()
}

// used makes a call that must open a new connection, and returns that.
func (w *world) used() net.Conn {
	w.t.Helper()
	result := w.post()
	server := w.accept()
	w.answer(server, result)
	return server
}

// untilClosed returns the time until the pool closes a connection.
func untilClosed(server net.Conn) time.Duration {
	began := time.Now()
	io.Copy(io.Discard, server)
	return time.Since(began)
}

// app is a server of net/http. Each response has the number of its connection, from 1.
type app struct {
	keepAlive string
	work      time.Duration

	mu           sync.Mutex // guards the fields below
	opened, open int
}

func (w *world) serve(a *app) {
	type number struct{}
	server := &http.Server{
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		Handler: http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
			time.Sleep(a.work) // virtual time
			if a.keepAlive != "" {
				response.Header().Set("Keep-Alive", a.keepAlive)
			}
			fmt.Fprint(response, r.Context().Value(number{}))
		}),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.opened++
			a.open++
			return context.WithValue(ctx, number{}, a.opened)
		},
		ConnState: func(_ net.Conn, state http.ConnState) {
			a.mu.Lock()
			defer a.mu.Unlock()
			if state == http.StateClosed {
				a.open--
			}
		},
	}

	var listener net.Listener = usualTimeouts{w.listener}
	if w.tls != nil {
		listener = tls.NewListener(listener, w.tls)
	}
	go server.Serve(listener)
	w.t.Cleanup(func() { server.Close() })
}

// usualTimeouts replaces the timeout error of bufconn, after which TLS would end the connection.
type usualTimeouts struct{ net.Listener }

func (l usualTimeouts) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return usualConn{conn}, err
}

type usualConn struct{ net.Conn }

func (c usualConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if os.IsTimeout(err) {
		return n, os.ErrDeadlineExceeded
	}
	return n, err
}

func (a *app) connections() (opened, open int) {
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.opened, a.open
}

// after makes a call after a pause, and returns its result.
func (w *world) after(pause time.Duration) string {
	time.Sleep(pause) // virtual time
	return <-w.post()
}

func expect[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func expectMatch(t *testing.T, got, prefix, part string) {
	t.Helper()
	if !strings.HasPrefix(got, prefix) || !strings.Contains(got, part) {
		t.Errorf("got %q, want %q at its start, and %q in it", got, prefix, part)
	}
}
