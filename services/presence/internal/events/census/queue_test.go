package census

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// backend runs the requests of a census in steps of 10 ms.
type backend struct {
	*world

	edge     *fakeEdge
	respond  func([]Event) (Result, time.Duration)
	flying   []flight
	arrived  map[string]string // + and - for the acknowledged events of each user
	requests int
	working  []time.Time // when the backend finishes the requests that have timed out
}

type flight struct {
	Request
	result Result
	ends   time.Time
}

func newBackend(t *testing.T, respond func([]Event) (Result, time.Duration)) *backend {
	w := newWorld(t, DefaultLimits())
	return &backend{world: w, edge: w.edge("e1"), respond: respond, arrived: map[string]string{}}
}

func (b *backend) connect(prefix string, n int) {
	for i := range n {
		b.report(b.edge, true, fmt.Sprint(prefix, i))
	}
}

func (b *backend) run(d time.Duration) {
	for end := b.now.Add(d); b.now.Before(end); b.now = b.now.Add(10 * time.Millisecond) {
		b.flying = slices.DeleteFunc(b.flying, func(f flight) bool {
			if b.now.Before(f.ends) {
				return false
			}
			for i := 0; f.result.Acknowledged && i < len(f.Events); i++ {
				b.arrived[f.Events[i].Key.Name] += map[bool]string{true: "+", false: "-"}[f.Events[i].Present]
			}
			b.Sent(f.Request, f.result, b.now)
			return true
		})
		b.Listed(b.listed, b.now)
		b.Tick(b.now)
		for _, r := range b.Next(b.now) {
			b.begin(r)
		}
	}
}

func (b *backend) begin(r Request) {
	for _, f := range b.flying {
		for _, e := range r.Events {
			if slices.ContainsFunc(f.Events, func(other Event) bool { return other.Key == e.Key }) {
				b.t.Fatalf("%s is in two requests", e.Key.Name)
			}
		}
	}
	result, takes := b.respond(r.Events)
	timeout := 10 * time.Second
	if r.Patient() {
		timeout += time.Minute
	}
	if takes > timeout {
		b.working = append(b.working, b.now.Add(takes))
		result, takes = Result{TimedOut: true}, timeout
	}
	b.flying = append(b.flying, flight{r, result, b.now.Add(takes)})
	b.requests++
}

func (b *backend) expectAfter(d time.Duration, users int) {
	b.t.Helper()
	if b.run(d); len(b.arrived) != users {
		b.t.Fatalf("%d of %d users arrived in %s", len(b.arrived), users, d)
	}
}

func acknowledge([]Event) (Result, time.Duration) { return Result{Acknowledged: true}, 0 }

func TestFailingEventsDelayNoOthers(t *testing.T) {
	for name, c := range map[string]struct {
		result   Result
		takes    time.Duration
		bad      int
		together time.Duration // for the events that were in a request with bad ones
	}{
		"status 500":      {Result{}, 0, 12, 2 * time.Second},
		"many with 500":   {Result{}, 0, 200, 30 * time.Second},
		"worker crashes":  {Result{Unavailable: true}, 0, 12, 15 * time.Second},
		"handler timeout": {Result{}, 10 * time.Second, 2, 25 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBackend(t, func(events []Event) (Result, time.Duration) {
				if slices.ContainsFunc(events, func(e Event) bool { return strings.HasPrefix(e.Key.Name, "bad") }) {
					return c.result, c.takes
				}
				return acknowledge(events)
			})
			b.connect("bad", c.bad)
			b.run(100 * time.Millisecond)
			b.connect("next", 50)
			b.expectAfter(slowTime+100*time.Millisecond, 50)
			b.run(2 * time.Minute)
			b.connect("later", 50)
			b.expectAfter(100*time.Millisecond, 100)
			b.connect("bad too", c.bad)
			b.connect("together", 50)
			b.expectAfter(c.together, 150)
			b.respond = acknowledge
			b.expectAfter(maxKeyPause+c.takes+time.Second, 150+2*c.bad)
		})
	}
}

// slowFor returns a backend that needs some time for requests with a bad event.
func slowFor(takes time.Duration) func([]Event) (Result, time.Duration) {
	return func(events []Event) (Result, time.Duration) {
		if slices.ContainsFunc(events, func(e Event) bool { return strings.HasPrefix(e.Key.Name, "bad") }) {
			return Result{Acknowledged: true}, takes
		}
		return acknowledge(events)
	}
}

// busiest runs the backend, and returns the most requests on which it has worked at once.
func (b *backend) busiest(d time.Duration) (peak int) {
	for range d / time.Second {
		b.run(time.Second)
		b.working = slices.DeleteFunc(b.working, b.now.After)
		n := len(b.working)
		for _, f := range b.flying {
			if !f.result.TimedOut {
				n++
			}
		}
		peak = max(peak, n)
	}
	return peak
}

func TestSlowEventArrivesAndOccupiesTwoWorkers(t *testing.T) {
	b := newBackend(t, slowFor(time.Minute))
	b.connect("bad", 1)
	b.run(15 * time.Second)
	b.connect("good", 50)
	b.expectAfter(100*time.Millisecond, 50)
	if peak := b.busiest(time.Minute); peak != 2 || b.arrived["bad0"] != "+" {
		t.Errorf("got %d workers and the events %q, want 2 and +", peak, b.arrived["bad0"])
	}
}

func TestEventsThatNeverFinishInTimeDoNotPileUp(t *testing.T) {
	b := newBackend(t, slowFor(2*time.Minute))
	b.connect("bad", 10)
	b.run(3 * time.Minute)
	for i := range 10 {
		b.connect(fmt.Sprint(i, "/"), 1)
		b.expectAfter(100*time.Millisecond, i+1)
		if peak := b.busiest(time.Minute); peak > 2 {
			t.Fatalf("got %d workers in minute %d, want at most 2", peak, i)
		}
	}
}

func TestLostResponseDoesNotWaitBehindASlowEvent(t *testing.T) {
	b := newBackend(t, slowFor(time.Hour))
	b.connect("bad", 1)
	b.run(15 * time.Second)
	b.connect("good", 1)
	b.expectAfter(time.Second, 1)
	b.respond = func([]Event) (Result, time.Duration) { return Result{}, time.Hour }
	b.connect("lost", 1)
	b.run(time.Second)
	b.respond = slowFor(time.Hour)
	b.expectAfter(10*time.Second, 2)
}

// The backend never responds to the requests from the time of its hang.
func TestEventsOfAHangDoNotWaitForAPatientRequest(t *testing.T) {
	for seconds := 30; seconds < 200; seconds += 17 {
		b := newBackend(t, func([]Event) (Result, time.Duration) { return Result{}, time.Hour })
		for i := range seconds {
			b.connect(fmt.Sprint(i, "/"), 1)
			b.run(time.Second)
		}
		b.respond = acknowledge
		b.run(10*time.Second + maxKeyPause)
		if len(b.arrived) < seconds-1 {
			t.Errorf("after a hang of %d s, got %d events, want all but the patient one", seconds, len(b.arrived))
		}
		b.expectAfter(time.Minute, seconds)
	}
}

func TestRetryAfterForOneEventDelaysNoOthers(t *testing.T) {
	b := newBackend(t, func(events []Event) (Result, time.Duration) {
		if events[0].Key.Name == "bad0" {
			return Result{Unavailable: true, RetryAfter: 30 * time.Second}, 0
		}
		return acknowledge(events)
	})
	b.connect("bad", 1)
	b.run(time.Second)
	b.connect("first", 1)
	b.expectAfter(time.Minute+time.Second, 1)
	for i := range 60 {
		b.connect(fmt.Sprint(i, "/"), 1)
		b.expectAfter(time.Second, i+2)
	}
}

func TestOutageCausesFewRequestsAndKeepsTheOrder(t *testing.T) {
	for result, perSecond := range map[Result]int{{}: 15, {Unavailable: true}: 3} {
		b := newBackend(t, func([]Event) (Result, time.Duration) { return result, 0 })
		for i := range 60 {
			b.connect(fmt.Sprint(i, "/"), 20)
			b.report(b.edge, false, fmt.Sprint(i, "/0"))
			b.run(time.Second)
		}
		if b.requests > 60*perSecond+quickFailures {
			t.Errorf("%+v: %d requests in a minute", result, b.requests)
		}
		b.respond = acknowledge
		b.expectAfter(maxKeyPause+100*time.Millisecond, 1200)
		for name, got := range b.arrived {
			if want := map[bool]string{true: "+-", false: "+"}[strings.HasSuffix(name, "/0")]; got != want {
				t.Errorf("%s: got %s", name, got)
			}
		}
	}
}

func TestRetryAfterPausesAllRequests(t *testing.T) {
	for asked, pause := range map[time.Duration]time.Duration{30 * time.Second: 30 * time.Second, 24 * time.Hour: maxRetryAfter} {
		b := newBackend(t, func([]Event) (Result, time.Duration) { return Result{Unavailable: true, RetryAfter: asked}, 0 })
		b.connect("a", 10)
		b.run(time.Second)
		b.respond = acknowledge
		b.connect("b", 10)
		b.expectAfter(pause-time.Second, 0)
		b.expectAfter(time.Second, 20)
	}
}

// The backend has one worker, which also finishes the requests that have timed out.
func TestSlowBackendReceivesAllEvents(t *testing.T) {
	const each, users = 100 * time.Millisecond, 1000
	var b *backend
	var free time.Time
	b = newBackend(t, func(events []Event) (Result, time.Duration) {
		takes := max(free.Sub(b.now), 0) + time.Duration(len(events))*each
		free = b.now.Add(takes)
		return Result{Acknowledged: takes < 10*time.Second}, min(takes, 10*time.Second)
	})
	b.connect("u", users)
	b.expectAfter(4*users*each, users)
}

func TestFailingKeyCannotFillTheQueue(t *testing.T) {
	w := newWorld(t, Limits{Keys: 10, Queued: 2 * maxPending, Ended: 10})
	e := w.edge("e1")
	w.rejects = func(e Event) bool { return e.Key.Name == "bad" }
	for i := range 3 * maxPending {
		w.report(e, i%2 == 0, "bad")
		w.expect(1, "")
	}
	w.report(e, true, "good")
	w.expect(1, "+good")
}
