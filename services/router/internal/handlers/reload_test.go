package handlers

import (
	"context"
	"encoding/base64"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
)

// reloading is a proxy whose routes a test replaces.
type reloading struct {
	*world

	current atomic.Pointer[Routes]
	dials   atomic.Int64
}

func (r *reloading) reload(cfg Config) error {
	cfg.Calls = max(cfg.Calls, 8)
	topics, err := namespace.NewSet(cfg.Namespaces)
	if err != nil {
		return err
	}
	next, err := NewRoutes(cfg, topics, r.current.Load())
	if err == nil {
		r.current.Store(next)
	}
	return err
}

func (r *reloading) use(target string, headers ...string) {
	cfg := Config{Headers: headers}
	if target != "" {
		cfg.Namespaces = chat("passthrough:///" + target)
	}
	if err := r.reload(cfg); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reloading) build(dial func(context.Context, string) (net.Conn, error)) {
	var err error
	r.Proxy, err = New(Deps{
		Routes: r.current.Load, Meter: telemetry.Nop().Meter, Log: slog.New(slog.DiscardHandler),
		Dial: func(target string, headers grpc.DialOption) (*grpc.ClientConn, error) {
			r.dials.Add(1)
			return Dial(telemetry.Nop(), grpc.WithContextDialer(dial))(target, headers)
		},
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

// whileReloading runs a proxy whose handler is old:1.
func whileReloading(t *testing.T, test func(t *testing.T, r *reloading)) {
	inWorld(t, 8, nil, func(t *testing.T, w *world) {
		r := &reloading{world: &world{t: t, listeners: w.listeners, servers: w.servers}}
		r.use("old:1", "X-Key: first")
		r.build(r.dial)
		go r.Run(t.Context())
		test(t, r)
	})
}

func TestCallsInFlightFinishWithTheOldHandler(t *testing.T) {
	whileReloading(t, func(t *testing.T, r *reloading) {
		slow := func(context.Context, string) error { time.Sleep(1500 * time.Millisecond); return nil } // virtual time
		old, moved := &fake{before: slow}, &fake{}
		r.serve("old:1", old)
		r.serve("new:1", moved)
		time.Sleep(checkInterval - time.Second) // virtual time: the call spans a round of the backends
		result := make(chan error)
		go func() { result <- r.call(t.Context(), "push", "room:1") }()
		synctest.Wait()
		conn, _ := r.backend("passthrough:///old:1").connection()
		r.use("new:1")
		r.expect(r.call(t.Context(), "push", "room:1"), codes.OK)
		r.expect(<-result, codes.OK)
		time.Sleep(3 * checkInterval) // virtual time
		if state := conn.(grpcTransport).GetState(); state != connectivity.Shutdown || old.count("push") != 1 || moved.count("push") != 1 {
			t.Errorf("%d and %d pushes, and the old connection is %s", old.count("push"), moved.count("push"), state)
		}
	})
}

func TestHeadersChangeOnTheSameConnection(t *testing.T) {
	whileReloading(t, func(t *testing.T, r *reloading) {
		var keys []string
		r.serve("old:1", &fake{before: func(ctx context.Context, _ string) error {
			keys = append(keys, strings.Join(metadata.ValueFromIncomingContext(ctx, "x-key"), ","))
			return nil
		}})
		for _, headers := range [][]string{{"X-Key: first"}, {"X-Key: second"}, nil} {
			r.use("old:1", headers...)
			time.Sleep(3 * checkInterval) // virtual time
			r.expect(r.call(t.Context(), "push", "room:1"), codes.OK)
		}
		if !slices.Equal(keys, []string{"first", "second", ""}) || r.dials.Load() != 1 {
			t.Errorf("got %q over %d connections", keys, r.dials.Load())
		}
	})
}

func TestARemovedHandlerServesEdgesThatReloadLater(t *testing.T) {
	whileReloading(t, func(t *testing.T, r *reloading) {
		r.serve("old:1", &fake{before: func(ctx context.Context, _ string) error {
			if got := metadata.ValueFromIncomingContext(ctx, "x-key"); !slices.Equal(got, []string{"first"}) {
				t.Errorf("the removed handler got %q", got)
			}
			return nil
		}})
		r.use("", "X-Key: second")
		time.Sleep(replacedTime - time.Second) // virtual time
		r.use("", "X-Key: third")
		for _, method := range []string{"join", "push", "leave"} {
			r.expect(r.call(t.Context(), method, "room:1"), codes.OK)
		}
		time.Sleep(2 * time.Second) // virtual time
		r.expect(r.call(t.Context(), "join", "room:1"), codes.FailedPrecondition)
	})
}

func TestFileOfSecrets(t *testing.T) {
	var signatures atomic.Int64
	url := serveWeb(t, func(w http.ResponseWriter, r *http.Request) {
		signatures.Store(int64(len(strings.Fields(r.Header.Get("Webhook-Signature")))))
		io.WriteString(w, "{}")
	})
	secret := func(fill string, bytes int) string {
		return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(fill, bytes)))
	}
	a, b, long := "whsec_"+secret("a", 32), "whsec_"+secret("b", 32), secret("c", 64)
	cfg := Config{SecretFile: filepath.Join(t.TempDir(), "secrets"), Settings: namespace.Settings{ConnectHandler: url, ConnectTimeout: time.Minute}}
	r := &reloading{world: &world{t: t}}
	r.build(nil)
	for _, c := range []struct {
		content    string
		valid      bool
		signatures int64
	}{
		{a + "\n", true, 1},
		{"# old\n" + a + "\r\n\nSKEIN_HANDLER_SECRET=\"" + b + "\"\n", true, 2},
		{"", false, 2},
		{a[:38], false, 2}, // long enough for a secret
		{a + "\n" + b[:45], false, 2},
		{a + "\nwhsec_YWJj", false, 2},
		{"whsec_" + long[:64] + "\n" + long[64:] + "\n", true, 1},
		{a + b, true, 2},
		{secret("a", 32) + "\n" + secret("b", 32), true, 2},
		{secret("d", 24) + "\n" + secret("e", 24), true, 3}, // also one wrapped secret
		{secret("d", 24), true, 1},
	} {
		if err := os.WriteFile(cfg.SecretFile, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		err := r.reload(cfg)
		if r.expect(r.call(t.Context(), "connect", ""), codes.OK); (err == nil) != c.valid || signatures.Load() != c.signatures {
			t.Errorf("%q: %d signatures after %v", c.content, signatures.Load(), err)
		}
	}
	r.backend(url).close()
}
