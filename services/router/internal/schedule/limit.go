package schedule

import (
	"math"
	"time"
)

// state says what a scheduler knows about the queue of its backend.
//
//	from       when                                  to
//	open       calls are slower at their usual rate  checking
//	open       calls are slower in a surge           measuring
//	checking   fewer calls are no faster             open
//	checking   they are faster                       measuring
//	measuring  fewer calls are no faster             limited
//	limited    a period ends, or the limit halves    measuring
//	limited    the backlog has ended                 open
//	any        a call times out, and no later one has a response: stalled, until the next response
type state int

const (
	open      state = iota // knows of no queue; the limit follows the demand, and only spreads sudden bursts
	checking               // halves the calls for one round, to tell a queue from work that has become slower
	measuring              // halves the calls until they become no faster; that round gives the baselines
	limited                // moves the limit so that the queue stays short
	stalled                // sends only scouts, because the backend may still work on calls that have timed out
)

const (
	firstLimit = 8                      // concurrent calls that an open backend always gets
	moment     = 100 * time.Millisecond // the shortest round; a shorter delay is a hiccup and no queue
	harmless   = moment / 4             // a shorter wait in the backend is no reason to hold calls back
	rampTime   = 3 * moment             // in which an open limit doubles without responses
	forgetTime = 5 * time.Minute        // in which an unused limit halves
	minPeriod  = 4 * time.Second        // between two measurements
	calmRounds = 3                      // without a wait, from which a limit grows faster

	prompt = 1.1     // the stretch up to which calls have not waited
	faster = 4.0 / 3 // the gain that confirms a queue
	queued = 1.5     // the stretch that looks like a queue
)

// limit finds the number of concurrent calls that a backend can work on.
type limit struct {
	durations
	demand
	overload

	state    state
	after    state   // follows stalled
	draining bool    // no call of this state has been answered yet
	calls    float64 // the limit
	reduced  float64 // takes its place while checking or measuring
	workers  float64 // according to the latest response

	now, entered, resumed time.Time // the latest event, change of the state, and end of stalled
}

// overload has what is forgotten when the state returns to open.
type overload struct {
	needed   time.Time // the latest moment with a backlog
	settled  float64   // the limit after the latest measurement
	calm     int       // rounds in a row without a wait
	queues   bool      // calls wait in the backend, according to fresh baselines
	deepens  bool      // each further call of a surge has waited longer
	timedOut bool
	sheds    bool // a live call was refused
}

func newLimit() limit {
	return limit{durations: durations{kinds: map[Kind]*kind{}}, calls: firstLimit}
}

func (l *limit) allowed() int {
	switch l.state {
	case checking, measuring:
		return int(l.reduced)
	case stalled:
		return 0
	default:
		return int(l.calls)
	}
}

// hopeless reports whether the backend has shown that it cannot serve the demand within a timeout,
// even without a limit. Slow calls give too few rounds for that, so with them only a timeout counts.
func (l *limit) hopeless(timeout time.Duration) bool {
	rate := l.calls / l.typical.value.Seconds()
	if !l.timedOut {
		rate = max(rate, 2*l.lives.usual)
	}
	sure := l.timedOut || l.lives.surge() && (l.deepens || l.queues && l.settled > 0 && min(l.last.took.value, l.typical.value) < timeout/5)
	l.sheds = l.sheds || sure && float64(l.load+l.waiting+l.deferred) > rate*timeout.Seconds()
	return l.sheds || l.state == stalled
}

func (l *limit) enter(next state) {
	l.state, l.entered = next, l.now
	l.draining = true
	l.endRound(l.now)
	if next == open {
		l.calls, l.overload = max(l.calls, firstLimit), overload{}
	}
}

func (l *limit) reduce(next state, calls float64) {
	l.reduced = max(calls, 1)
	l.enter(next)
}

// advance makes the changes that time alone causes.
func (l *limit) advance(now time.Time) {
	elapsed := now.Sub(l.now)
	l.now = now
	l.round.held = l.round.held || l.waiting > 0
	if elapsed <= 0 {
		return
	}
	l.pass(l.state, elapsed)
	if l.backlog() || l.state == open || l.state == stalled && l.load+l.waiting+l.deferred > 0 || l.state == checking && l.waiting > 0 {
		l.needed = now
	}
	switch {
	case l.state == open:
		l.ramp(elapsed.Seconds())
	case now.Sub(l.needed) > minRetry && (!l.timedOut || now.Sub(l.needed) > l.period()): // clients pause after timeouts
		l.enter(open)
	case l.state == limited && now.Truncate(l.period()).After(now.Add(-elapsed)):
		l.reduce(measuring, l.calls/2)
	}
}

// period returns the time between two measurements. They begin at its multiples on the wall clock, so
// all routers step back together, and none takes the queue of the others for the baseline.
func (l *limit) period() time.Duration {
	period := minPeriod
	for period < memory*l.typical.value {
		period *= 2
	}
	return period
}

// wanted returns the limit that open aims at.
func (l *limit) wanted() float64 { return max(2*float64(l.load), firstLimit) }

// ramp moves an open limit. All calls keep twice their usual rate, and beyond it they wait for responses.
// Live calls do not wait for responses that are slow or late.
func (l *limit) ramp(seconds float64) {
	doubling := l.calls * (math.Exp2(seconds/rampTime.Seconds()) - 1)
	switch {
	case l.calls > l.wanted():
		l.calls = max(l.wanted(), l.calls*math.Exp2(-seconds/forgetTime.Seconds()))
	case l.live > 0 && (l.typical.value-l.wait > minRetry || l.silence > l.typical.value*3/2):
		l.grow(doubling)
	default:
		l.grow(min(doubling, 2*l.steady()*seconds))
	}
}

// waited reports whether the latest call seems to have met a queue.
func (l *limit) waited() bool { return l.wait >= max(l.typical.value/3+jitter, harmless) }

// grow raises an open limit, unless there is a recent sign of a queue.
func (l *limit) grow(calls float64) {
	if l.calls < l.wanted() && (!l.waited() || l.silence > overdue(l.typical.value)) {
		l.calls = min(l.calls+calls, l.wanted())
	}
}

// answered learns from a response, and decides if it completes a round.
func (l *limit) answered(f *flight, took time.Duration) {
	if earlier := f.sent.Before(l.entered); earlier && !l.draining {
		return
	} else if !earlier && l.draining { // the calls of the previous state are a round of their own
		l.draining, f.kind.previous = false, 0
		l.endRound(f.sent)
	}
	l.record(f, took)
	l.workers = float64(f.load) * float64(took-l.wait) / float64(took)
	if l.state == open { // by one place, or two for live calls; fast calls count in part, so that a round can follow them
		l.grow(min(took.Seconds()/moment.Seconds(), 1) * float64(1+min(l.live, 1)))
	}
	if l.state == measuring && l.draining && l.settled == 0 && l.live > 0 {
		l.deepen(f)
	}
	age, trip := l.now.Sub(l.round.began), l.round.took.value
	switch {
	case l.draining || l.round.wait.n == 0 || age < moment:
	case l.state == open:
		l.watch()
	case l.state == checking && l.gain() > faster, l.state == measuring && age >= 2*trip:
		l.measure()
	case l.state == checking && age >= 2*rampTime: // other routers have had the time to step back too
		l.learn()
		l.enter(open)
	case l.state == limited && age >= trip:
		l.adjust()
	}
}

// deepen confirms a queue before it has drained: calls that met more load have waited so much longer
// that the number of workers is the same.
func (l *limit) deepen(f *flight) {
	longer := l.wait-l.last.wait.value > max(f.kind.baseline/2, 2*l.noise.value)
	same := math.Abs(math.Log(l.workers/l.last.workers())) < math.Log(faster)
	if longer && same && l.wait > 3*f.kind.baseline && l.noise.value < f.kind.baseline {
		l.deepens, l.calls = true, max(min(l.calls, 2*l.workers), 1)
	}
}

// watch ends a round of open.
func (l *limit) watch() {
	l.round.took.value = max(l.round.took.value, l.typical.value) // the fast calls of a burst end first
	r := l.round
	// A queue needs many calls, and leaves the workers as busy as before.
	few, slower := r.load.value <= firstLimit/2 && !r.held, r.stretch() > 2 && r.workers() < l.last.workers()/2
	// A check would delay slow calls for seconds, so it is spared a backend that keeps up with their rate.
	slow := r.took.value > minRetry && r.stretch() > faster && !l.surge() && faster*r.load.value > l.steady()*r.took.value.Seconds()
	if !l.last.held && (few || slower) || slow {
		l.learn()
	}
	r.wait.value = l.certain(l.round.wait.value, r.wait.n)
	l.endRound(l.now)
	switch {
	case l.last.wait.value < harmless:
	case r.held && r.stretch() > queued && l.surge():
		l.reduce(measuring, max(r.workers()/queued, float64(l.load)/4))
	case r.held && r.stretch() > queued, l.load > firstLimit && r.stretch() > 2 && r.wait.value > moment:
		l.reduce(checking, float64(l.load)/2)
	}
}

// measure ends a round that had fewer calls than the one before it.
func (l *limit) measure() {
	gain := l.gain()
	if gain > faster {
		l.queues = l.queues || l.last.wait.n > 1
		l.calls = min(l.calls, max(l.last.load.value/min(gain, 2), l.reduced))
	}
	if gain > queued && l.reduced >= 2 || l.state == checking {
		l.reduce(measuring, l.reduced/2)
		return
	}
	if l.round.stretch() > faster && gain <= faster { // the work has become slower, and the limit has fallen for nothing
		l.calls, l.queues = max(l.calls, l.settled), false
	}
	if l.live > 0 && !l.queues && !l.timedOut {
		l.calm = 2 * calmRounds
	}
	l.learn()
	l.settled = l.calls
	l.enter(limited)
}

// adjust ends a round of limited. The target is higher for a small limit, so that a router with a small
// share of a backend grows while one with a large share shrinks.
func (l *limit) adjust() {
	l.endRound(l.now)
	l.calm++
	if l.last.stretch() > prompt {
		l.calm = 0
		l.queues = l.queues || l.typical.value < 2*moment // many rounds will have corrected a mistake before a wait ends
	}
	target := prompt + 0.2/math.Sqrt(l.calls) + float64(max(l.calm-calmRounds+1, 0))/8
	l.calls = max(min(l.calls*math.Sqrt(target/l.last.stretch()), max(l.calls, l.wanted())), 1)
	if l.calls < l.settled/2 { // the baselines may be outdated
		l.reduce(measuring, l.calls/2)
	}
}

// stall follows a timeout. A first one without a sign of a queue counts as an outage.
func (l *limit) stall(f *flight, queues bool) {
	if l.state == stalled || f.sent.Before(l.resumed) || l.state == open && f.load == 1 {
		return
	}
	l.after, l.timedOut = limited, true
	if !queues && !l.waited() && l.state == open && l.now.Sub(l.resumed) > l.period() {
		l.after = open
	}
	l.calls = max(min(l.calls, l.workers), 1)
	l.enter(stalled)
}

// resume follows every response.
func (l *limit) resume() {
	if l.state == stalled {
		l.settled, l.resumed = l.calls, l.now
		l.enter(l.after)
	}
}
