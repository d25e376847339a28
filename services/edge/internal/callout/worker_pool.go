package callout

import (
	"sync"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/pkg/channel"
)

// workerPool runs a limited number of jobs at the same time. The remaining jobs wait in a
// queue, in their order. Workers exist only while there are jobs.
type workerPool struct {
	// Static after construction.
	limits  func() (workers, room int) // maximum number of workers, and maximum size of the queue in bytes
	workers *sync.WaitGroup            // of all pools

	mu      sync.Mutex // guards the fields below
	working int
	waiting []job
	bytes   int // size of the queue
	closed  bool
}

type job struct {
	run  func()
	cost int
}

// run starts or queues f. It returns [channel.ErrOverloaded] if the queue is full, and
// [channel.ErrUnavailable] after close.
func (l *workerPool) run(cost int, f func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch limit, room := l.limits(); {
	case l.closed:
		return channel.ErrUnavailable
	case l.working < limit:
		if len(l.waiting) > 0 { // the limit was raised
			first := l.waiting[0]
			l.waiting, l.bytes = append(l.waiting[1:], job{f, cost}), l.bytes+cost-first.cost
			f = first.run
		}
		l.working++
		// The worker must start before the lock is released, so that Callout.Run waits
		// for it.
		l.workers.Go(func() { l.work(f) })
	case len(l.waiting) > 0 && l.bytes+cost > room:
		return channel.ErrOverloaded
	default:
		l.waiting, l.bytes = append(l.waiting, job{f, cost}), l.bytes+cost
	}
	return nil
}

// work runs f, and then queued jobs until the queue is empty.
func (l *workerPool) work(f func()) {
	proc.GrowStack()
	for f != nil {
		f()
		f = l.next()
	}
}

// next returns the next job. If the queue is empty, it returns nil and the worker ends.
func (l *workerPool) next() func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if limit, _ := l.limits(); l.working > limit { // it was lowered
		l.working--
		return nil
	}
	if len(l.waiting) == 0 {
		l.waiting, l.working = nil, l.working-1
		return nil
	}
	first := l.waiting[0]
	l.waiting[0] = job{}
	l.waiting, l.bytes = l.waiting[1:], l.bytes-first.cost
	return first.run
}

// jobs returns the number of running and queued jobs.
func (l *workerPool) jobs() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.working + len(l.waiting)
}

// close rejects new jobs. Queued jobs still run.
func (l *workerPool) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}
