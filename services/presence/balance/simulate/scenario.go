package simulate

import (
	"fmt"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// scenario returns a list of events in their order.
type scenario func(w *world, s strategy) []event

// event changes the fleet when its condition is true.
type event struct {
	what string // empty events are not shown
	when func(w *world) bool
	do   func(w *world)
}

func scenarios() []named[scenario] {
	return []named[scenario]{
		{"none", "no event; use it with --connections", asIs},
		{"add", "empty edges join", add},
		{"rush", "all clients connect within 3 s, and 5 s later empty edges join", rush},
		{"drain", "an edge drains and stops", drainOne},
		{"roll", "rolling restart with a new version: --surge spare edges start, then the same number of edges restarts at a time, and the last ones stop", roll},
		{"roll-in-place", "rolling restart with a new version, --surge edges at a time, without spare edges", rollInPlace},
		{"kill", "an edge crashes, and restarts after 30 s", killOne},
		{"blue-green", "the same number of edges starts in group green, and a rollout moves all clients there", blueGreen},
		{"overload", "the CPU and memory limits of an edge are halved; use it with a --load above 0.4", overload},
		{"outage", "empty edges join; during the moves, all presence instances are unavailable for 10 s", outage},
		{"partition", "empty edges join; during the moves, two presence instances plan for 20 s, and one of them has the reports of every second edge only", partition},
		{"reload", "empty edges join; during the moves, the load balancers are reloaded", reload},
		{"kill-midway", "empty edges join; during the moves, another edge crashes, and restarts after 30 s", killMidway},
	}
}

// firstEvent is the time before the first event.
const firstEvent = 10 * time.Second

// midway is the time between the start of empty edges and the next event. With the
// default settings, connections are moving at this time.
const midway = 25 * time.Second

func at(t time.Duration) func(*world) bool { return func(w *world) bool { return w.now >= t } }

func asIs(*world, strategy) []event {
	return []event{{"", at(0), func(w *world) { w.tally.minimum += surplus(w.serving()) }}}
}

func add(w *world, _ strategy) []event {
	return []event{{fmt.Sprintf("edges joined: %d", w.options.Add), at(firstEvent), join}}
}

// join adds the empty edges. They start without a boot time.
func join(w *world) {
	w.strength += w.options.Add
	for range w.options.Add {
		w.join(fmt.Sprintf("edge-%d", len(w.edges)+1), "blue", "1").start()
	}
	w.tally.minimum += surplus(w.serving())
}

// rush connects all clients to an empty fleet, as after an outage, and adds edges soon
// after.
func rush(w *world, _ strategy) []event {
	const within, pause = 3 * time.Second, 5 * time.Second
	clients := slices.Clone(w.clients)
	for _, c := range clients {
		w.release(c)
	}

	return []event{
		{fmt.Sprintf("clients connecting: %d", len(clients)), at(firstEvent), func(w *world) {
			for _, c := range clients {
				w.later(c, time.Duration(w.random.Int64N(int64(within))))
			}
		}},
		{fmt.Sprintf("edges joined: %d", w.options.Add), at(firstEvent + within + pause), join},
	}
}

func drainOne(w *world, _ strategy) []event {
	first := w.edges[0]
	return []event{
		{first.id + " drains", at(firstEvent), func(w *world) {
			w.tally.minimum += first.count
			w.strength--
			first.drain(w.now, &w.options.Operation)
		}},
		{"the edge is empty", func(*world) bool { return first.state == gone }, nothing},
	}
}

func nothing(*world) {}

func roll(w *world, _ strategy) []event {
	edges := w.edges
	return append([]event{{fmt.Sprintf("spare edges started: %d", w.options.Surge), at(firstEvent), func(w *world) {
		w.tally.minimum += connected(edges)
		for range min(w.options.Surge, len(edges)) {
			w.join(fmt.Sprintf("edge-%d", len(w.edges)+1), "blue", "2")
		}
	}}}, restarts(w, false)...)
}

func rollInPlace(w *world, _ strategy) []event {
	edges := w.edges
	need := event{"", at(firstEvent), func(w *world) { w.tally.minimum += connected(edges) }}
	return append([]event{need}, restarts(w, true)...)
}

// restarts drains the first edges in batches, and starts them again with the new version.
// The last batch restarts only if last is true.
func restarts(w *world, last bool) []event {
	var events []event
	short := len(w.edges) % w.options.Surge // the incomplete batch is the first one, so that the last batch replaces all spare edges
	batches := slices.Collect(slices.Chunk(w.edges[short:], w.options.Surge))
	if short > 0 {
		batches = slices.Insert(batches, 0, w.edges[:short])
	}

	for _, batch := range batches {
		what := batch[0].id + " drains"
		if len(batch) > 1 {
			what = batch[0].id + " to " + batch[len(batch)-1].id + " drain"
		}

		allGone := func(*world) bool { return !slices.ContainsFunc(batch, func(e *edge) bool { return e.state != gone }) }
		events = append(events,
			event{what, rested(w.options.Pause), func(w *world) {
				for _, e := range batch {
					e.drain(w.now, &w.options.Operation)
				}
			}},
			event{"", allGone, func(w *world) {
				for _, e := range batch {
					e.boot("2", w.now)
				}
			}})
	}

	if !last {
		events[len(events)-1].do = nothing
	}
	return events
}

// rested returns a condition that is true after all edges have been ready for the given
// time.
func rested(pause time.Duration) func(w *world) bool {
	since := time.Duration(-1)
	return func(w *world) bool {
		if len(readyEdges(w)) < len(w.serving()) {
			since = -1
			return false
		}

		if since < 0 {
			since = w.now
		}
		return w.now >= since+pause
	}
}

func killOne(w *world, _ strategy) []event { return kill(w.edges[0], firstEvent) }

func kill(e *edge, when time.Duration) []event {
	return []event{
		{e.id + " crashes", at(when), func(w *world) {
			w.tally.minimum += e.count - surplus(w.serving()) // the crash changes the remaining surplus
			w.strength--
			w.kill(e)
		}},
		{e.id + " has restarted", at(when + 30*time.Second), func(w *world) {
			e.boot("1", w.now)
			e.state = ready
			w.strength++
			w.tally.minimum += surplus(w.serving())
		}},
	}
}

func blueGreen(w *world, s strategy) []event {
	blue := w.edges
	return []event{
		{"green starts", at(firstEvent), func(w *world) {
			w.tally.minimum += connected(blue)
			for i := range blue {
				w.join(fmt.Sprintf("green-%d", i+1), "green", "2")
			}
		}},
		{"rollout from blue to green", at(firstEvent + w.options.Boot + time.Second), func(w *world) {
			if planned(s) != nil {
				w.overrides = &fleetv1.Overrides{
					Seq: 1, Instance: "presence-1",
					Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: w.options.Rate},
				}
				return
			}
			for _, e := range blue {
				e.drain(w.now, &w.options.Operation)
			}
		}},
		{"blue is empty", func(*world) bool { return connected(blue) == 0 }, func(w *world) {
			for _, e := range blue {
				e.drain(w.now, &w.options.Operation)
			}
		}},
	}
}

func overload(w *world, _ strategy) []event {
	first := w.edges[0]
	return []event{{first.id + " has half of its CPU and memory", at(firstEvent), func(*world) { first.cost *= 2 }}}
}

func outage(w *world, s strategy) []event {
	return append(add(w, s), ifPlanned(s, 10*time.Second,
		event{what: "presence is unavailable", do: func(*world) { planned(s).fail(0) }},
		event{what: "presence is available again", do: func(*world) { planned(s).elect() }})...)
}

func partition(w *world, s strategy) []event {
	return append(add(w, s), ifPlanned(s, 20*time.Second,
		event{what: "two presence instances plan", do: func(*world) {
			planned(s).instances[0].partitioned = true
			planned(s).elect()
		}},
		event{what: "one presence instance plans", do: func(*world) {
			planned(s).fail(1)
			planned(s).instances[0].partitioned = false
		}})...)
}

// ifPlanned returns two events during the moves, with a pause between them, or none if
// the strategy has no planner.
func ifPlanned(s strategy, pause time.Duration, first, second event) []event {
	if planned(s) == nil {
		return nil
	}
	first.when = at(firstEvent + midway)
	second.when = at(firstEvent + midway + pause)
	return []event{first, second}
}

// planned returns the planners of the strategy, or nil.
func planned(s strategy) *planners {
	p, _ := s.(*planners)
	return p
}

func reload(w *world, s strategy) []event {
	return append(add(w, s), event{"load balancers are reloaded", at(firstEvent + midway), func(w *world) {
		for _, b := range w.balancers {
			b.reload()
		}
	}})
}

func killMidway(w *world, s strategy) []event {
	return append(add(w, s), kill(w.edges[0], firstEvent+midway)...)
}
