package schedule

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

func TestABurstTakesAllPlacesAtOnce(t *testing.T) {
	s, sent := New(Limits{Calls: 100, Bytes: 1 << 20}, 1), 0
	for i := range 150 {
		if s.Submit(time.Now(), &Call{Caller: user(i)}) {
			sent++
		}
	}
	if sent != 100 {
		t.Errorf("%d calls were sent, want 100", sent)
	}
}

func TestWhichPushesStayOpen(t *testing.T) {
	for name, c := range map[string]struct {
		calls, users int
		retried      bool
		want         int
	}{
		"plain pushes of many users": {calls: 8, users: 8, want: 8},
		"plain pushes of one user":   {calls: 8, users: 1, want: 4},
		"messages from send":         {calls: 8, users: 8, retried: true, want: 4},
		"an odd number of places":    {calls: 3, users: 1, want: 1},
		"the only place":             {calls: 1, users: 1, retried: true, want: 1},
	} {
		s, now := New(Limits{Calls: c.calls, Bytes: 1 << 20}, 1), time.Now()
		for round := range 2 { // the end of a late call makes room for the next one
			var late []*Call
			for i := range c.calls {
				push := &Call{Caller: user(i % c.users), Retried: c.retried}
				push.Caller.Tenant = strconv.Itoa(i % 2)
				s.Submit(now, push)
				if s.Outlast(push) {
					late = append(late, push)
				} else {
					s.Done(now, push, Failed)
				}
			}

			if got := s.State(now); got.Late != c.want || got.Open != c.want {
				t.Errorf("%s, round %d: %d of %d open calls are late, want %d", name, round, got.Late, got.Open, c.want)
			}
			for _, push := range late {
				s.Done(now, push, Answered)
			}
		}
	}
}

func TestRetriesWaitForHalfOfThePlaces(t *testing.T) {
	s, now := New(Limits{Calls: 4, Bytes: 1 << 20}, 1), time.Now()
	latest := now.Add(4 * time.Second)
	expect := func(when string, want ...*Call) {
		t.Helper()
		decisions, _ := s.Decide(now)
		if !slices.EqualFunc(decisions, want, func(d Decision, c *Call) bool { return d == Decision{Call: c} }) {
			t.Fatalf("%s: got %v, want that %v are sent", when, decisions, want)
		}
	}

	late := &Call{Caller: user(0), Retried: true}
	s.Submit(now, late)
	s.Outlast(late)
	var retries []*Call
	for i := range 5 {
		retries = append(retries, &Call{Caller: user(1 + i), Retried: true, Repeats: true, Latest: latest})
		s.Submit(now, retries[i])
	}
	expect("beside a late call", retries[0])

	if sent := s.Submit(now, &Call{Caller: user(9), Retried: true}); !sent {
		t.Error("a new message waits behind the retries")
	}
	if oldest := s.State(now.Add(3 * time.Second)).Oldest; oldest != 0 {
		t.Errorf("got a wait of %s, which would stop planned moves although a place is free", oldest)
	}

	s.Withdraw(retries[1])
	s.Done(now, late, Answered)
	expect("after the late call", retries[2])
	s.Done(now, retries[0], Failed)
	expect("after a retry", retries[3])

	if _, wake := s.Decide(now); !wake.Equal(latest) {
		t.Errorf("the scheduler wakes at %s, want %s", wake, latest)
	}
	if refused, _ := s.Decide(latest); len(refused) != 1 || refused[0].RetryAfter == 0 {
		t.Errorf("got %v, want a refusal of the last retry", refused)
	}
	if state := s.State(latest); state.Saturated || state.Refused != 1 {
		t.Errorf("got %+v, want a refusal without saturation, because a place is free", state)
	}
}

func TestTheHistoryShowsAWrongLimit(t *testing.T) {
	const workers = 8
	for name, c := range map[string]struct {
		calls, burst  int
		waits, queues bool
	}{
		"it is right":             {calls: workers, burst: 100},
		"it is too low":           {calls: 1, burst: 100, waits: true},
		"it is four times higher": {calls: 4 * workers, burst: 100, queues: true},
		"it is far too high":      {calls: 1000, burst: 100, queues: true},
	} {
		w := newWorld(1, 1, workers, logNormal(60*ms, 0.2))
		r := w.routers[0]
		r.SetLimits(Limits{Calls: c.calls, Bytes: 32 << 20})
		for i := range c.burst {
			w.after(time.Duration(i)*ms/10, func() { r.call(turns.Join, "join", user(i), func(bool, time.Duration) {}) })
		}

		w.run(time.Minute, nil)
		got := r.State(w.now).Recent
		if waits, queues := got.Waited > 0 && got.Refused > 0, got.Loaded.Load > 0; waits != c.waits || queues != c.queues {
			t.Errorf("%s: got %+v, want waits: %t, and rising durations: %t", name, got, c.waits, c.queues)
		}

		w.run(2*periodTime, nil)
		if got := r.State(w.now.Add(time.Second)).Recent; got != (Recent{}) {
			t.Errorf("%s: got %+v after ten minutes, want nothing", name, got)
		}
	}
}
