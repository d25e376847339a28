package schedule

import (
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	saturatedFor  = 10 * time.Second // after a refusal
	saturatedWait = 2 * time.Second  // a burst or a planned move causes shorter waits
)

// State describes a scheduler for operators, and for edges that pace their moves.
type State struct {
	Open      int           // requests, including the late ones
	Late      int           // pushes that are open after their timeout
	Rate      float64       // calls per second if all places are used; 0 before the first response
	Latency   time.Duration // the mean of the latest responses
	Waiting   [turns.Classes]int
	Bytes     int           // of the calls that wait
	Oldest    time.Duration // the longest wait of a client
	Deferred  int           // refused callers that have yet to return
	Refused   uint64        // since the start
	Saturated bool
	Busiest   []turns.Tenant
	Recent    Recent
}

// State returns the current state.
func (s *Scheduler) State(now time.Time) State {
	state := State{
		Open:     s.open,
		Late:     s.late,
		Rate:     s.rate(),
		Latency:  s.mean,
		Bytes:    s.waitingBytes(),
		Deferred: s.refusals.updateDeferred(now),
		Refused:  s.refusals.count,
		Busiest:  s.callers.Busiest(now),
		Recent:   s.history.recent(now),
	}

	for class := range turns.Classes {
		n, since := s.queue.Waiting(class)
		state.Waiting[class] = n
		if n > 0 && class != turns.Background {
			state.Oldest = max(state.Oldest, now.Sub(since))
		}
	}
	for i, t := range state.Busiest {
		state.Busiest[i].Waiting = s.queue.WaitingFor(t.Caller)
	}

	state.Saturated = state.Oldest > saturatedWait || now.Sub(s.refusals.latest) < saturatedFor
	return state
}

func (s *Scheduler) rate() float64 {
	if s.mean == 0 {
		return 0
	}
	return float64(s.limits.Calls) / s.mean.Seconds()
}
