package schedule

import (
	"cmp"
	"math"
	"time"
)

const (
	promptDelay = 0.15 // up to which a call counts as one that did not wait
	modeGap     = 3    // between the delays of two sorts of work; a queue brings them closer together
	maxBacklog  = 64   // waiting calls, from which a storm is the likely cause of a delay
	maxCredit   = 3    // rounds in which a slowdown shows completely
)

// habits explain delays that come from the work itself. To find that out by lowering the limit takes
// several round trips, in which the router would refuse slow calls that the backend has room for.
type habits struct {
	credit  int           // rounds for which a delay counts as slower work
	load    float64       // usual number of calls in flight
	longest time.Duration // of the calls in the first mixed round; 0 before it
}

// usual notes a round without a delay. Fast calls earn no credit, because they can wait for a retreat.
func (h *habits) usual(r *round, typical time.Duration) {
	h.load += (r.loads.mean() - h.load) / 8
	h.credit = min(h.credit+1, maxCredit)
	if r.backlog > 0 || typical < 2*minRound {
		h.credit = 0
	}
}

// mixed reports whether a round has fast calls beside much slower ones, as with a cache. A queue of
// workers would delay the fast ones too, and a queue behind the cache would make the slow ones slower.
func (h *habits) mixed(r *round) bool {
	if r.backlog >= maxBacklog || r.prompt.n < r.delays.n/8 || r.worst-r.prompt.mean() < modeGap {
		return false
	}
	h.longest = cmp.Or(h.longest, r.longest)
	return r.longest < 2*h.longest
}

// slower reports whether the calls of this router cannot have caused the delay of a round: they were
// no more than usual, or too few for such a queue. doubted says that the previous delay had no proof either.
func (h *habits) slower(r *round, doubted bool) bool {
	load := r.loads.mean()
	if h.credit > 0 && (doubted || load < 2*h.load+2) {
		h.credit--
		return true
	}
	return r.backlog < maxBacklog && r.delays.mean() > math.Log(max(load, 1))+2
}
