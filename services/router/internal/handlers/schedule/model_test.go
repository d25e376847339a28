package schedule

import (
	"container/heap"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	ms       = time.Millisecond
	timeout  = 5 * time.Second
	overtime = 53 * time.Second
)

// unlimited is the number of open calls at which a router without a scheduler gives up.
const unlimited = 1024

// world runs routers, an application and clients in virtual time.
type world struct {
	start, now time.Time
	random     *rand.Rand
	events     events
	scheduled  int

	app     app
	routers []*router

	fixed               bool // the routers have no scheduler
	sent, late, refused int
	sendings            []time.Duration
	answers             []time.Duration // when each response came in time
}

type event struct {
	at     time.Duration
	number int
	run    func()
}

type events []event

func (e *events) Len() int      { return len(*e) }
func (e *events) Swap(i, j int) { (*e)[i], (*e)[j] = (*e)[j], (*e)[i] }
func (e *events) Push(x any)    { *e = append(*e, x.(event)) }
func (e *events) Less(i, j int) bool {
	a, b := &(*e)[i], &(*e)[j]
	return a.at < b.at || a.at == b.at && a.number < b.number
}

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func newWorld(seed uint64, routers, workers int, work work) *world {
	w := &world{random: rand.New(rand.NewPCG(seed, 1))}
	w.start = time.Unix(1_800_000_000, 0).Add(w.within(time.Minute))
	w.now, w.app = w.start, app{world: w, workers: workers, work: work}
	stated := Limits{Calls: *tooHigh * ((workers + routers - 1) / routers), Bytes: 32 << 20}
	for i := range routers {
		w.routers = append(w.routers, &router{world: w, Scheduler: New(stated, seed+uint64(i))})
	}
	return w
}

func (w *world) elapsed() time.Duration { return w.now.Sub(w.start) }

func (w *world) within(d time.Duration) time.Duration {
	return time.Duration(w.random.Float64() * float64(d))
}

func (w *world) after(d time.Duration, run func()) {
	w.scheduled++
	heap.Push(&w.events, event{w.elapsed() + d, w.scheduled, run})
}

// often runs f at random moments, with a mean rate per second.
func (w *world) often(rate float64, f func()) {
	w.after(time.Duration(w.random.ExpFloat64()/rate*float64(time.Second)), func() { f(); w.often(rate, f) })
}

// run ends at a time since the start, or when done returns true.
func (w *world) run(until time.Duration, done func() bool) {
	for len(w.events) > 0 && w.events[0].at <= until {
		e := heap.Pop(&w.events).(event)
		w.now = w.start.Add(e.at)
		if e.run(); done != nil && done() {
			return
		}
	}
	w.now = w.start.Add(until)
}

// rate returns the responses per second between two times.
func (w *world) rate(from, to time.Duration) float64 {
	first, _ := slices.BinarySearch(w.answers, from)
	last, _ := slices.BinarySearch(w.answers, to)
	return float64(last-first) / (to - from).Seconds()
}

// work returns the time that a worker needs for a request.
type work func(r *rand.Rand, kind string) time.Duration

func constant(d time.Duration) work { return func(*rand.Rand, string) time.Duration { return d } }

func exponential(mean time.Duration) work {
	return func(r *rand.Rand, _ string) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
}

func logNormal(mean time.Duration, sigma float64) work {
	return func(r *rand.Rand, _ string) time.Duration {
		return time.Duration(float64(mean) * math.Exp(sigma*r.NormFloat64()-sigma*sigma/2))
	}
}

// cached is ten times faster for four of five requests.
func cached(mean time.Duration) work {
	return func(r *rand.Rand, _ string) time.Duration {
		if r.IntN(5) == 0 {
			return mean * 100 / 28
		}
		return mean * 10 / 28
	}
}

// app has workers and one queue, like Gunicorn. It finishes requests whose caller has left.
type app struct {
	*world

	workers, busy int
	work          work
	queue         []func()
	slices        int     // times that a request queues again, as with threads or several queries
	outside       float64 // part of the work that needs no worker, which are then a pool behind many more
	refuses       func(c *Call) (bool, time.Duration)
}

func (a *app) request(work time.Duration, done func()) {
	// Requests that are sent together arrive in any order.
	a.after(a.within(ms/10)+scale(work, a.outside), func() { a.occupy(scale(work, 1-a.outside), a.slices, done) })
}

func (a *app) occupy(work time.Duration, again int, done func()) {
	slice := work / time.Duration(again+1)
	a.queue = append(a.queue, func() {
		a.after(slice, func() {
			a.busy--
			a.next()
			if again > 0 {
				a.occupy(work-slice, again-1, done)
			} else {
				done()
			}
		})
	})
	a.next()
}

func scale(d time.Duration, by float64) time.Duration { return time.Duration(float64(d) * by) }

func (a *app) next() {
	for a.busy < a.workers && len(a.queue) > 0 {
		begin := a.queue[0]
		a.queue, a.busy = a.queue[1:], a.busy+1
		begin()
	}
}

// pages requests pages of the application, and collects their durations.
func (a *app) pages(rate float64) *times {
	var all times
	a.often(rate, func() {
		began := a.now
		a.request(a.work(a.random, "page"), func() { all = append(all, a.now.Sub(began)) })
	})
	return &all
}

type times []time.Duration

func (d times) quantile(q float64) time.Duration {
	if len(d) == 0 {
		return math.MaxInt64
	}
	return slices.Sorted(slices.Values(d))[int(q*float64(len(d)-1))]
}

// router carries out the decisions of a scheduler.
type router struct {
	*world
	*Scheduler

	wake time.Time
	open int // calls in flight
}

// reply is the result of a call for its client.
type reply func(ok bool, retryAfter time.Duration)

// job is the owner of a call. Without work, the application decides about it.
type job struct {
	kind string
	work func() time.Duration
	done reply
}

func (r *router) call(class turns.Class, kind string, who turns.Caller, done reply) {
	r.submit(class, kind, who, job{done: done})
}

// submit makes a call. A push of the kind "send" has a key, so its client repeats it.
func (r *router) submit(class turns.Class, kind string, who turns.Caller, j job) {
	j.kind = kind
	c := &Call{Class: class, Caller: who, Bytes: 8 << 10, Latest: r.now.Add(timeout * 3 / 4), Owner: j}
	if class == turns.Push {
		c.Retried, c.Latest = kind == "send", r.now.Add(timeout*9/10)
	}

	switch {
	case r.fixed && r.open >= unlimited:
		r.after(ms, func() { j.done(false, 0) })
	case r.fixed, r.Submit(r.now, c):
		r.forward(c)
	default:
		r.decide()
	}
}

func (r *router) decide() {
	decisions, wake := r.Decide(r.now)
	for _, d := range decisions {
		if d.RetryAfter == 0 {
			r.forward(d.Call)
			continue
		}
		r.refused++
		r.after(ms, func() { d.Call.Owner.(job).done(false, d.RetryAfter) })
	}
	if !wake.IsZero() && (wake.Before(r.wake) || !r.wake.After(r.now)) {
		r.wake = wake
		r.after(wake.Sub(r.now), r.decide)
	}
}

// forward sends a call. Its client has the result at the timeout, even if the request stays open.
func (r *router) forward(c *Call) {
	r.sent++
	r.sendings = append(r.sendings, r.elapsed())
	r.open++
	j, replied, closed := c.Owner.(job), false, false

	reply := func(ok bool, retryAfter time.Duration) {
		if replied {
			return
		}
		replied = true
		r.open--
		if ok {
			r.answers = append(r.answers, r.elapsed())
		}
		r.after(ms/5, func() { j.done(ok, retryAfter) })
	}
	end := func(outcome Outcome, asked time.Duration) {
		if !closed && !r.fixed {
			asked = max(asked, r.Done(r.now, c, outcome))
			r.decide()
		}
		closed = true
		reply(outcome == Answered, asked)
	}

	if r.app.refuses != nil {
		if refused, asked := r.app.refuses(c); refused {
			r.after(ms, func() { end(Busy, asked) })
			return
		}
	}

	r.after(timeout, func() {
		if closed {
			return
		}
		r.world.late++
		if r.fixed || c.Class != turns.Push || !r.Outlast(c) {
			end(Failed, 0)
			return
		}
		reply(false, 0)
		r.after(overtime, func() { end(Failed, 0) })
	})

	if j.work == nil {
		j.work = func() time.Duration { return r.app.work(r.random, j.kind) }
	}
	r.app.request(j.work(), func() { end(Answered, 0) })
}

func user(i int) turns.Caller { return turns.Caller{User: fmt.Sprint("u", i)} }

func (w *world) anyRouter() *router { return w.routers[w.random.IntN(len(w.routers))] }

// stockPauses are those of phoenix.js, in milliseconds.
var stockPauses = map[turns.Class][]int{
	turns.Connect: {10, 50, 100, 150, 200, 250, 500, 1000, 2000, 5000}, turns.Join: {1000, 2000, 5000, 10_000},
}

// insist repeats a call until it succeeds. A stock client ignores the time of a refusal, but its edge holds the reply.
func (w *world) insist(pick func() *router, class turns.Class, who turns.Caller, stock bool, done func()) {
	tries, kind := 0, class.String()
	if class == turns.Push {
		kind = "send"
	}
	var attempt func()
	attempt = func() {
		pick().call(class, kind, who, func(ok bool, after time.Duration) {
			switch tries++; {
			case ok:
				done()
			case stock:
				pauses := stockPauses[class]
				w.after(min(after, 4*time.Second)+time.Duration(pauses[min(tries, len(pauses))-1])*ms, attempt)
			default:
				w.after(max(after+w.within(after/4), w.within(min(500*ms<<min(tries, 5), 10*time.Second))), attempt)
			}
		})
	}
	attempt()
}

// storm lets clients connect within a second, and join five topics each. It returns how many are still away.
func (w *world) storm(clients int, stock bool) *int {
	away := clients
	for i := range clients {
		w.after(w.within(time.Second), func() {
			w.insist(w.anyRouter, turns.Connect, user(i), stock, func() {
				missing := 5
				for range missing {
					owner := w.anyRouter()
					w.insist(func() *router { return owner }, turns.Join, user(i), stock, func() {
						if missing--; missing == 0 {
							away--
						}
					})
				}
			})
		})
	}
	return &away
}

// flood keeps one call of each of n callers under way.
func (r *router) flood(n int, class turns.Class, kind string, who func(int) turns.Caller) {
	for i := range n {
		var again reply
		again = func(_ bool, after time.Duration) { r.after(after, func() { r.call(class, kind, who(i), again) }) }
		again(true, r.within(100*ms))
	}
}

// pushes makes single pushes, and collects the durations of the successful ones.
func (w *world) pushes(rate float64, who turns.Caller) (took *times, failed *int) {
	took, failed = new(times), new(int)
	w.often(rate, func() {
		began := w.now
		w.anyRouter().call(turns.Push, "push", who, func(ok bool, _ time.Duration) {
			if ok {
				*took = append(*took, w.now.Sub(began))
			} else {
				*failed++
			}
		})
	})
	return took, failed
}
