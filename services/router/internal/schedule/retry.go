package schedule

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// Times after which a refused caller should try again.
const (
	minRetry     = time.Second
	stalledRetry = 4 * time.Second
	maxRetry     = 30 * time.Second
)

// retries knows how many refused callers are still to come back.
type retries struct {
	random        *rand.Rand
	began, latest time.Time     // the first and the latest refusal of this overload
	due           map[int64]int // callers by the second in which they return
}

func newRetries(seed uint64) retries {
	return retries{random: rand.New(rand.NewPCG(seed, 0)), due: map[int64]int{}} //nolint:gosec // spreads the retries
}

func (r *retries) expect(now time.Time, after time.Duration) {
	r.due[now.Add(min(after, maxPause)).Unix()]++
}

// deferred returns the number of callers that have yet to return.
func (r *retries) deferred(now time.Time) (n int) {
	for second, callers := range r.due {
		if second < now.Unix() {
			delete(r.due, second)
		} else {
			n += callers
		}
	}
	return n
}

// after returns a random time within which the backend serves half of the deferred callers, at a
// rate in calls per second. They thus return faster than it can serve them, and it is never idle.
func (r *retries) after(now time.Time, rate float64, longest time.Duration) time.Duration {
	deferred := r.deferred(now)
	if deferred == 0 && now.Sub(r.latest) > stalledRetry {
		r.began = now
	}
	r.latest = now
	// The rate can rise, as when other routers finish. The wait of the last callers then adds little to the whole.
	backlog := min(longest, 2*minRetry+now.Sub(r.began)/8).Seconds()
	if rate > 0 {
		backlog = min(float64(deferred)/rate/2, backlog)
	}
	return max(time.Duration(backlog*float64(time.Second)*(0.25+0.75*r.random.Float64())), minRetry/2+time.Duration(r.random.Int64N(int64(minRetry/2))))
}

const (
	busyCallers  = 3                      // refusals in a row that concern the whole backend
	busyPause    = 100 * time.Millisecond // if the backend names none
	maxBusyPause = time.Second            // of all calls; a longer time may concern only one route or event
	maxPause     = time.Minute            // of one kind of calls
)

// pressure follows the refusals of the backend itself. A backend also refuses single users or tenants
// that exceed a rate limit, so only refusals of several callers in a row affect the others.
type pressure struct {
	callers []turns.Caller // refused since the latest response
	at      time.Time      // of the latest refusal that concerned the whole backend
	paused  time.Time      // no call is sent before
}

// answered ends a pause, because a worker has just become free.
func (p *pressure) answered() { p.callers, p.paused = p.callers[:0], time.Time{} }

// busy reports whether a refusal shows that the backend has too many calls.
func (p *pressure) busy(now time.Time, who turns.Caller, asked time.Duration) bool {
	oneTenant := who.Tenant != "" && !slices.ContainsFunc(p.callers, func(other turns.Caller) bool { return other.Tenant != who.Tenant })
	if oneTenant && len(p.callers) == busyCallers-1 {
		return false
	}
	if len(p.callers) < busyCallers && !slices.Contains(p.callers, who) {
		p.callers = append(p.callers, who)
	}
	if len(p.callers) < busyCallers {
		return false
	}
	p.at, p.paused = now, now.Add(max(min(asked, maxBusyPause), busyPause, p.paused.Sub(now)))
	return true
}
