package schedule

import (
	"math"
	"time"
)

const (
	minLimit   = 0.5 // several routers can share one worker
	lightLoad  = 4   // concurrent calls that any backend gets if it was not saturated lately
	minGrowth  = 16  // places that may always be added within minRound
	calmRounds = 5   // without a delay, after which the limit doubles again

	minRound    = 100 * time.Millisecond // a shorter delay is a hiccup and no queue
	probePeriod = 4 * time.Second        // the shortest one
	forgetTime  = 5 * time.Minute        // in which a limit that is not used shrinks by half

	gain = 0.6 // part of the deviation from the target that one round corrects
	// Half the calls lower the delay of a saturated backend by ln 2, or 0.69. At deep, it may
	// still be saturated. Below shallow, the delay was no queue of these calls.
	deep    = 0.45
	shallow = 0.27
)

// capacity finds the number of concurrent calls at which the backend has only a short queue.
//
// The delay of a call is its level minus the baseline of its kind. After each round, the limit moves
// so that the mean delay approaches a small target. While there is no delay, it doubles instead.
//
// Baselines come from probes, which halve the limit for a moment. Probes begin at multiples of a
// period on the wall clock. All schedulers that share a backend thus step back together, and none
// takes the queue of the others for the baseline.
type capacity struct {
	baselines

	limit   float64
	floor   float64
	ceiling float64

	round   round
	epoch   int      // changes with each step of a probe
	probe   *probe   // nil between probes
	retreat *reading // the round at which the limit began to fall; nil while it does not
	resume  float64  // the limit to return to if the retreat does not help
	calm    int      // rounds in a row without a delay
	excess  float64  // sum of the latest delays above the target, which stops the doubling within a round
	delay   float64  // of the latest rounds
	held    bool     // a delay has held the limit back since the latest probe
	now     time.Time

	habits  habits
	grown   float64 // places that were added since grownAt
	grownAt time.Time
}

// round has the calls since the latest decision.
type round struct {
	began  time.Time
	delays tally
	loads  tally
	doubt  float64 // sum of 1/weight of their baselines
	peak   int     // of the calls in flight

	prompt  tally   // the delays of the calls that did not wait
	worst   float64 // the largest delay
	longest time.Duration
	backlog int // calls that waited at the router when the latest one did
}

func (r *round) add(took time.Duration, k *kind, load float64) {
	delay := level(took) - k.baseline
	r.longest, r.worst = max(r.longest, took), max(r.worst, delay)
	r.delays.add(delay)
	r.loads.add(load)
	r.doubt += 1 / k.weight
	if delay <= promptDelay {
		r.prompt.add(delay)
	}
}

// reading is the result of a round.
type reading struct {
	load  float64 // mean number of calls in flight when its calls were sent
	delay float64
	doubt float64 // standard error of the delay
}

// probe halves the limit in steps, for as long as that makes calls much faster.
type probe struct {
	limit  float64
	full   float64 // the load before the probe
	before float64 // the delay of the previous step
}

func newCapacity() capacity {
	return capacity{baselines: baselines{kinds: map[string]*kind{}}, limit: 1, calm: calmRounds}
}

// allowed returns the number of concurrent calls that may be sent now.
func (c *capacity) allowed() float64 {
	if c.probe != nil {
		return min(max(c.probe.limit, c.floor), c.steady())
	}
	return c.steady()
}

// steady returns the limit between probes.
func (c *capacity) steady() float64 { return min(max(c.limit, c.floor), c.ceiling) }

// rate returns the calls per second at the limit, or 0 if it is unknown.
func (c *capacity) rate() float64 {
	if c.typical == 0 {
		return 0
	}
	return c.steady() / c.typical.Seconds()
}

func (c *capacity) growing() bool { return c.calm >= calmRounds && c.limit < c.ceiling }

// target returns the delay to aim at. It is higher for a small limit, so that a scheduler with a
// small share of a backend grows while one with a large share shrinks. It is higher for a noisy
// backend, whose baselines are less exact.
func (c *capacity) target() float64 {
	return 0.1 + 0.2/math.Sqrt(max(c.limit, 1)) + 0.2*math.Sqrt(c.noise)
}

// sent notes a call. placed includes it.
func (c *capacity) sent(f *flight, placed int) {
	f.epoch, f.pair, f.load = c.epoch, f.kind.join(), float64(placed)
	f.first, f.probed = f.kind.weight < minWeight, c.probe != nil
	if limit := c.allowed(); placed >= int(limit) {
		f.load = limit
	}
	c.round.peak = max(c.round.peak, placed)
}

// answered learns from a response. placed is the number of calls in flight just before it.
func (c *capacity) answered(now time.Time, f *flight, placed int) {
	if c.typical == 0 { // a slow backend has received extra calls, and will not need longer for them
		c.limit, c.round.began = float64(max(placed, 1)), now
	}
	k := f.kind
	x := c.record(f, now.Sub(f.sent), placed)
	c.round.peak = max(c.round.peak, placed)
	switch {
	case f.first && !f.probed:
		k.blend(x-min(max(c.delay, 0), c.target()), 1)
	case k.weight == 0, f.probed && c.probe == nil && f.epoch == c.epoch-1:
		k.blend(x, 1) // the slow calls of a probe end after it, and belong to the baseline too
		return
	case f.epoch != c.epoch:
		return
	default:
		k.recent.add(x)
		c.round.add(now.Sub(f.sent), k, f.load)
	}
	spread := math.Sqrt(c.noise)
	c.excess = min(max(c.excess+x-k.baseline-c.target(), 0), 4*spread+1)
	if c.probe == nil && c.growing() && c.limit < 2*float64(c.round.peak) && c.excess <= 2*spread {
		c.grow(now)
	}
	switch span := max(minRound, c.typical); {
	case c.round.delays.n < 4:
	case c.round.delays.n < min(c.noise/0.03, 32) && now.Sub(c.round.began) < 6*span: // noise needs more calls, but few calls must not stop all decisions
	case c.probe == nil && now.Sub(c.round.began) >= span:
		c.endRound()
	case c.probe != nil && now.Sub(c.round.began) >= 2*span:
		c.endStep()
	}
}

// grow adds a place, but at most doubles the limit within minRound. The responses of a cache would
// otherwise raise it to the ceiling before the first slow call has ended.
func (c *capacity) grow(now time.Time) {
	if now.Sub(c.grownAt) >= minRound {
		c.grown, c.grownAt = 0, now
	}
	if c.grown < max(c.limit/2, minGrowth) {
		c.limit, c.grown = c.limit+1, c.grown+1
	}
}

// shrink lowers the limit after a call that was too much for the backend.
func (c *capacity) shrink(calls float64) {
	c.limit, c.calm = max(c.steady()-calls, min(c.limit, 1)), 0
}

// advance begins and ends probes, and forgets a limit that is not used.
func (c *capacity) advance(now time.Time) {
	previous := c.now
	c.now = now
	if c.probe != nil && !now.Before(c.probeEnds()) {
		c.endStep()
	}
	period := probePeriod
	for period < 16*c.typical {
		period *= 2
	}
	if tick := now.Truncate(period); c.held && c.probe == nil && tick.After(previous) && now.Sub(tick) < period/8 {
		full := min(c.steady(), max(float64(c.round.peak+1), lightLoad))
		c.held, c.retreat, c.probe = false, nil, &probe{limit: full, full: full}
		c.beginStep(c.delay)
	}
	if used := max(2*float64(c.round.peak), lightLoad); c.limit > used {
		c.limit = max(used, c.limit*math.Exp2(-now.Sub(previous).Seconds()/forgetTime.Seconds()))
	}
}

func (c *capacity) read() reading {
	r := &c.round
	return reading{load: r.loads.mean(), delay: r.delays.mean(), doubt: math.Sqrt(c.noise * (1 + r.doubt) / r.delays.n)}
}

func (c *capacity) endRound() {
	r, target := c.read(), c.target()
	c.delay += (r.delay - c.delay) / 2
	c.lower()
	switch {
	case c.round.backlog == 0 && c.round.peak <= lightLoad/2: // too few calls to cause a queue
		c.learn()
		c.limit, c.calm, c.delay, c.retreat = max(c.limit, min(c.limit+1, lightLoad)), c.calm+1, 0, nil
	case c.calm >= calmRounds && r.delay <= target+r.doubt:
		c.habits.usual(&c.round, c.typical)
	case c.calm >= calmRounds && c.habits.mixed(&c.round):
		c.learn()
		c.excess, c.delay = 0, 0
	case c.calm >= calmRounds && c.habits.slower(&c.round, c.held):
		c.lift(0)
		c.excess, c.delay, c.held = 0, 0, true // the next probe checks it
	case r.delay > target:
		c.habits.credit, c.habits.longest = 0, 0
		c.calm, c.held = 0, true
		c.fall(r, target)
	default:
		c.limit, c.retreat = max(c.limit, min(r.load*math.Exp(gain*min(target-r.delay, 1)), c.ceiling)), nil
		c.calm++
		if r.delay > target/2 {
			c.calm, c.held = 0, true
		}
	}
	c.beginRound()
}

// fall lowers the limit after a round with too much delay. If half the calls are no faster, the work
// itself has become slower, or others cause the queue. The limit then returns, and the present delay
// counts as the target until the next probe. As the baseline, it would make schedulers outbid each other.
func (c *capacity) fall(r reading, target float64) {
	from := c.retreat
	halved := from != nil && r.load <= max(from.load/2, minLimit)
	switch {
	case halved && from.delay-r.delay < shallow:
		c.lift(target)
		c.forget()
		c.limit, c.delay, c.retreat = max(c.resume, c.limit, 1), target, nil
		return
	case halved, from == nil:
		c.retreat, c.resume = &r, r.load
	case r.delay > from.delay+r.doubt+shallow/2: // the earlier round had only some of the slow calls
		c.retreat = &r
	}
	c.limit = max(min(c.limit, r.load*max(math.Exp(gain*(target-r.delay)), 0.45)), minLimit)
}

func (c *capacity) beginRound() {
	c.round = round{began: c.now, peak: c.round.peak / 2}
	for k := range c.all {
		k.recent = tally{}
	}
}

func (c *capacity) beginStep(delay float64) {
	c.probe.limit, c.probe.before = max(c.probe.limit/2, minLimit), delay
	c.epoch++
	c.beginRound()
}

// probeEnds returns the time at which a step of a probe ends with the calls that it has, or zero.
func (c *capacity) probeEnds() time.Time {
	if c.probe == nil {
		return time.Time{}
	}
	return c.round.began.Add(max(600*time.Millisecond, 4*c.typical))
}

func (c *capacity) endStep() {
	p := c.probe
	if c.round.delays.n > 0 {
		r, target := c.read(), c.target()
		if p.before-r.delay > deep+r.doubt/2 && p.limit > minLimit {
			c.beginStep(r.delay)
			return
		}
		c.learn()
		if math.Abs(r.delay) > deep+r.doubt {
			c.forget()
		}
		if queue := c.delay - r.delay; queue > target+r.doubt {
			c.limit, c.calm = max(min(c.limit, p.full*math.Exp(target-queue)), p.limit), 0
		} else if queue < target/2 && r.delay > target/2 { // the limit has fallen for a wrong baseline
			c.calm = calmRounds
		}
		c.delay = min(c.delay-r.delay, target)
	}
	c.probe, c.epoch = nil, c.epoch+1
	c.beginRound()
}
