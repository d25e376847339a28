package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	saturatedFor  = 10 * time.Second // after a refusal
	saturatedWait = 2 * time.Second  // a burst or a planned move causes shorter waits
	countTime     = 5 * time.Second  // calls count for one to two times this
	maxCounted    = 1024             // tenants
	maxBusiest    = 5
)

// State describes a scheduler for operators.
type State struct {
	Capacity  float64 // concurrent calls
	InFlight  int
	Rate      float64 // calls per second at the capacity; 0 if unknown
	Latency   time.Duration
	Waiting   [turns.Classes]int
	Bytes     int           // of the calls that wait
	Oldest    time.Duration // the longest wait of a client
	Deferred  int           // refused callers that have yet to return
	Refused   uint64
	Saturated bool
	Busiest   []Tenant
}

// Tenant is a tenant with many calls, or a user without a tenant.
type Tenant struct {
	turns.Caller

	Rate    float64 // calls per second, with the refused ones
	Waiting int
}

// State returns the current state.
func (s *Scheduler) State(now time.Time) State {
	s.flights.advance(now)
	state := State{
		Capacity: s.capacity.steady(), InFlight: s.flights.all(), Rate: s.capacity.rate(), Latency: s.capacity.typical,
		Bytes: s.queue.Bytes(), Deferred: s.retries.deferred(now), Refused: s.activity.refused, Busiest: s.activity.busiest(now),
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
	state.Saturated = state.Oldest > saturatedWait || now.Sub(s.activity.refusedAt) < saturatedFor || now.Sub(s.pressure.at) < saturatedFor
	return state
}

// activity counts calls and refusals.
type activity struct {
	refused   uint64
	refusedAt time.Time // the latest refusal of a client

	current, previous map[turns.Caller]int
	began             time.Time // of current
}

// count counts a call. A full table loses one call of each entry, which keeps the frequent ones
// (Misra and Gries).
func (a *activity) count(now time.Time, who turns.Caller) {
	a.advance(now)
	if who.Tenant != "" {
		who.User = ""
	}
	a.current[who]++
	if len(a.current) <= maxCounted {
		return
	}
	for who := range a.current {
		a.current[who]--
		if a.current[who] == 0 {
			delete(a.current, who)
		}
	}
}

func (a *activity) advance(now time.Time) {
	switch age := now.Sub(a.began); {
	case age >= 2*countTime:
		a.previous, a.current, a.began = nil, map[turns.Caller]int{}, now
	case age >= countTime:
		a.previous, a.current, a.began = a.current, map[turns.Caller]int{}, a.began.Add(countTime)
	}
}

func (a *activity) busiest(now time.Time) []Tenant {
	a.advance(now)
	span := now.Sub(a.began)
	if a.previous != nil {
		span += countTime
	}
	calls := map[turns.Caller]int{}
	for _, counts := range []map[turns.Caller]int{a.previous, a.current} {
		for who, n := range counts {
			calls[who] += n
		}
	}
	delete(calls, turns.Caller{}) // events
	var all []Tenant
	for who, n := range calls {
		all = append(all, Tenant{Caller: who, Rate: float64(n) / max(span, time.Second).Seconds()})
	}
	slices.SortFunc(all, func(a, b Tenant) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.User, b.User))
	})
	return all[:min(len(all), maxBusiest)]
}
