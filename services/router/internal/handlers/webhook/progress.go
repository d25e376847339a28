package webhook

import (
	"cmp"
	"context"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Progress lets a caller watch a call, and keep it open for longer than others. Its methods may be called
// while the call runs.
//
// The value that the caller holds describes the first attempt. Each later attempt has its own, so that the plain
// fields are written only once, and can be read without a lock as soon as it is connected.
type Progress struct {
	connected atomic.Bool
	detached  atomic.Bool
	retry     atomic.Pointer[Progress] // of the latest attempt after the first
	path      string                   // set before connected
}

type progressKey struct{}

// WithProgress returns the context for one call of [Conn.Invoke].
func WithProgress(ctx context.Context) (context.Context, *Progress) {
	p := new(Progress)
	return context.WithValue(ctx, progressKey{}, p), p
}

// beginAttempt returns the flag that shows whether a new attempt is connected, or nil if nobody watches the call.
func beginAttempt(ctx context.Context, at endpoint) *atomic.Bool {
	p, watched := ctx.Value(progressKey{}).(*Progress)
	switch {
	case !watched:
		return nil
	case p.path == "":
		p.path = at.path
		return &p.connected
	}

	attempt := &Progress{path: at.path}
	p.retry.Store(attempt)
	return &attempt.connected
}

// isDetached reports whether nobody waits for the call any more, so that it needs no further attempt.
func isDetached(ctx context.Context) bool {
	p, watched := ctx.Value(progressKey{}).(*Progress)
	return watched && p.detached.Load()
}

func (p *Progress) latest() *Progress { return cmp.Or(p.retry.Load(), p) }

// Connected reports whether the request has a connection, so that the backend may have it.
func (p *Progress) Connected() bool { return p.latest().connected.Load() }

// Detach prevents further attempts of a connected call. It returns the error that the call would have if it ended now.
func (p *Progress) Detach() error {
	p.detached.Store(true)
	return tooLate(p.path)
}

func tooLate(path string) error {
	return status.Error(codes.DeadlineExceeded, "POST "+path+": no response in time")
}
