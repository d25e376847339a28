package schedule

import (
	"math/bits"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	// periodTime is the length of a period. The history has two of them.
	periodTime = 5 * time.Minute
	// LongWait is the time in the queue from which a call counts in [Recent.Waited].
	LongWait = time.Second
	// loadLevels is the number of ranges for the load of a call: 1, 2, up to 4, up to 8, and so on.
	loadLevels = 12
)

// Recent has the facts of the last five to ten minutes that show whether [Limits.Calls] suits the backend. Calls for
// which no client waits count only for the durations.
type Recent struct {
	Waited      int // calls that were sent after at least [LongWait]
	LongestWait time.Duration
	Refused     int

	// Calm and Loaded describe one class of calls, at its lowest and its highest load. They are zero unless the latter
	// took clearly longer, as they do if they queue inside the backend.
	Calm, Loaded Durations

	Sheds bool // the backend has refused the pushes of several callers while it served others
	Drops bool // pushes have lost their connections while the backend served others
}

// Durations sums up calls that were answered in time.
type Durations struct {
	Load  int // the most requests that were open when one of them was sent
	calls int
	total time.Duration
}

// Mean returns the mean duration.
func (d *Durations) Mean() time.Duration { return d.total / time.Duration(max(d.calls, 1)) }

func (d *Durations) add(other Durations) {
	d.Load = max(d.Load, other.Load)
	d.calls += other.calls
	d.total += other.total
}

// history collects the facts of [Recent]. The zero value is ready.
type history struct {
	latest, previous period
	began            time.Time // of latest

	// If the backend answers a call that was sent before one of these times, it has served others during that failure.
	refusedAt, droppedAt time.Time    // when it last refused the pushes of two callers in a row, or dropped a push
	refusedCaller        turns.Caller // of the latest refused push, without the user if it has a tenant
	refusedCallerAt      time.Time
}

type period struct {
	waited, refused int
	longestWait     time.Duration
	sheds, drops    bool
	byLoad          [turns.Classes][loadLevels]Durations
}

// current returns the period of now.
func (h *history) current(now time.Time) *period {
	switch age := now.Sub(h.began); {
	case age >= 2*periodTime:
		h.previous, h.latest, h.began = period{}, period{}, now
	case age >= periodTime:
		h.previous, h.latest, h.began = h.latest, period{}, h.began.Add(periodTime)
	}
	return &h.latest
}

func (h *history) waited(now time.Time, c *Call, wait time.Duration) {
	if wait < LongWait || c.Class == turns.Background {
		return
	}

	p := h.current(now)
	p.waited++
	p.longestWait = max(p.longestWait, wait)
}

func (h *history) ended(now time.Time, c *Call, outcome Outcome) {
	switch {
	case outcome == Answered:
		p := h.current(now)
		level := min(bits.Len(uint(c.load-1)), loadLevels-1)
		p.byLoad[c.Class][level].add(Durations{Load: c.load, calls: 1, total: now.Sub(c.sent)})
		p.sheds = p.sheds || !c.sent.After(h.refusedAt)
		p.drops = p.drops || !c.sent.After(h.droppedAt)
	case outcome == Dropped && c.Class == turns.Push:
		h.droppedAt = now
	case outcome == Busy && c.Class == turns.Push:
		h.refusedByBackend(now, c.Caller)
	}
}

// refusedByBackend ignores the refusals of a single tenant or user, whom the backend may limit on purpose.
func (h *history) refusedByBackend(now time.Time, who turns.Caller) {
	if who.Tenant != "" {
		who.User = ""
	}
	if who != h.refusedCaller && now.Sub(h.refusedCallerAt) <= firstRetry {
		h.refusedAt = now
	}
	h.refusedCaller = who
	h.refusedCallerAt = now
}

func (h *history) recent(now time.Time) Recent {
	a, b := h.current(now), &h.previous
	r := Recent{
		Waited: a.waited + b.waited, LongestWait: max(a.longestWait, b.longestWait), Refused: a.refused + b.refused,
		Sheds: a.sheds || b.sheds, Drops: a.drops || b.drops,
	}

	for class, levels := range a.byLoad {
		for i := range levels {
			levels[i].add(b.byLoad[class][i])
		}
		if calm, loaded := extremes(levels[:]); clearlySlower(loaded, calm) && loaded.Mean() > r.Loaded.Mean() {
			r.Calm, r.Loaded = calm, loaded
		}
	}
	return r
}

// The fewest calls that make a mean. A burst after a pause has only a few at a low load.
const (
	minCalm   = 2
	minLoaded = 8
)

// extremes sums up the lowest levels and the highest ones, each until it has enough calls.
func extremes(levels []Durations) (calm, loaded Durations) {
	for len(levels) > 0 && calm.calls < minCalm {
		calm.add(levels[0])
		levels = levels[1:]
	}
	for _, level := range slices.Backward(levels) {
		if loaded.calls < minLoaded {
			loaded.add(level)
		}
	}
	return calm, loaded
}

// clearlySlower ignores differences that the app's users would not notice.
func clearlySlower(loaded, calm Durations) bool {
	return loaded.calls >= minLoaded && loaded.Mean() >= 2*calm.Mean()+100*time.Millisecond
}
