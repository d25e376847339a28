package server

import (
	"context"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/presence/store"
)

// queues is the maximum memory of the pending messages for one edge, and for one watching
// backend, in bytes. A slower client is disconnected, and gets the complete state after
// it reconnects.
type queues struct{ edge, backend int }

func defaultQueues() queues { return queues{edge: 64 << 20, backend: 16 << 20} }

// Memory of a change in a queue, and of each presence in it, in bytes.
const (
	changeBytes   = 128
	presenceBytes = 16
)

// presenceStore is the store of online users, shared by all streams.
type presenceStore struct {
	waits chan struct{} // signals that the store needs ticks; capacity 1
	watch *proc.Loop    // a step is one use of the store

	// mu guards the store. The store only adds messages to queues. When an edge attaches, the
	// mutex of the events is locked under it.
	mu    sync.Mutex
	store *store.Store
}

func newPresenceStore(watch *proc.Loop) *presenceStore {
	return &presenceStore{waits: make(chan struct{}, 1), watch: watch, store: store.New(store.DefaultLimits(), time.Now())}
}

// do calls f with exclusive access to the store.
func (r *presenceStore) do(f func(l *store.Store, now time.Time)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watch.Begin()
	defer r.watch.End()

	now := time.Now()
	r.store.Awake(now)
	f(r.store, now)

	if r.store.Waits() {
		wait.Wake(r.waits)
	}
}

// run calls Tick while the store needs it, until ctx ends.
func (r *presenceStore) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.waits:
			r.tick(ctx)
		}
	}
}

// tick calls Tick until the store needs no more ticks.
func (r *presenceStore) tick(ctx context.Context) {
	for range wait.Ticks(ctx, store.TickInterval) {
		var waits, behind bool
		step := func(l *store.Store, now time.Time) {
			waits = l.Tick(now)
			behind = l.Behind()
		}

		r.do(step)
		for behind && wait.Sleep(ctx, stepwise.Pause) {
			r.do(step)
		}
		if !waits {
			return
		}
	}
}

func (r *presenceStore) stats() store.Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.store.Stats()
}
