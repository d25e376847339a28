package outbox

import (
	"math"
	"sync"
	"time"
)

// The schedule decides which topics the reader serves next. The rows of one topic must be published in their order,
// so the unit is the topic: the finder adds the topics of new rows, a worker takes some for a round, and afterwards
// each goes back into the queue that fits the outcome of its first unfinished row, or is forgotten.

const (
	// beginning lies before every id and hash, and noRow after all of them. A topic that continues at noRow has
	// no waiting row.
	beginning int64 = math.MinInt64
	noRow     int64 = math.MaxInt64
)

// position names a topic by its hash, and an id before which it has no waiting row.
type position struct{ hash, from int64 }

// queue is a reason why topics wait. All topics of a queue wait equally long, so it is sorted by
// time. A worker prefers its earlier queues.
type queue int

const (
	arrivals queue = iota // a few new topics, which need not wait for a backlog
	blocked               // another transaction has locked the first row
	backlog               // many new topics, and those that have further rows

	// A topic whose first row has failed moves one queue further with each failure, and then stays in the last one.
	firstRetry
	secondRetry
	thirdRetry
	fourthRetry
	fifthRetry
	lastRetry

	forbidden  // the API key does not allow the row
	queueCount // the number of queues
)

// delay returns how long a topic waits in a queue. It is far below the 30 s for which routers remember every key, so
// a row that is published again is recognized.
func (q queue) delay() time.Duration {
	return [queueCount]time.Duration{
		blocked:     time.Second,
		secondRetry: 100 * time.Millisecond,
		thirdRetry:  250 * time.Millisecond,
		fourthRetry: 500 * time.Millisecond,
		fifthRetry:  time.Second,
		lastRetry:   2 * time.Second,
		forbidden:   5 * time.Second,
	}[q]
}

// Limits on numbers of topics. Topics that do not fit into memory stay in the table, where a sweep finds them.
const (
	fewTopics  = 100     // if more are found at once, they go to backlog instead of arrivals
	maxSwept   = 100_000 // a sweep pauses while so many wait for the fresh worker
	maxFailing = 100_000 // the retry worker's queues keep no more than this
	maxKnown   = 500_000 // with so many in the schedule, new rows only open a gap
)

// topic is the state of a topic that may have waiting rows. It is in one queue, or has a turn.
type topic struct {
	position // during a turn, from is the lowest id that was found since the turn began, or noRow

	due      time.Time
	failures int // of its first row
}

// turn is the share of one topic in a round.
type turn struct {
	position

	queue    queue // from which it came
	failures int
	rows     []*row // in the order of their ids
	more     bool   // the table may have further rows
}

// schedule knows which topics have waiting rows, where these begin, and whose turn it is. It is only a cache of the
// table, and does no I/O. It keeps two invariants:
//   - Each entry of topics is in exactly one queue, or has a turn. So the two workers never serve the same topic.
//   - Unless a gap is open, no waiting row of a transaction up to snapshot lies before its topic's position, or that
//     of the topic's turn. So a turn can start at the position without overtaking a row. The exception is a row that
//     was written while the triggers were disabled, which may stay unknown until the next sweep.
//
// The workers and the sweep share the schedule, and mu guards all fields. The methods that do not lock mu are helpers
// of those that do.
type schedule struct {
	mu     sync.Mutex
	topics map[int64]*topic
	queues [queueCount][]*topic

	// identity identifies the table. snapshot is the one up to which the finder has reported its transactions, and is
	// empty for a table of format 1.
	identity, snapshot string

	// gaps counts how often the schedule has missed rows, because the reader has started or its memory was full. A
	// sweep reads the whole table, and so fills the gaps that arose before it began; filledGaps is their number. While
	// a gap is open, the positions cannot be trusted, so each turn starts at the beginning of its topic.
	gaps, filledGaps int
}

func newSchedule() *schedule { return &schedule{topics: map[int64]*topic{}} }

// restart records that the rows up to a snapshot are unknown.
func (s *schedule) restart(identity, snapshot string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.identity = identity
	s.snapshot = snapshot
	s.gaps++
}

// advance adds the topics of the transactions up to a snapshot. It opens a gap if found does not have all of them, or
// if there is no room for them.
func (s *schedule) advance(snapshot string, found []position, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.snapshot = snapshot
	if len(s.topics) >= maxKnown && len(found) > 0 {
		found = nil
		all = false
	}
	if !all {
		s.gaps++
	}
	s.insert(found)
}

// add adds the topics that a sweep has found.
func (s *schedule) add(found []position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.insert(found)
}

func (s *schedule) insert(found []position) {
	q := backlog
	if len(found) <= fewTopics {
		q = arrivals
	}

	for _, p := range found {
		if t := s.topics[p.hash]; t != nil {
			t.from = min(t.from, p.from)
			continue
		}
		t := &topic{position: p}
		s.topics[p.hash] = t
		s.queues[q] = append(s.queues[q], t)
	}
}

// beginSweep returns the table to sweep, or "" if it has format 1, and the argument for endSweep.
func (s *schedule) beginSweep() (identity string, gaps int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.snapshot == "" {
		return "", 0
	}
	return s.identity, s.gaps
}

// endSweep fills the gaps that arose before the sweep began.
func (s *schedule) endSweep(gaps int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filledGaps = gaps
}

// needsSweep reports whether the table may have waiting rows that the schedule does not know.
func (s *schedule) needsSweep() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gaps > s.filledGaps
}

// crowded reports whether a sweep should wait for the worker.
func (s *schedule) crowded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count(arrivals, backlog) >= maxSwept
}

func (s *schedule) count(first, last queue) (n int) {
	for _, topics := range s.queues[first : last+1] {
		n += len(topics)
	}
	return n
}

// untilDue returns the time until a topic of a duty is due, which is at most limit.
func (s *schedule) untilDue(d duty, now time.Time, limit time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, topics := range s.queues[d.firstQueue : d.lastQueue+1] {
		if len(topics) > 0 {
			limit = min(limit, max(topics[0].due.Sub(now), 0))
		}
	}
	return limit
}

// take begins the turns of the due topics of a duty, and returns the snapshot for which their
// positions hold. The caller must pass each turn to settle or cancel.
func (s *schedule) take(d duty, identity string, now time.Time) (turns []*turn, snapshot string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// The caller's transaction may have reached another server or table than the finder's did.
	if identity != s.identity {
		return nil, s.snapshot
	}

	for q := d.firstQueue; q <= d.lastQueue; q++ {
		for len(turns) < d.topicsPerRound && s.hasDueTopic(q, now) {
			t := s.pop(q)
			if s.gaps > s.filledGaps {
				t.from = beginning
			}
			turns = append(turns, &turn{position: t.position, queue: q, failures: t.failures})
			t.from = noRow // From now on, it collects the rows that are found during the turn.
		}
	}
	return turns, s.snapshot
}

func (s *schedule) hasDueTopic(q queue, now time.Time) bool {
	return len(s.queues[q]) > 0 && !s.queues[q][0].due.After(now)
}

func (s *schedule) pop(q queue) *topic {
	t := s.queues[q][0]
	s.queues[q][0] = nil
	s.queues[q] = s.queues[q][1:]
	return t
}

// cancel ends turns that had no effect on the table.
func (s *schedule) cancel(turns []*turn, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, turn := range turns {
		s.requeue(turn.position, turn.queue, turn.failures, now)
	}
}

// settle ends turns whose outcomes are in the table.
func (s *schedule) settle(turns []*turn, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A round can end before it has reached all topics. Those that it has not served go first, or they could starve.
	for _, served := range []bool{false, true} {
		for _, turn := range turns {
			if turn.served() == served {
				from, q, failures := turn.continuation()
				s.requeue(position{turn.hash, from}, q, failures, now)
			}
		}
	}

	s.evictFailing()
}

// evictFailing bounds the memory for failing topics, and begins with the queue that has the longest delay. Their rows
// stay in the table, where the sweep for the gap finds them again.
func (s *schedule) evictFailing() {
	q := forbidden
	for s.count(firstRetry, forbidden) > maxFailing {
		if len(s.queues[q]) == 0 {
			q--
			continue
		}

		evicted := s.pop(q)
		delete(s.topics, evicted.hash)
		s.gaps++
	}
}

// requeue ends a topic's turn. It forgets the topic only if the turn has left no row, and none was found meanwhile.
func (s *schedule) requeue(p position, q queue, failures int, now time.Time) {
	t := s.topics[p.hash]
	t.from = min(t.from, p.from)
	t.failures = failures
	t.due = now.Add(q.delay())

	if t.from == noRow {
		delete(s.topics, p.hash)
		return
	}
	s.queues[q] = append(s.queues[q], t)
}

func (t *turn) served() bool { return len(t.rows) > 0 && t.rows[0].done() }

// continuation returns the id at which a topic continues, its next queue, and how often that row has failed. The
// first unfinished row decides, because no later row may overtake it.
func (t *turn) continuation() (from int64, q queue, failures int) {
	if !t.served() {
		failures = t.failures
	}

	for _, r := range t.rows {
		switch {
		case r.done():
		case r.outcome == failed && r.denied():
			return r.id, forbidden, failures + 1
		case r.outcome == failed:
			return r.id, min(firstRetry+queue(failures), lastRetry), failures + 1
		case r.locked:
			return r.id, blocked, failures
		case r.forRetryWorker && t.queue >= firstRetry:
			return r.id, firstRetry, failures
		case r.forRetryWorker: // the pause lets the last messages reach clients before their channels close
			return r.id, secondRetry, 0
		default:
			return r.id, backlog, 0
		}
	}

	if t.more {
		return t.rows[len(t.rows)-1].id + 1, backlog, 0
	}
	return noRow, arrivals, 0
}
