package webhook

import (
	"context"
	"net/http"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Progress lets a caller watch a call, and keep it open for longer than others. Its methods may be called
// while the call runs.
type Progress struct {
	connected atomic.Bool

	// Set before connected.
	path      string
	pool      *pool
	transport *http.Transport // nil if the request has its own connection
}

type progressKey struct{}

// WithProgress returns the context for one call of [Conn.Invoke] that makes a single attempt.
func WithProgress(ctx context.Context) (context.Context, *Progress) {
	p := new(Progress)
	return context.WithValue(ctx, progressKey{}, p), p
}

// progressOf begins an attempt. It returns the progress that the caller watches, or else a new one.
func progressOf(ctx context.Context, path string, connections *pool) *Progress {
	p, watched := ctx.Value(progressKey{}).(*Progress)
	if !watched {
		p = new(Progress)
	}
	p.path, p.pool = path, connections
	return p
}

// Connected reports whether the request has a connection, so that the backend may have it.
func (p *Progress) Connected() bool { return p.connected.Load() }

// Detach keeps a connected call from counting against [Settings.Calls]. It returns the error that the call would
// have if it ended now.
func (p *Progress) Detach() error {
	p.pool.retire(p.transport)
	return status.Error(codes.DeadlineExceeded, "POST "+p.path+": no response in time")
}
