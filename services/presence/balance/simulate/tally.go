package simulate

import "time"

// near is the maximum relative difference to its share for a balanced edge.
const near = 0.05

// tally collects the results of a simulation.
type tally struct {
	minimum              int
	moved, drained, lost int
	refused, never       int // rejected attempts, and clients that never reconnect
	maxPerClient         int // maximum for one client
	peak                 float64
	arrivals             int           // maximum for one edge in a second
	began                int           // clients at the start
	lastEvent            time.Duration // -1 before the first event
	lastClosed           time.Duration
	balancedSince        time.Duration // -1 while the fleet is not balanced
	events               []Event
	series               Series
}

func newTally() tally { return tally{balancedSince: -1, lastEvent: -1} }

// begin records the fleet at the start.
func (t *tally) begin(w *world) {
	t.began = len(w.clients)
	t.record(w)
}

// happen records an event of the scenario.
func (t *tally) happen(now time.Duration, what string) {
	t.lastEvent = now
	if what != "" {
		t.note(now, what)
		t.series.Marks = append(t.series.Marks, Event{At: now.Seconds(), What: what})
	}
}

func (t *tally) note(now time.Duration, what string) {
	t.events = append(t.events, Event{At: now.Seconds(), What: what})
}

// closed records a connection that the server closed.
func (t *tally) closed(now time.Duration, c *client) {
	t.lastClosed = now
	t.maxPerClient = max(t.maxPerClient, c.closes)
}

// record records the state of the fleet after a step.
func (t *tally) record(w *world) {
	for _, e := range w.edges {
		t.arrivals = max(t.arrivals, e.arrivals.sum)
		if t.lastEvent >= 0 { // the state before the first event does not count
			t.peak = max(t.peak, w.load(e))
		}
	}

	if w.balanced() {
		if t.balancedSince < 0 {
			t.balancedSince = w.now
		}
	} else {
		t.balancedSince = -1
	}

	if w.now%time.Second == 0 {
		t.series.add(w)
	}
}
