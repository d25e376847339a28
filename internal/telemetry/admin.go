package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/skein-mesh/skein/internal/hostcheck"
)

// Admin serves /healthz, /readyz and /metrics to everybody who reaches its port, and /debug/pprof to callers on
// loopback. It has no login, so no route may change anything.
type Admin struct {
	listener net.Listener
	server   *http.Server
}

// Admin returns the admin server on listener. ready returns the reason why the process
// cannot serve now, or nil. It is called concurrently.
func (t *Telemetry) Admin(listener net.Listener, ready func() error) *Admin {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { respond(w, t.alive()) })
	mux.Handle("GET /readyz", Readiness(func() error {
		if err := t.alive(); err != nil {
			return err // ready may need a lock that the stuck loop holds
		}
		return ready()
	}))
	mux.Handle("GET /metrics", promhttp.HandlerFor(t.registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(t.Log.Handler(), slog.LevelWarn),
	}))
	mux.Handle("GET /debug/pprof/", loopbackOnly(profiles()))

	return &Admin{listener, &http.Server{
		Handler:           t.Hosts.Handler(mux),
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    32 << 10,
		ErrorLog:          slog.NewLogLogger(t.Log.Handler(), slog.LevelWarn),
	}}
}

func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		// Profilers need only the program, and flags can be secrets.
		_, _ = io.WriteString(w, os.Args[0]) //nolint:gosec // plain text
	})
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return mux
}

// loopbackOnly rejects the requests of other machines, also if a proxy on this one has forwarded them.
func loopbackOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := hostcheck.Unproxied(r.Header); err != nil {
			http.Error(w, err.Error()+"; call the admin port without the proxy", http.StatusForbidden)
			return
		}
		if !hostcheck.OverLoopback(r) {
			const advice = "profiles are served only over loopback; call 127.0.0.1 on this machine, or forward the port"
			http.Error(w, advice, http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// alive returns an error if a loop is stuck. It logs this, because a restart usually follows.
func (t *Telemetry) alive() error {
	err := t.Loops.Check()
	if err != nil {
		t.Log.Error("health check failed", "error", err)
	}
	return err
}

// Readiness returns the handler of /readyz. It responds with 200, or with 503 and the
// reason that ready returns.
func Readiness(ready func() error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { respond(w, ready()) })
}

func respond(w http.ResponseWriter, problem error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")

	text := "ok\n"
	if problem != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		text = problem.Error() + "\n"
	}
	_, _ = w.Write([]byte(text)) // the client has disconnected
}

// Run serves until ctx ends. Requests in flight then have up to one second to finish.
func (a *Admin) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- a.server.Serve(a.listener) }()
	select {
	case err := <-served:
		return fmt.Errorf("admin server: %w", err)
	case <-ctx.Done():
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := a.server.Shutdown(ctx); err != nil {
		_ = a.server.Close() // it only reports that the time has passed
	}

	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("admin server: %w", err)
	}
	return nil
}
