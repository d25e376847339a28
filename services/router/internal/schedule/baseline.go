package schedule

import (
	"cmp"
	"math"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// slack is added to each duration, so that a few milliseconds of jitter do not look like a queue.
const slack = 10 * time.Millisecond

// level returns a duration on the scale on which calls are compared. It is logarithmic: a difference
// is a ratio, and one very slow call weighs little.
func level(took time.Duration) float64 { return math.Log((took + slack).Seconds()) }

// tally sums numbers.
type tally struct{ n, sum float64 }

func (t *tally) add(x float64) { t.n, t.sum = t.n+1, t.sum+x }

func (t *tally) mean() float64 { return t.sum / t.n }

const (
	maxKinds  = 128 // clients choose the names of events
	minWeight = 3   // the first calls of a kind only give its baseline
	maxWeight = 100 // lets a baseline follow slow changes
)

// pair has two calls of a kind that were sent one after the other. They meet the same queue, so the
// difference of their levels is noise.
type pair struct {
	level    float64 // of the one that was answered first
	answered bool
}

// kind has what is known about the duration of one kind of calls.
type kind struct {
	baseline float64   // mean level of calls that did not wait at the backend
	weight   float64   // number of calls behind the baseline; 0 if it is unknown
	recent   tally     // levels in the current round
	single   *pair     // of the latest call, if that has no partner yet
	paused   time.Time // the backend has asked for no such call before

	mean, deviation time.Duration // of the latest calls, as TCP keeps them for its round trips
}

// longest returns a duration that few calls exceed, or 0 before the first response.
func (k *kind) longest() time.Duration { return k.mean + max(4*k.deviation, k.mean/4) }

// join returns the pair of a new call.
func (k *kind) join() *pair {
	p := k.single
	if p == nil {
		k.single = &pair{}
		return k.single
	}
	k.single = nil
	return p
}

func (k *kind) blend(mean, n float64) {
	k.baseline += (mean - k.baseline) * n / (k.weight + n)
	k.weight = min(k.weight+n, maxWeight)
}

// baselines knows how long the calls of a backend take.
type baselines struct {
	kinds   map[string]*kind
	others  [turns.Classes]kind // for the kinds beyond maxKinds
	typical time.Duration       // mean duration of the latest calls; 0 before the first response
	noise   float64             // variance of the level of one call
	pairs   float64             // behind noise
}

func (b *baselines) kind(name string, class turns.Class) *kind {
	if b.kinds[name] == nil {
		if len(b.kinds) == maxKinds {
			return &b.others[class]
		}
		b.kinds[name] = &kind{}
	}
	return b.kinds[name]
}

// record notes the duration of one of some concurrent calls, and returns its level.
func (b *baselines) record(f *flight, took time.Duration, concurrent int) float64 {
	k, x := f.kind, level(took)
	if k.mean == 0 {
		k.mean, k.deviation = max(took, 1), took/8
	}
	if f.pair.answered {
		b.pairs = min(b.pairs+1, maxWeight)
		b.noise += ((x-f.pair.level)*(x-f.pair.level)/2 - b.noise) / b.pairs
	}
	*f.pair = pair{x, true}
	k.deviation += ((took - k.mean).Abs() - k.deviation) / 8
	k.mean += (took - k.mean) / 8
	b.typical = cmp.Or(b.typical, took, 1)
	b.typical += (took - b.typical) / time.Duration(min(2*b.pairs+1, max(float64(concurrent), 16)))
	return x
}

// differs reports whether chance cannot explain how far the recent calls of k are from its baseline.
func (b *baselines) differs(k *kind) bool {
	return math.Abs(k.recent.mean()-k.baseline) > 3*math.Sqrt(b.noise*(1/k.recent.n+1/k.weight))
}

// learn takes the recent calls as calls that did not wait.
func (b *baselines) learn() {
	for k := range b.all {
		if k.recent.n == 0 {
			continue
		}
		if b.differs(k) {
			k.weight = 0
		}
		k.weight = min(k.weight, 3*k.recent.n+10) // an error of some probes does not last
		k.blend(k.recent.mean(), k.recent.n)
	}
}

// lower corrects the baselines that the recent calls have clearly beaten. The fastest calls of a
// burst end first, so a difference within the noise does not count.
func (b *baselines) lower() {
	for k := range b.all {
		if k.recent.n >= minWeight && k.recent.mean() < k.baseline-math.Sqrt(b.noise) && b.differs(k) {
			k.blend(k.recent.mean(), min(k.recent.n, k.weight))
		}
	}
}

// lift raises the baselines until the recent calls have at most a delay.
func (b *baselines) lift(delay float64) {
	for k := range b.all {
		if k.recent.n > 0 && k.recent.mean()-delay > k.baseline {
			k.baseline, k.weight = k.recent.mean()-delay, minWeight
		}
	}
}

// forget drops the baselines of the kinds without recent calls, after those of the others proved wrong.
func (b *baselines) forget() {
	for k := range b.all {
		if k.recent.n == 0 {
			k.weight = 0
		}
	}
}

func (b *baselines) all(yield func(*kind) bool) {
	for _, k := range b.kinds {
		if !yield(k) {
			return
		}
	}
	for i := range b.others {
		if !yield(&b.others[i]) {
			return
		}
	}
}
