package turns

import (
	"cmp"
	"slices"
	"time"
)

const (
	countTime  = 5 * time.Second // calls count for one to two times this
	maxCounted = 1024            // tenants
	maxBusiest = 5
)

// Tenant is a tenant with many calls, or a user without a tenant.
type Tenant struct {
	Caller

	Rate    float64 // calls per second, with the refused ones
	Waiting int
}

// Census finds the tenants with the most calls. The zero value is ready to use.
type Census struct {
	current, previous map[Caller]int
	began             time.Time // of current
}

// Count counts a call. A full table loses one call of each entry, which keeps the frequent ones
// (Misra and Gries).
func (c *Census) Count(now time.Time, who Caller) {
	c.advance(now)
	if who.Tenant != "" {
		who.User = ""
	}

	c.current[who]++
	if len(c.current) <= maxCounted {
		return
	}

	for who := range c.current {
		c.current[who]--
		if c.current[who] == 0 {
			delete(c.current, who)
		}
	}
}

func (c *Census) advance(now time.Time) {
	switch age := now.Sub(c.began); {
	case age >= 2*countTime:
		c.previous, c.current, c.began = nil, map[Caller]int{}, now
	case age >= countTime:
		c.previous, c.current, c.began = c.current, map[Caller]int{}, c.began.Add(countTime)
	}
}

// Busiest returns the tenants with the highest rates, without their waiting calls.
func (c *Census) Busiest(now time.Time) []Tenant {
	c.advance(now)
	span := now.Sub(c.began)
	if c.previous != nil {
		span += countTime
	}

	calls := map[Caller]int{}
	for _, counts := range []map[Caller]int{c.previous, c.current} {
		for who, n := range counts {
			calls[who] += n
		}
	}
	delete(calls, Caller{}) // events

	var all []Tenant
	for who, n := range calls {
		all = append(all, Tenant{Caller: who, Rate: float64(n) / max(span, time.Second).Seconds()})
	}
	slices.SortFunc(all, func(a, b Tenant) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.User, b.User))
	})
	return all[:min(len(all), maxBusiest)]
}
