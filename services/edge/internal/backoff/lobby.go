package backoff

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// maxHeld is the maximum number of held refusals. Each needs a descriptor.
const maxHeld = 1024

// Lobby limits the memory of the requests that have no connection yet, because they wait for a
// handler or for their refusal. All methods may be called concurrently.
type Lobby struct {
	// Static after construction.
	Bytes int         // of all requests
	Spare func() bool // reports whether the edge has descriptors to spare for a hold

	used, held atomic.Int64
}

// Enter reports whether there is room for a request. Only then must Leave follow.
func (l *Lobby) Enter(bytes int) bool {
	used := l.used.Add(int64(bytes))
	if used <= int64(l.Bytes) {
		return true
	}

	l.Leave(bytes)
	return false
}

// Leave undoes Enter.
func (l *Lobby) Leave(bytes int) { l.used.Add(-int64(bytes)) }

// Hold waits before the refusal of a request that has entered at began, and returns the refusal
// with the time that remains. Held requests leave half of the memory to those that may succeed.
func (l *Lobby) Hold(ctx context.Context, r Refusal, began time.Time) Refusal {
	defer l.held.Add(-1)
	held := l.held.Add(1)
	crowded := held > maxHeld || l.used.Load() > int64(l.Bytes/2)
	if crowded || !l.Spare() {
		return r
	}

	from := time.Now()
	// phoenix.js connects again after 10 ms, so even a short time is held for a second.
	wait.Sleep(ctx, Hold(max(r.RetryAfter, Least), Patience-from.Sub(began)))
	r.RetryAfter = max(r.RetryAfter-time.Since(from), Least)
	return r
}
