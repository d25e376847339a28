package callout

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/congestion"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/pkg/channel"
)

// Times after which a refused client should try again.
const (
	minRetry = time.Second
	maxRetry = time.Minute
)

// workerPool runs a limited number of jobs at the same time. The remaining jobs wait for their
// turn. Workers exist only while there are jobs.
type workerPool struct {
	// Static after construction.
	limits  func() (workers, room int) // maximum number of workers, and maximum size of the queue in bytes
	workers *sync.WaitGroup            // of all pools

	mu      sync.Mutex // guards the fields below
	working int
	bytes   int // of the running jobs
	waiting turns.Queue[job]
	timer   *time.Timer // for the next job that expires
	expires time.Time   // of timer; zero if it does not run
	closed  bool
}

// job is called once: by a worker with nil, or else with the reason why it does not run.
type job = func(error)

// maxRunning is the size that running jobs may have beside a full queue, in bytes.
const maxRunning = 2 * DefaultWaitBytes

// submit starts, queues or refuses a job. It may refuse others to make room.
func (l *workerPool) submit(e *turns.Entry[job]) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		e.Value(channel.ErrUnavailable)
		return
	}
	limit, room := l.limits()
	var refused []job
	switch {
	// Small jobs need no room, so that a few large ones that hang do not block the namespace.
	case l.working > 0 && e.Bytes > room/limit && l.bytes+l.waiting.Bytes()+e.Bytes > room+max(room, maxRunning):
		refused = append(refused, e.Value)
	case l.working < limit && l.waiting.Len() == 0:
		l.start(e)
	default:
		l.waiting.Add(e)
		for l.working < limit && l.waiting.Len() > 0 { // the limit was raised
			l.start(l.waiting.Next())
		}
		for l.waiting.Len() > 1 && l.waiting.Bytes() > room {
			refused = append(refused, l.waiting.Shed().Value)
		}
		l.watch()
	}
	l.unlockAndRefuse(refused)
}

// start begins a worker. The caller holds mu, so that Callout.Run waits for the worker.
func (l *workerPool) start(e *turns.Entry[job]) {
	l.working, l.bytes = l.working+1, l.bytes+e.Bytes
	l.workers.Go(func() {
		proc.GrowStack()
		for e != nil {
			e.Value(nil)
			e = l.next(e)
		}
	})
}

// next returns the job after a finished one. If there is none, the worker ends.
func (l *workerPool) next(finished *turns.Entry[job]) *turns.Entry[job] {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes -= finished.Bytes
	if limit, _ := l.limits(); l.working > limit || l.waiting.Len() == 0 { // a reload can lower the limit
		l.working--
		return nil
	}
	e := l.waiting.Next()
	l.bytes += e.Bytes
	return e
}

// watch sets the timer for the next job that expires. The caller holds mu.
func (l *workerPool) watch() {
	at := l.waiting.Expiry()
	if at.IsZero() || !l.expires.IsZero() && !at.Before(l.expires) {
		return
	}
	l.expires = at
	if l.timer == nil {
		l.timer = time.AfterFunc(time.Until(at), l.expire)
	} else {
		l.timer.Reset(time.Until(at))
	}
}

// expire refuses the jobs that have waited for too long.
func (l *workerPool) expire() {
	l.mu.Lock()
	var refused []job
	now := time.Now()
	for e := l.waiting.Expired(now); e != nil; e = l.waiting.Expired(now) {
		refused = append(refused, e.Value)
	}
	l.expires = time.Time{}
	l.watch()
	l.unlockAndRefuse(refused)
}

// unlockAndRefuse releases mu, and tells jobs when to try again. The time grows with the queue.
func (l *workerPool) unlockAndRefuse(refused []job) {
	if len(refused) == 0 {
		l.mu.Unlock()
		return
	}
	limit, _ := l.limits()
	after := minRetry * time.Duration(1+l.waiting.Len()/max(limit, DefaultCalls))
	l.mu.Unlock()
	for _, j := range refused {
		j(spread(min(after, maxRetry/2)))
	}
}

// refusedByRouter returns the error for a refusal with a time. Routers before 0.4.0 name none.
func refusedByRouter(after time.Duration) error {
	if after == 0 {
		return spread(minRetry)
	}
	return congestion.RefusalError{RetryAfter: min(after, maxRetry)}
}

func spread(after time.Duration) error {
	return congestion.RefusalError{RetryAfter: after + rand.N(after/2)} //nolint:gosec // spreads the retries
}

// jobs returns the number of running and queued jobs.
func (l *workerPool) jobs() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.working + l.waiting.Len()
}

// close rejects new jobs. Queued jobs still run.
func (l *workerPool) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}
