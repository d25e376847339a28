package callout

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
)

// attempts is the maximum number of routers for one call.
const attempts = 2

var errNoRouter = status.Error(codes.Unavailable, "no router is known")

// routers manages the connections to routers. The first call to a router opens its connection. When the router is
// removed, the connection leaves conns, but stays open until its calls have their results.
type routers struct {
	// Static after construction.
	source Routers
	dial   func(address string) (*callstream.Client, error)

	turn atomic.Uint64

	mu     sync.Mutex // guards the fields below
	conns  map[string]*sharedConn
	closed bool
}

// sharedConn is a connection to one router. Its fields are guarded by the mutex of
// routers.
type sharedConn struct {
	*callstream.Client

	calls int  // in progress
	gone  bool // close it after the last call
}

func newRouters(source Routers, dial func(address string) (*callstream.Client, error)) *routers {
	return &routers{source: source, dial: dial, conns: map[string]*sharedConn{}}
}

// checkInterval is the time between two checks for a router.
const checkInterval = 50 * time.Millisecond

// await returns the candidates as soon as there are any, or nil when ctx ends.
func (r *routers) await(ctx context.Context, topic string) []cluster.Member {
	for {
		if known := r.candidates(topic); len(known) > 0 {
			return known
		}
		if !wait.Sleep(ctx, checkInterval) {
			return nil
		}
	}
}

// candidates returns the routers for a call about a topic, in the order in which to try
// them: the owner first, and then the others in round-robin order. Apart from the owner, routers that are not
// ready are used only if none is ready.
func (r *routers) candidates(topic string) []cluster.Member {
	all, owner := r.source.Routers(), ""
	if topic != "" {
		owner = r.source.Owner(topic)
	}

	isReady := func(m cluster.Member) bool { return m.State == cluster.StateReady }
	if slices.ContainsFunc(all, isReady) {
		all = slices.DeleteFunc(all, func(m cluster.Member) bool { return !isReady(m) && m.ID != owner })
	}

	first := 0 // of those that take turns
	if i := slices.IndexFunc(all, func(m cluster.Member) bool { return m.ID == owner }); i >= 0 {
		all[0], all[i] = all[i], all[0]
		first = 1
	}

	if others := all[first:]; len(others) > 1 {
		turn := int(r.turn.Add(1) % uint64(len(others))) //nolint:gosec // less than a length
		// This is no swap. It can overwrite routers, but at most two are returned.
		others[0], others[1] = others[turn], others[(turn+1)%len(others)]
	}
	return all[:min(attempts, len(all))]
}

// take returns the connection to an address for one call. The caller must call release
// afterwards.
func (r *routers) take(address string) (*sharedConn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, status.Error(codes.Unavailable, "this edge is stopping")
	}

	w := r.conns[address]
	if w == nil {
		conn, err := r.dial(address)
		if err != nil {
			return nil, status.Errorf(codes.Unavailable, "router: %v", err)
		}
		w = &sharedConn{Client: conn}
		r.conns[address] = w
	}

	w.calls++
	return w, nil
}

// release reports whether the caller must close the connection.
func (r *routers) release(w *sharedConn) (obsolete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.calls--
	return w.gone && w.calls == 0
}

// sweep closes the connections to removed routers.
func (r *routers) sweep() {
	known := map[string]bool{}
	for _, m := range r.source.Routers() {
		known[m.Address] = true
	}
	r.giveUp(func(address string) bool { return !known[address] }, false)
}

// close closes all connections permanently.
func (r *routers) close() {
	r.giveUp(func(string) bool { return true }, true)
}

// giveUp closes the matching connections, or marks them to be closed after their last
// call.
func (r *routers) giveUp(match func(address string) bool, forEver bool) {
	r.mu.Lock()
	r.closed = r.closed || forEver
	var idle []*sharedConn
	for address, w := range r.conns {
		if !match(address) {
			continue
		}
		delete(r.conns, address)
		w.gone = true
		if w.calls == 0 {
			idle = append(idle, w)
		}
	}
	r.mu.Unlock()

	for _, w := range idle {
		w.Close()
	}
}
