package schedule

import (
	"container/list"
	"slices"
	"time"
)

// flight is the time between the sending of a call and its end.
type flight struct {
	kind   *kind
	sent   time.Time
	place  *list.Element // nil if it takes no place
	epoch  int           // of the capacity, when it was sent
	load   float64       // calls in flight then, or the limit if they had reached it
	pair   *pair
	first  bool // its kind had no baseline
	probed bool // it was sent during a probe
}

// ghost keeps the place of a call that the router has given up.
type ghost struct{ sent, until time.Time }

const (
	// sweepInterval is the least time between two searches for calls that hang.
	sweepInterval = 20 * time.Millisecond
	// minSilence is the least time without a response after which an extra call is sent.
	minSilence = 100 * time.Millisecond
	// firstSilence is that time before the first response.
	firstSilence = 75 * time.Millisecond
	// maxSilence is the longest time between extra calls, unless calls are slow anyway.
	maxSilence = 2500 * time.Millisecond
)

// flights counts the calls that stand in the queue of the backend or keep a worker busy.
//
// A backend begins its requests in order. If it has answered a much later call, an earlier one is
// therefore not in its queue: that call hangs, and gives up its place. If all places hang, no
// later call would ever show this, so a silent backend gets extra calls, at growing intervals.
type flights struct {
	places list.List // of *flight, the oldest first
	ghosts []ghost
	live   int // calls in flight, with or without a place
	bytes  int // of these

	heard   time.Time // the latest response or sending
	extras  int       // since the latest response
	answers time.Time // when the latest of the answered calls was sent
	swept   time.Time
}

func (fs *flights) placed() int { return fs.places.Len() + len(fs.ghosts) }

func (fs *flights) all() int { return fs.live + len(fs.ghosts) }

func (fs *flights) begin(now time.Time, c *Call, extra bool) {
	c.flight.sent, c.flight.place = now, fs.places.PushBack(&c.flight)
	fs.live, fs.bytes, fs.heard = fs.live+1, fs.bytes+c.Bytes, now
	if extra {
		fs.extras++
	}
}

// end reports whether the call still had its place.
func (fs *flights) end(c *Call) bool {
	fs.live, fs.bytes = fs.live-1, fs.bytes-c.Bytes
	return fs.vacate(&c.flight)
}

func (fs *flights) vacate(f *flight) bool {
	if f.place == nil {
		return false
	}
	fs.places.Remove(f.place)
	f.place = nil
	return true
}

// haunt keeps the place of a call that has ended until a time, or until a later call is answered.
func (fs *flights) haunt(f *flight, until time.Time) {
	fs.ghosts = append(fs.ghosts, ghost{f.sent, until})
}

func (fs *flights) answered(now time.Time, f *flight) {
	fs.heard, fs.extras = now, 0
	if f.sent.After(fs.answers) {
		fs.answers = f.sent
	}
}

// advance frees the places of calls that hang, and of ghosts that have probably finished.
func (fs *flights) advance(now time.Time) {
	fs.ghosts = slices.DeleteFunc(fs.ghosts, func(g ghost) bool { return !now.Before(g.until) || fs.answers.After(g.sent) })
	if now.Sub(fs.swept) < sweepInterval {
		return
	}
	fs.swept = now
	for e := fs.places.Front(); e != nil; {
		f, _ := e.Value.(*flight)
		e = e.Next()
		if !f.sent.Before(fs.answers) {
			return
		}
		if now.Sub(f.sent) > max(2*f.kind.longest(), minSilence) {
			fs.vacate(f)
		}
	}
}

// vacated returns the time at which the next ghost ends, or zero.
func (fs *flights) vacated() time.Time {
	if len(fs.ghosts) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(fs.ghosts, func(a, b ghost) int { return a.until.Compare(b.until) }).until
}

// stalls returns the time at which an extra call is due, if the backend stays silent.
func (fs *flights) stalls(typical time.Duration) time.Time {
	silence := max(3*typical, minSilence)
	if typical == 0 {
		silence = firstSilence
	}
	return fs.heard.Add(min(silence<<min(fs.extras, 8), max(maxSilence, 8*typical)))
}
