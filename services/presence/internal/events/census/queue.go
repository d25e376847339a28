package census

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
)

// Limits of a request. Express rejects bodies above 100 kB by default.
const (
	maxBatch      = 250
	maxBatchNames = 8 << 10 // bytes
	minFreshBatch = 16      // failures do not shrink the requests of the first stage below this
)

// Limits of the requests in flight.
const (
	slowTime    = time.Second // after which a request no longer delays the next one of its stage
	maxRequests = 4           // of one stage
)

// Pauses after failures.
const (
	shortPause    = 200 * time.Millisecond
	outagePause   = time.Second
	maxKeyPause   = 5 * time.Second
	maxRetryAfter = 5 * time.Minute
	quickFailures = 16 // so many requests may fail in a row without a pause, which is enough to find a few bad events
	quickOutages  = 4  // the same limit if the backend seems to be down
	hangTimeouts  = 2  // so many timeouts of fresh events in a row show that the whole backend hangs
	hopefulTries  = 5  // until an event has failed alone so often, it returns to the front of its stage
)

// Event is a change of a user or a topic.
type Event struct {
	Key     occupancy.Key
	Time    int64 // milliseconds since 1970; unique for the key
	Present bool
}

// Request is a batch of events for the backend.
type Request struct {
	Events []Event

	stage int
	began time.Time
}

// Patient reports whether the request should wait much longer than usual, because its event has timed out before.
func (r Request) Patient() bool { return r.stage == overdue }

// Result is the response to a request.
type Result struct {
	Acknowledged bool
	Unavailable  bool          // the failure is typical for a backend that is down or overloaded
	TimedOut     bool          // the backend may still be working on the request
	RetryAfter   time.Duration // the pause that the backend has requested
}

// The stages of a queue.
const (
	fresh   = iota // the event has not failed
	suspect        // it was in a request that failed
	failing        // it has failed in a request of its own
	overdue        // such a request has timed out
	stages
)

// stage has keys that are sent together.
type stage struct {
	keys     list.List   // of *entry with pending events
	batch    int         // maximum number of events in the next request
	resumes  time.Time   // end of the pause after a failure
	requests []time.Time // when those in flight began, the oldest first
}

// queue has the events that the backend has not acknowledged. A failed request does not show which
// event caused it. So its keys move to the next stage, whose requests shrink until they have found
// that event. Each stage has its own requests and pauses, so an event that the backend cannot process
// blocks only its own key. A key is in one request at a time, which keeps its events in order.
//
// A backend finishes the requests that have timed out, so retries after the same time would pile up there, and never
// succeed. The last stage therefore has one patient request at a time.
type queue struct {
	stages  [stages]stage
	sending map[occupancy.Key]struct{}
	events  int
	streak  int  // failures since the last acknowledgement, in the first two stages
	slow    bool // the last acknowledgement was slow, so concurrent requests would only add load

	timeouts  int       // in the first stage since the last acknowledgement
	recovered time.Time // when the backend last returned from a hang
}

func newQueue() queue {
	return queue{
		stages:  [stages]stage{fresh: {batch: maxBatch}, suspect: {batch: 1}, failing: {batch: 1}, overdue: {batch: 1}},
		sending: map[occupancy.Key]struct{}{},
	}
}

// add queues the last event of a key.
func (q *queue) add(k *entry) {
	k.pending = append(k.pending, Event{k.key, k.last.Time, k.last.Present})
	q.events++
	if k.queued == nil {
		q.move(k, fresh)
	}
}

// move puts a key at the end of a stage.
func (q *queue) move(k *entry, to uint8) {
	if k.queued != nil {
		q.stages[k.stage].keys.Remove(k.queued)
	}
	if to == fresh {
		k.failures, k.due, k.limit = 0, 0, 0
	}
	k.stage, k.queued = to, q.stages[to].keys.PushBack(k)
}

// remove removes all events of a key.
func (q *queue) remove(k *entry) {
	if k.queued != nil {
		q.stages[k.stage].keys.Remove(k.queued)
		q.events -= len(k.pending)
		k.pending, k.queued = nil, nil
	}
}

// failed returns the number of keys whose oldest event has failed.
func (q *queue) failed() int {
	return q.stages[suspect].keys.Len() + q.stages[failing].keys.Len() + q.stages[overdue].keys.Len()
}

// next begins a request for each stage that is due.
func (q *queue) next(owned func(occupancy.Key) bool, now time.Time) (requests []Request) {
	for i := range q.stages {
		s := &q.stages[i]
		if now.Before(s.resumes) || q.waitsForResponse(i, now) {
			continue
		}

		events := q.take(s, owned, now)
		if len(events) > 0 {
			s.requests = append(s.requests, now)
			requests = append(requests, Request{events, i, now})
		}
	}
	return requests
}

// waitsForResponse reports whether the requests in flight delay the next one of a stage.
func (q *queue) waitsForResponse(stage int, now time.Time) bool {
	inFlight := q.stages[stage].requests
	n := len(inFlight)
	if n == 0 {
		return false
	}

	serial := q.slow || stage == overdue
	return serial || n >= maxRequests || now.Sub(inFlight[n-1]) < slowTime
}

// take returns the oldest event of each key whose turn it is.
func (q *queue) take(s *stage, owned func(occupancy.Key) bool, now time.Time) (events []Event) {
	size, limit := 0, s.batch
	for e := s.keys.Front(); e != nil && len(events) < limit && size < maxBatchNames; e = e.Next() {
		k := entryOf(e)
		if _, busy := q.sending[k.key]; busy || k.due > now.UnixMilli() || !owned(k.key) {
			continue
		}

		limit = min(limit, cmp.Or(int(k.limit), limit)) // a key can demand a smaller request, see reject
		if len(events) < limit {
			q.sending[k.key] = struct{}{}
			events = append(events, k.pending[0])
			size += len(k.key.Name)
		}
	}
	return events
}

// finish ends a request, and sets the size and the time of the next ones.
func (q *queue) finish(r Request, result Result, now time.Time) {
	s := &q.stages[r.stage]
	i := slices.Index(s.requests, r.began)
	s.requests = slices.Delete(s.requests, i, i+1)
	for _, event := range r.Events {
		delete(q.sending, event.Key)
	}

	if result.Acknowledged {
		q.endHang(now)
		q.streak = 0
		if r.stage != overdue { // its duration says nothing about other events
			s.batch = min(2*s.batch, maxBatch)
			q.slow = now.Sub(r.began) >= slowTime
		}
		return
	}

	if result.TimedOut && r.stage == fresh {
		q.timeouts++
	}

	// Smaller requests narrow down the event that fails. If the stage suspect is empty, the keys of this request may
	// be its first ones, so this request also decides its size.
	s.batch = max(len(r.Events)/4, 1)
	if r.stage == fresh {
		s.batch = max(len(r.Events)/2, minFreshBatch)
	}
	if next := &q.stages[suspect]; next.keys.Len() == 0 {
		next.batch = max(len(r.Events)/4, 1)
	}

	if r.stage < failing {
		q.streak++
	}
	failedAlone := r.stage >= failing
	seemsDown := failedAlone || q.streak > quickOutages
	switch {
	case result.Unavailable && seemsDown:
		s.pause(now.Add(outagePause))
	case failedAlone || q.streak > quickFailures:
		s.pause(now.Add(shortPause))
	}

	// RetryAfter pauses all stages, unless the backend accepts other events, and so means only this one.
	onlyThisStage := failedAlone && q.streak == 0
	for i := range q.stages {
		if !onlyThisStage || i == r.stage {
			q.stages[i].pause(now.Add(min(result.RetryAfter, maxRetryAfter)))
		}
	}
}

// endHang follows each acknowledgement. Events that timed out while the whole backend hung need no patient request, and
// must not wait for one that may never get its response.
func (q *queue) endHang(now time.Time) {
	if q.timeouts >= hangTimeouts {
		q.recovered = now
		for keys := &q.stages[overdue].keys; keys.Len() > 0; {
			q.move(entryOf(keys.Front()), failing)
		}
	}
	q.timeouts = 0
}

func (s *stage) pause(until time.Time) {
	if until.After(s.resumes) {
		s.resumes = until
	}
}

// reject moves a key after a request with its event has failed.
func (q *queue) reject(k *entry, r Request, result Result, now time.Time) {
	k.limit = 0
	// If a request fails slowly, each step of the search for the bad event may cost a timeout, so it shrinks faster.
	if len(r.Events) > 1 && now.Sub(r.began) >= slowTime {
		k.limit = int16(max(len(r.Events)/16, 1)) //nolint:gosec // less than maxBatch
	}

	switch {
	case len(r.Events) == 1:
		q.move(k, q.stageAfter(r, result))
		k.due = now.Add(min(shortPause<<k.failures, maxKeyPause)).UnixMilli()
		k.failures = min(k.failures+1, hopefulTries)
		if k.failures < hopefulTries && r.stage != overdue {
			q.stages[k.stage].keys.MoveToFront(k.queued)
		}
	case k.stage == fresh:
		q.move(k, suspect)
	}
}

// stageAfter returns the stage of an event that has failed in a request of its own. A first timeout may be a lost
// response, which is no reason to wait behind slow events. Neither is a timeout while the whole backend hung.
func (q *queue) stageAfter(r Request, result Result) uint8 {
	firstAlone := r.stage < failing // the event has not failed in a request of its own before
	wouldWait := firstAlone && q.stages[overdue].keys.Len() > 0
	if !result.TimedOut || wouldWait || r.began.Before(q.recovered) {
		return failing
	}
	return overdue
}

// acknowledge removes the oldest event of a key, and reports whether it was the last one.
func (q *queue) acknowledge(k *entry) (last bool) {
	if len(k.pending) == 1 {
		q.remove(k)
		return true
	}
	k.pending = k.pending[1:]
	q.events--
	q.move(k, fresh)
	return false
}
