package schedule

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

var (
	seedCount = flag.Int("faults", 25, "number of random applications")
	firstSeed = flag.Uint64("first-fault", 0, "seed of the first one")
	tooHigh   = flag.Int("too-high", 1, "factor by which handler_calls exceeds the right number")
)

// verdicts counts the applications that break each property.
type verdicts struct {
	*testing.T

	app            application
	judged, broken map[string]int
	figures        map[string][]float64
}

// aim records whether the application has a property. -v lists those that miss it.
func (v *verdicts) aim(property string, holds bool, format string, args ...any) {
	v.judged[property]++
	if !holds {
		v.broken[property]++
		v.Logf("%s: %s: %s", property, v.app, fmt.Sprintf(format, args...))
	}
}

func (v *verdicts) figure(name string, value float64) {
	v.figures[name] = append(v.figures[name], value)
}

// TestApplicationsUnderFaults judges the scheduler with the number that the manual asks for. Each
// application has an ordinary day, a day with refusals, a storm and a flood.
func TestApplicationsUnderFaults(t *testing.T) {
	v := &verdicts{T: t, judged: map[string]int{}, broken: map[string]int{}, figures: map[string][]float64{}}
	for i := range *seedCount {
		v.app = newApplication(*firstSeed + uint64(i))
		v.ordinaryDay()
		v.dayWithRefusals()
		v.storm()
		v.flood()
	}
	for _, property := range slices.Sorted(maps.Keys(v.judged)) {
		fmt.Fprintf(os.Stdout, "%-44s broken by %d of %d\n", property, v.broken[property], v.judged[property])
		if most := tolerated(property, v.judged[property]); v.broken[property] > most {
			t.Errorf("more than %d applications break %q", most, property)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.figures)) {
		all := slices.Sorted(slices.Values(v.figures[name]))
		fmt.Fprintf(os.Stdout, "%-44s median %.2f, nine in ten below %.2f\n", name, all[len(all)/2], all[len(all)*9/10])
	}
}

// missed has the share of the applications that miss each aim, in the first 1,000 seeds. The others must always hold.
var missed = map[string]float64{
	"1 no call fails needlessly":             17.0 / 946,
	"1 steady calls stay within the timeout": 17.0 / 946,
	"3 a refusal concerns its caller":        1.0 / 991,
	"4 a storm ends, slow calls":             9.0 / 283,
	"4 it ends in 1.5 times, fast calls":     48.0 / 717,
	"4 it ends in 1.5 times, slow calls":     19.0 / 283,
	"5 a quiet tenant stays fast":            27.0 / 809,
	"5 pages stay fast, fast calls":          16.0 / 717,
	"5 pages stay fast, slow calls":          19.0 / 283,
}

// tolerated returns how many of n applications may miss an aim: the known share, and three standard
// deviations for the choice of the seeds. The same seeds always give the same counts.
func tolerated(property string, n int) int {
	share := missed[property]
	expected := share * float64(n)
	return int(math.Ceil(expected + 3*math.Sqrt(expected*(1-share))))
}

// compare runs the same traffic with the scheduler and without any limit.
func (v *verdicts) compare(bursts int, prepare func(*world)) (w *world, got, fixed []*visit) {
	w, reference := v.app.start(), v.app.start()
	reference.fixed = true
	prepare(w)
	prepare(reference)
	return w, v.app.ordinary(w, bursts), v.app.ordinary(reference, bursts)
}

func count(all []*visit, is func(*visit) bool) (n int) {
	for _, c := range all {
		if is(c) {
			n++
		}
	}
	return n
}

func lost(c *visit) bool { return c.took == 0 }

func (v *verdicts) ordinaryDay() {
	w, got, fixed := v.compare(3, func(*world) {})
	if count(fixed, lost) > 0 {
		return
	}
	v.aim("1 no call fails needlessly", count(got, lost) == 0, "%d of %d failed, and %d timed out", count(got, lost), len(got), w.late)
	slow := count(got, func(c *visit) bool { return !c.inBurst && (c.took > timeout || c.failures > 0) })
	v.aim("1 steady calls stay within the timeout", slow <= len(got)/100, "%d of %d did not", slow, len(got))
	var added time.Duration
	for i, c := range got {
		if c.kind == "push" {
			added = max(added, cmp.Or(c.took, 2*timeout)-fixed[i].took)
		}
	}
	v.figure("longest delay of a push, in seconds", added.Seconds())
}

// dayWithRefusals has a user above a rate limit, whose connects look like those of many users, and an
// outage. Both ask for a pause of a minute.
func (v *verdicts) dayWithRefusals() {
	r := rand.New(rand.NewPCG(v.app.seed, 4))
	down, rate, class := scale(day/2, r.Float64()), between(r, 0.5, 20), oneOf(r, turns.Connect, turns.Join, turns.Push)
	back := down + oneOf(r, 0, 2*time.Second, 10*time.Second)
	w, got, fixed := v.compare(0, func(w *world) {
		w.app.refuses = func(c *Call) (bool, time.Duration) {
			return c.Caller.User[0] == 'x' || down <= w.elapsed() && w.elapsed() < back, time.Minute
		}
		for i := range int(rate * day.Seconds()) {
			w.after(w.within(day), func() {
				w.anyRouter().call(class, class.String(), turns.Caller{User: fmt.Sprint("x", i)}, func(bool, time.Duration) {})
			})
		}
	})
	// Calls that the outage has refused return as a backlog, which can overload a small application.
	if w.late > 0 || count(fixed, func(c *visit) bool { return lost(c) && (c.at < down || c.at >= back) }) > 0 {
		return
	}
	harmed := count(got, func(c *visit) bool { return lost(c) && (c.at < down-timeout || c.at > back+2*time.Second) })
	v.aim("3 a refusal concerns its caller", harmed == 0, "%d of %d other calls failed", harmed, len(got))
	first := slices.IndexFunc(w.sendings, func(at time.Duration) bool { return at >= back })
	asked := count(got, func(c *visit) bool { return c.at >= back && c.at < back+time.Second }) > 0
	v.aim("3 an application that is back gets calls", !asked || first >= 0 && w.sendings[first] <= back+3*time.Second, "none came in 2 s")
}

// small returns the application with no more workers than a test can saturate.
func (a application) small() application {
	a.mean = max(a.mean, 10*ms)
	a.workers = min(a.workers, max(int(120*a.mean.Seconds()), 1+a.workers%2))
	return a
}

// storm brings 15 to 60 s of work at once, as reconnects or as messages of send.
func (v *verdicts) storm() {
	a, r := v.app.small(), rand.New(rand.NewPCG(v.app.seed, 5))
	w := a.start()
	clients := max(int(between(r, 15, 60)*a.capacity()/6), 20)
	pages, away, kind := w.app.pages(a.capacity()/16), new(6*clients), oneOf(r, "reconnects", "send")
	if kind == "send" {
		for i := range *away {
			w.after(w.within(100*ms), func() { w.insist(w.anyRouter, turns.Push, user(i), false, func() { *away-- }) })
		}
	} else {
		away = w.storm(clients, false)
	}
	least := scale(time.Second, float64(6*clients)/(a.capacity()*15/16))
	w.run(10*least, func() bool { return *away == 0 })
	speed := "fast"
	if a.mean > timeout/10 {
		speed = "slow"
	}
	ratio, median := float64(w.elapsed())/float64(least), pages.quantile(0.5)
	v.aim("4 a storm ends, "+speed+" calls", *away == 0, "%s: %d are left", kind, *away)
	v.aim("4 it ends in 1.5 times, "+speed+" calls", w.elapsed() <= least*3/2+2*a.mean, "%s: %.2f times %s, %d of %d late", kind, ratio, least.Round(time.Second), w.late, w.sent)
	v.aim("5 pages stay fast, "+speed+" calls", median <= 2*a.mean+100*ms, "%s: %s", kind, median.Round(ms))
	v.figure("storm ÷ least time, "+speed+" calls", ratio)
	v.figure("slowest page in seconds, "+speed+" calls", pages.quantile(1).Seconds())
}

// flood lets one tenant keep 1 to 10 s of pushes under way.
func (v *verdicts) flood() {
	a, r := v.app.small(), rand.New(rand.NewPCG(v.app.seed, 6))
	w := a.start()
	if a.mean > timeout/5 {
		return
	}
	for _, to := range w.routers {
		to.flood(int(between(r, 1, 10)*a.capacity())/a.routers+1, turns.Push, "push", func(i int) turns.Caller { return turns.Caller{Tenant: "acme", User: user(i).User} })
	}
	w.run(2*timeout, nil)
	took, failed := w.pushes(min(2, a.capacity()/8), turns.Caller{Tenant: "globex", User: "bob"})
	w.run(day, nil)
	v.aim("5 a quiet tenant stays fast", *failed == 0 && took.quantile(0.5) <= 3*a.mean+100*ms, "%s, and %d failed", took.quantile(0.5).Round(ms), *failed)
}
