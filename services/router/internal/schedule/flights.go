package schedule

import (
	"container/list"
	"time"
)

// maxSilence is the longest time between two scouts, unless calls are slow anyway.
const maxSilence = 2 * time.Second

// flight is the time between the sending of a call and its end.
type flight struct {
	kind    *kind
	batch   *batch
	load    int       // calls at the backend when it was sent, with itself
	asked   time.Time // when the client first tried, which can be long before it was sent
	sent    time.Time
	lingers bool          // its caller has left, but the backend may still work on it
	retry   bool          // an earlier call of its message has timed out
	place   *list.Element // nil if it takes no place
	hangs   *list.Element // nil unless it has given up its place, and has not ended
}

// batch has calls that were sent together, so that each of them can have met any of their loads.
type batch struct {
	began time.Time
	load  mean[float64]
}

// flights counts the calls that stand in the queue of the backend or keep a worker busy.
//
// A backend begins its requests in order. If it has answered a much later call, an earlier one is
// therefore not in its queue: that call hangs, and gives up its place. If all places hang, no
// later call would ever show this, so a silent backend gets single calls beyond the limit, the scouts.
type flights struct {
	progress

	places  list.List // of *flight, the oldest first
	hanging list.List // the same for the calls without a place
	count   int       // calls in flight, with or without a place
	bytes   int       // of these
	batch   *batch    // the latest one

	heard  time.Time // the latest response, or the first call after an idle time
	sent   time.Time // the latest call
	scouts int       // since the latest response
}

func (fs *flights) load() int { return fs.places.Len() }

func (fs *flights) silence(now time.Time) time.Duration { return now.Sub(fs.heard) }

func (fs *flights) begin(now time.Time, c *Call, scout bool) {
	if fs.count == 0 && !scout {
		fs.heard = now
	}
	if scout {
		fs.scouts++
	}
	fs.count++
	fs.bytes += c.Bytes
	fs.sent = now
	c.flight.place = fs.places.PushBack(&c.flight)
	c.flight.sent = now
	c.flight.load = fs.load()
	if fs.batch == nil || now.Sub(fs.batch.began) > batchTime {
		fs.batch = &batch{began: now}
	}
	fs.batch.load.add(float64(fs.load()))
	c.flight.batch = fs.batch
}

// end removes a call. One that lingers at the backend keeps its place like one that hangs.
func (fs *flights) end(c *Call, lingers bool) {
	fs.count--
	fs.bytes -= c.Bytes
	c.flight.lingers = lingers
	if !lingers || c.flight.place == nil {
		fs.vacate(&c.flight)
	}
}

func (fs *flights) vacate(f *flight) {
	if f.place != nil {
		fs.places.Remove(f.place)
		f.place = nil
	}
	if f.hangs != nil {
		fs.hanging.Remove(f.hangs)
		f.hangs = nil
	}
}

func (fs *flights) overtaken(f *flight) bool { return f.sent.Before(fs.reached) }

// answered notes a response, and frees the places of calls that hang.
func (fs *flights) answered(now time.Time, f *flight, typical time.Duration) {
	fs.heard = now
	fs.scouts = 0
	if !fs.overtaken(f) {
		fs.reached = f.sent
	}
	for e := fs.places.Front(); e != nil; e = fs.places.Front() {
		oldest, _ := e.Value.(*flight)
		if fs.reached.Sub(oldest.sent) < overdue(typical) {
			return
		}
		fs.vacate(oldest)
		if !oldest.lingers {
			oldest.hangs = fs.hanging.PushBack(oldest)
		}
	}
}

// scoutDue reports whether the backend has been silent for so long that it gets another scout.
func (fs *flights) scoutDue(now time.Time, typical time.Duration) bool {
	backoff := overdue(typical) << min(fs.scouts, 8)
	pause := min(backoff, max(maxSilence, overdue(typical)))
	if typical == 0 { // it may need so long that scouts alone overload it
		pause = max(pause, fs.silence(now)/4)
	}
	return min(fs.silence(now), now.Sub(fs.sent)) >= pause
}

// overdue returns a time that few calls need.
func overdue(typical time.Duration) time.Duration { return 4*typical + moment }
