// Package simulate simulates a fleet with its load balancers and clients in virtual time.
// It shows how many reconnects a rebalancing strategy causes. The strategies are the real
// planner of package balance, and simpler ones for comparison.
//
// The same options and seed give the same result. Time advances in steps of 100 ms. A
// disconnected phoenix.js client reconnects within one step, because it waits for only 11
// ms. Edges report, follow hints and drain like real edges. Load balancers know the
// weights of the last agent checks.
package simulate

import (
	"context"
	"time"
)

// Progress receives the virtual time and the last event.
type Progress func(now time.Duration, last string)

// Run simulates until nothing changes any more, or until ctx ends, and then returns the
// error of ctx. It also returns an error if the options are invalid. progress may be nil;
// it is called every virtual second.
func Run(ctx context.Context, o Options, progress Progress) (*Result, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	w, err := newWorld(o)
	if err != nil {
		return nil, err
	}

	s := choose(strategies(), o.Strategy)(o)
	if err := play(ctx, w, s, progress); err != nil {
		return nil, err
	}
	return w.result(s), nil
}

// play runs the scenario until nothing changes any more.
func play(ctx context.Context, w *world, s strategy, progress Progress) error {
	o := &w.options
	events := choose(scenarios(), o.Scenario)(w, s)
	for w.now < o.Limit {
		if len(events) > 0 && events[0].when(w) {
			events[0].do(w)
			w.tally.happen(w.now, events[0].what)
			events = events[1:]
		}

		w.advance()
		if w.now%time.Second != 0 {
			continue
		}

		s.step(w)
		if err := ctx.Err(); err != nil {
			return err
		}
		if progress != nil {
			progress(w.now, w.tally.last())
		}

		settled := len(events) == 0 && w.now >= max(w.tally.lastEvent, w.tally.lastClosed)+o.idleTimeout()
		if settled {
			break
		}
	}
	return nil
}

// idleTimeout is the time without closed connections after which the simulation ends. It is
// longer than all waits of the planner.
func (o *Options) idleTimeout() time.Duration {
	idleTimeout := max(time.Minute+o.DrainCooldown+o.WeightWait+o.ReconnectWait, o.MaxLifetime)
	if o.Coming > 0 || o.Leaving > 0 || o.Hidden > 0 {
		return max(idleTimeout, 5*time.Minute)
	}
	return idleTimeout
}

// Choice is a value of an option with its description.
type Choice struct{ Name, About string }

// Scenarios returns the values of [Options.Scenario].
func Scenarios() []Choice { return choices(scenarios()) }

// Strategies returns the values of [Options.Strategy].
func Strategies() []Choice { return choices(strategies()) }

// Policies returns the values of [Options.Policy].
func Policies() []Choice { return choices(policies()) }

func choices[T any](all []named[T]) []Choice {
	var found []Choice
	for _, n := range all {
		found = append(found, Choice{n.name, n.about})
	}
	return found
}
