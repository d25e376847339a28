package webhook

import (
	"context"
	"sync/atomic"
)

// Progress lets a caller watch a call that has only one attempt, as a push has.
type Progress struct{ connected atomic.Bool }

type progressKey struct{}

// WithProgress returns the context for one call of [Conn.Invoke].
func WithProgress(ctx context.Context) (context.Context, *Progress) {
	p := new(Progress)
	return context.WithValue(ctx, progressKey{}, p), p
}

// connectedFlag returns the flag that shows whether a call is connected, or nil if nobody watches it.
func connectedFlag(ctx context.Context) *atomic.Bool {
	if p, watched := ctx.Value(progressKey{}).(*Progress); watched {
		return &p.connected
	}
	return nil
}

// Connected reports whether the request has a connection, so that the backend may have it. It may be called while the
// call runs.
func (p *Progress) Connected() bool { return p.connected.Load() }
