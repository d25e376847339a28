package schedule

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// seeds returns the number of runs of each case.
func seeds() int {
	if testing.Short() {
		return 1
	}
	return 2
}

// shape is a distribution of the time of a request, by its mean.
type shape struct {
	name string
	of   func(mean time.Duration) work
}

var shapes = []shape{
	{"constant", constant},
	{"noisy", func(mean time.Duration) work { return logNormal(mean, 0.4) }},
	{"exponential", exponential},
	{"heavy tail", func(mean time.Duration) work { return logNormal(mean, 1) }},
	{"cached", cached},
}

// stormResult has the figures of a storm.
type stormResult struct {
	slowdown     float64 // time until all are back, divided by calls ÷ capacity
	late         float64 // part of the calls
	median, p99  time.Duration
	failedPushes int
	attempts     float64 // for each call that was needed
}

func (r stormResult) String() string {
	return fmt.Sprintf("back after %.2f times the minimum, %.1f %% late, pages %s and %s, %d pushes failed, %.1f attempts",
		r.slowdown, 100*r.late, r.median.Round(ms), r.p99.Round(ms), r.failedPushes, r.attempts)
}

// runStorm gives the application 40 s of work, or that of more clients. Pages take as long as a mean call.
func runStorm(w *world, mean time.Duration, clients int, stock bool) stormResult {
	calls, began := w.app.work, w.elapsed()
	w.app.work = func(r *rand.Rand, kind string) time.Duration {
		if kind == "page" {
			return mean
		}
		return calls(r, kind)
	}
	capacity := float64(w.app.workers) / mean.Seconds()
	clients = max(clients, int(40*capacity/6))
	pages := w.app.pages(capacity / 16)
	_, failed := w.pushes(capacity/80, user(-1))
	away := w.storm(clients, stock)
	minimum := time.Duration(float64(6*clients) / capacity * float64(time.Second))
	w.run(began+3*minimum, func() bool { return *away == 0 })
	return stormResult{
		slowdown: float64(w.elapsed()-began) / float64(minimum), late: float64(w.late) / float64(w.sent), median: pages.quantile(0.5), p99: pages.quantile(0.99),
		failedPushes: *failed, attempts: float64(w.sent+w.refused) / float64(6*clients),
	}
}

func (r stormResult) check(t *testing.T, slowdown float64, median, p99 time.Duration) {
	t.Helper()
	if r.slowdown > slowdown || r.late > 0.02 || r.median > median || r.p99 > p99 || r.failedPushes > 0 {
		t.Error("missed:", r)
	} else {
		t.Log(r)
	}
}

func TestAStormEndsAndPagesStayFast(t *testing.T) {
	for _, shape := range shapes {
		for _, workers := range []int{1, 2, 4, 8, 64} {
			for _, routers := range []int{1, 3} {
				t.Run(fmt.Sprintf("%s, %d workers, %d routers", shape.name, workers, routers), func(t *testing.T) {
					slowdown, median, p99 := 1.5, 100*ms, time.Second
					if workers <= routers { // one call of each router already keeps all workers busy
						median = time.Second
					}
					for seed := range uint64(min(seeds(), 64/workers)) {
						runStorm(newWorld(seed, routers, workers, shape.of(50*ms)), 50*ms, 0, false).check(t, slowdown, median, p99)
					}
				})
			}
		}
	}
}

func TestOtherStorms(t *testing.T) {
	for name, c := range map[string]struct {
		routers, workers, clients int
		mean                      time.Duration
		stock                     bool
	}{
		"10,000 clients":  {routers: 3, workers: 8, clients: 10_000, mean: 50 * ms},
		"stock clients":   {routers: 3, workers: 8, mean: 50 * ms, stock: true},
		"10 ms":           {routers: 1, workers: 2, mean: 10 * ms},
		"200 ms":          {routers: 3, workers: 16, mean: 200 * ms},
		"nine schedulers": {routers: 9, workers: 8, mean: 50 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(seeds()) {
				w := newWorld(seed, c.routers, c.workers, logNormal(c.mean, 0.2))
				runStorm(w, c.mean, c.clients, c.stock).check(t, 1.5, 2*c.mean, time.Second)
			}
		})
	}
}

func expectRate(t *testing.T, w *world, from, to time.Duration, least float64) {
	t.Helper()
	w.run(to, nil)
	if got := w.rate(from, to); got < least {
		t.Errorf("%.0f calls per second from %s to %s, want %.0f", got, from, to, least)
	}
}

func TestLargeBackendsLoseNothing(t *testing.T) {
	mixed := func(r *rand.Rand, kind string) time.Duration {
		return logNormal(map[string]time.Duration{"join": 5 * ms, "push": 800 * ms}[kind], 0.2)(r, kind)
	}
	for name, c := range map[string]struct {
		workers, joins, pushes int
		work                   work
		rate                   float64 // without a scheduler
	}{
		"2 ms":                       {workers: 16, pushes: 500, work: logNormal(2*ms, 0.3), rate: 8000},
		"1 s, 1,000 at once":         {workers: 1000, pushes: 1000, work: constant(time.Second), rate: 1000},
		"1 s with noise":             {workers: 1000, pushes: 1000, work: logNormal(time.Second, 0.2), rate: 1000},
		"1 s, more callers":          {workers: 1000, pushes: 3000, work: constant(time.Second), rate: 1000},
		"fast joins and slow pushes": {workers: 500, joins: 10, pushes: 400, work: mixed, rate: 10/0.0052 + 400/0.8},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(seeds()) {
				w := newWorld(seed, 1, c.workers, c.work)
				w.routers[0].flood(c.joins, turns.Join, "join", user)
				w.routers[0].flood(c.pushes, turns.Push, "push", user)
				expectRate(t, w, 500*ms, 5500*ms, 0.9*c.rate)
			}
		})
	}
}

func TestAQuietTenantBesideAFlood(t *testing.T) {
	for name, loud := range map[string]func(int) turns.Caller{
		"one user":   func(int) turns.Caller { return turns.Caller{User: "ada"} },
		"one tenant": func(i int) turns.Caller { return turns.Caller{Tenant: "acme", User: user(i).User} },
	} {
		for _, workers := range []int{1, 4, 32} {
			w := newWorld(1, 1, workers, constant(100*ms))
			w.routers[0].flood(400, turns.Push, "push", loud)
			w.run(4*time.Second, nil)
			took, failed := w.pushes(1, turns.Caller{User: "bob"})
			if w.run(time.Minute, nil); took.quantile(0.5) > 300*ms || *failed > 0 {
				t.Errorf("%s, %d workers: a quiet push takes %s, and %d failed", name, workers, took.quantile(0.5), *failed)
			}
		}
	}
}

func TestRefusalsOfTheBackend(t *testing.T) {
	t.Run("above its workers", func(t *testing.T) {
		w := newWorld(1, 1, 8, logNormal(50*ms, 0.3))
		w.app.refuses = func(*Call) (bool, time.Duration) { return w.app.busy == w.app.workers, 0 }
		w.routers[0].flood(300, turns.Push, "push", user)
		expectRate(t, w, 5*time.Second, 30*time.Second, 0.9*160)
	})
	t.Run("all, with a time", func(t *testing.T) {
		w := newWorld(1, 1, 8, constant(50*ms))
		w.app.refuses = func(*Call) (bool, time.Duration) { return w.elapsed() < 20*time.Second, 10 * time.Second }
		w.routers[0].flood(300, turns.Push, "push", user)
		if w.run(20*time.Second, nil); w.sent > 2*300 { // each caller waits for its own time
			t.Errorf("the backend got %d calls", w.sent)
		}
		expectRate(t, w, 22*time.Second, 32*time.Second, 0.85*160)
	})
	t.Run("one event", func(t *testing.T) {
		w := newWorld(1, 1, 8, constant(50*ms))
		w.app.refuses = func(c *Call) (bool, time.Duration) { return c.Owner.(job).kind == "ask", time.Minute }
		w.routers[0].flood(10, turns.Push, "ask", user)
		w.run(time.Second, nil)
		took, failed := w.pushes(2, user(-1))
		w.run(50*time.Second, nil)
		if *failed > 0 || len(*took) == 0 {
			t.Errorf("of the other pushes, %d were answered and %d failed", len(*took), *failed)
		}
	})
	t.Run("one tenant", func(t *testing.T) {
		w := newWorld(1, 1, 8, constant(50*ms))
		w.app.refuses = func(c *Call) (bool, time.Duration) { return c.Caller.Tenant == "acme", 30 * time.Second }
		w.routers[0].flood(20, turns.Push, "push", func(i int) turns.Caller { return turns.Caller{Tenant: "acme", User: user(i).User} })
		took, failed := w.pushes(2, turns.Caller{Tenant: "globex", User: "bob"})
		if w.run(time.Minute, nil); *failed > 0 || took.quantile(1) > 150*ms {
			t.Errorf("the pushes of another tenant take up to %s, and %d failed", took.quantile(1), *failed)
		}
	})
	t.Run("two tenants", func(t *testing.T) {
		w := newWorld(1, 1, 8, constant(50*ms))
		w.app.refuses = func(*Call) (bool, time.Duration) { return true, 10 * time.Second }
		w.routers[0].flood(300, turns.Push, "push", func(i int) turns.Caller { return turns.Caller{Tenant: fmt.Sprint(i % 2), User: user(i).User} })
		if w.run(20*time.Second, nil); w.sent > 2*300 {
			t.Errorf("the backend got %d calls", w.sent)
		}
	})
	t.Run("one user", func(t *testing.T) {
		w := newWorld(1, 1, 8, constant(50*ms))
		w.app.refuses = func(c *Call) (bool, time.Duration) { return c.Caller == user(0), time.Minute }
		w.often(50, func() { w.routers[0].call(turns.Push, "push", user(0), func(bool, time.Duration) {}) })
		w.routers[0].flood(100, turns.Push, "push", user)
		expectRate(t, w, 5*time.Second, 30*time.Second, 0.9*160)
	})
}
