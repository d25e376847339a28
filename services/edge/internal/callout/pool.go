package callout

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
)

// Times after which a refused client should try again.
const (
	minRetry = time.Second
	maxRetry = time.Minute
)

// The time until a retry grows by minRetry for every retryStep queued jobs, or for every full set of running jobs if
// the pool runs more than that.
const retryStep = 512

// pool runs a limited number of jobs at the same time. The remaining jobs wait for their turn. It starts and
// refuses jobs outside its lock, in the goroutine that has caused this.
type pool struct {
	// Static after construction.
	limits     func() (calls, room int) // maximum number of running jobs, and size of the queue in bytes
	unfinished *sync.WaitGroup          // of all pools

	mu      sync.Mutex // guards the fields below
	working int
	bytes   int // of the running jobs
	waiting turns.Queue[*job]
	timer   *time.Timer // for the next job that expires
	expires time.Time   // of timer; zero if it does not run
	closed  bool
}

// maxRunning is the memory for running jobs in addition to the queue, in bytes. A larger queue raises it to its size.
const maxRunning = 2 * DefaultWaitBytes

// submit starts, queues or refuses a job. It may refuse others to make room.
func (l *pool) submit(e *turns.Entry[*job]) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		e.Value.refuse(channel.ErrUnavailable)
		return
	}

	limit, room := l.limits()
	large := e.Bytes > room/limit // It exceeds the average share of a running job.
	fits := l.bytes+l.waiting.Bytes()+e.Bytes <= room+max(room, maxRunning)
	var admitted, refused []*job
	switch {
	// Only large jobs must fit, so that a few large ones that hang do not block the namespace.
	case l.working > 0 && large && !fits:
		refused = append(refused, e.Value)
	case l.working < limit && l.waiting.Len() == 0:
		admitted = append(admitted, l.admit(e))
	default:
		l.waiting.Add(e)
		for l.working < limit && l.waiting.Len() > 0 { // the limit was raised
			admitted = append(admitted, l.admit(l.waiting.Next()))
		}
		for l.waiting.Len() > 1 && l.waiting.Bytes() > room {
			refused = append(refused, l.waiting.Shed().Value)
		}
		l.setTimer()
	}
	l.unlockAndRefuse(refused)

	for _, j := range admitted {
		j.start()
	}
}

// admit counts a job as running. The caller holds mu, so that Callout.Run waits for the job.
func (l *pool) admit(e *turns.Entry[*job]) *job {
	l.working++
	l.bytes += e.Bytes
	l.unfinished.Add(1)
	return e.Value
}

// finished gives the place of a job to the next one.
func (l *pool) finished(e *turns.Entry[*job]) {
	defer l.unfinished.Done()

	var next *job
	l.mu.Lock()
	l.working--
	l.bytes -= e.Bytes
	if limit, _ := l.limits(); l.working < limit && l.waiting.Len() > 0 { // a reload can lower the limit
		next = l.admit(l.waiting.Next())
	}
	l.mu.Unlock()

	if next != nil {
		next.start()
	}
}

// setTimer sets the timer for the next job that expires. The caller holds mu.
func (l *pool) setTimer() {
	at := l.waiting.Expiry()
	firesInTime := !l.expires.IsZero() && !at.Before(l.expires)
	if at.IsZero() || firesInTime {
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
func (l *pool) expire() {
	l.mu.Lock()
	var refused []*job
	now := time.Now()
	for e := l.waiting.Expired(now); e != nil; e = l.waiting.Expired(now) {
		refused = append(refused, e.Value)
	}

	l.expires = time.Time{}
	l.setTimer()
	l.unlockAndRefuse(refused)
}

// unlockAndRefuse releases mu, and tells jobs when to try again. The time grows with the queue.
func (l *pool) unlockAndRefuse(refused []*job) {
	if len(refused) == 0 {
		l.mu.Unlock()
		return
	}

	limit, _ := l.limits()
	after := minRetry * time.Duration(1+l.waiting.Len()/max(limit, retryStep))
	l.mu.Unlock()

	for _, j := range refused {
		j.refuse(spread(min(after, maxRetry/2)))
	}
}

// refusedByRouter returns the error for a call that a router has refused. after is the router's time until a retry,
// which is 0 for a call that exceeds a size limit.
func refusedByRouter(after time.Duration) error {
	if after == 0 {
		return spread(minRetry)
	}
	return queue.RefusalError{RetryAfter: min(after, maxRetry)}
}

func spread(after time.Duration) error {
	return queue.RefusalError{RetryAfter: after + rand.N(after/2)} //nolint:gosec // spreads the retries
}

// jobs returns the number of running and queued jobs.
func (l *pool) jobs() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.working + l.waiting.Len()
}

// full reports whether another job would have to wait.
func (l *pool) full() bool {
	limit, _ := l.limits()
	return l.jobs() >= limit
}

// close rejects new jobs. Queued jobs still run.
func (l *pool) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}
