package callstream

import (
	"context"
	"sync/atomic"

	"github.com/skein-mesh/skein/internal/proc"
)

// maxIdleWorkers bounds the memory that remains after a burst of calls.
const maxIdleWorkers = 128

// workers runs each call of a router at once, in a goroutine that has no other call. It prefers one that has finished
// an earlier call, because a new one must first grow its stack.
type workers struct {
	next chan work // has no buffer, so only an idle worker can take a call
	idle atomic.Int32
}

// work is a call, and the context of its stream.
type work struct {
	stream context.Context //nolint:containedctx // it ends the worker
	run    func()
}

func newWorkers() *workers { return &workers{next: make(chan work)} }

// start does not block.
func (ws *workers) start(w work) {
	select {
	case ws.next <- w:
	default:
		go ws.serve(w)
	}
}

func (ws *workers) serve(w work) {
	proc.GrowStack()
	for w.run != nil {
		w.run()
		w = ws.await(w.stream)
	}
}

// await returns the next call, or none if the worker must end. So no worker outlives the stream of its last call.
func (ws *workers) await(stream context.Context) (w work) {
	idle := ws.idle.Add(1)
	defer ws.idle.Add(-1)
	if idle > maxIdleWorkers {
		return work{}
	}

	select {
	case w = <-ws.next:
	case <-stream.Done():
	}
	return w
}
