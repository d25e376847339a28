package schedule

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const second = time.Second

// bench makes the calls of a test by hand.
type bench struct {
	*Scheduler

	now time.Time
}

func newBench() *bench { return &bench{New(defaults, 1), time.Unix(1_800_000_000, 0)} }

func (b *bench) call(class turns.Class, live bool, channel string) *Call {
	c := &Call{Class: class, Live: live, Channel: Channel{Connection: channel}, Timeout: timeout, Latest: b.now}
	b.Submit(b.now, c)
	return c
}

// answerAnother shows that the backend has a free worker.
func (b *bench) answerAnother() {
	b.now = b.now.Add(10 * ms)
	c := b.call(turns.Push, true, "other")
	b.now = b.now.Add(10 * ms)
	b.Done(b.now, c, Answered)
}

// timeOut returns how many of the calls stay open.
func (b *bench) timeOut(calls ...*Call) (open int) {
	b.now = b.now.Add(timeout)
	for _, c := range calls {
		if b.Outlast(b.now, c, math.MaxInt) {
			open++
		}
		b.Done(b.now, c, TimedOut)
	}
	return open
}

func TestWhichCallsStayOpen(t *testing.T) {
	for name, c := range map[string]struct {
		live, others bool
		channels     string
		want         int
	}{
		"messages of send while nobody else calls":  {false, false, "abcdef", firstRoom},
		"the same while others are answered":        {false, true, "abcdef", 6},
		"plain pushes while nobody else calls":      {true, false, "abcdef", 6},
		"several plain pushes of the same channels": {true, true, "aaabbb", 2},
	} {
		b := newBench()
		var calls []*Call
		for _, channel := range c.channels {
			calls = append(calls, b.call(turns.Push, c.live, string(channel)))
		}
		if c.others {
			b.answerAnother()
		}
		if got := b.timeOut(calls...); got != c.want {
			t.Errorf("%s: %d stay open, want %d", name, got, c.want)
		}
	}
}

// closed lets time pass, and returns the calls that the scheduler closes.
func (b *bench) closed(d time.Duration) (calls []*Call) {
	for end := b.now.Add(d); b.now.Before(end); b.now = b.now.Add(moment) {
		decisions, _ := b.Decide(b.now)
		for _, d := range decisions {
			if d.Close {
				calls = append(calls, d.Call)
			}
		}
	}
	return calls
}

func TestASilentBackendLosesItsLeastUsefulLateCallsFirst(t *testing.T) {
	for name, served := range map[string]time.Duration{"it stalls at once": 0, "its pool fills": second} {
		b := newBench()
		join, older, newer := b.call(turns.Join, false, ""), b.call(turns.Push, false, ""), b.call(turns.Push, false, "")
		plain := b.call(turns.Push, true, "a")
		b.now = b.now.Add(served)
		b.answerAnother()
		b.timeOut(join, older, newer, plain)
		b.call(turns.Push, true, "starves")
		if early := b.closed(2 * second); len(early) > 0 {
			t.Errorf("%s: closed %v before a call has starved", name, early)
		}
		want := map[bool][]*Call{false: {join, newer}, true: {newer, join, plain}}[served > 0]
		if closed := b.closed(3 * second); !slices.Equal(closed, want) || slices.Contains(closed, older) {
			t.Errorf("%s: closed %v, want %v", name, closed, want)
		}
	}
}

func TestPlainPushesOfAQuickKindOutlastOnlyAShortStall(t *testing.T) {
	b := newBench()
	b.answerAnother()
	var calls []*Call
	for _, channel := range "abcdefgh" {
		calls = append(calls, b.call(turns.Push, true, string(channel)))
	}
	b.timeOut(calls...)
	if early := b.closed(2 * timeout); len(early) > 0 {
		t.Errorf("closed %d calls within three timeouts", len(early))
	}
	if left := len(calls) - len(b.closed(timeout)); left > firstRoom || left == 0 {
		t.Errorf("%d calls are left", left)
	}
}

func TestResponsesOfOtherKindsHideNoFullPool(t *testing.T) {
	b := newBench()
	blocked := []*Call{b.call(turns.Push, false, ""), b.call(turns.Push, false, "")}
	b.answerAnother()
	b.timeOut(blocked...)
	b.call(turns.Push, true, "starves")
	var closed []*Call
	for range 8 {
		typing := &Call{Class: turns.Push, Kind: Kind{Event: "typing"}, Timeout: timeout, Latest: b.now}
		b.Submit(b.now, typing)
		b.Done(b.now, typing, Answered)
		closed = append(closed, b.closed(second/2)...)
	}
	if !slices.Equal(closed, blocked[1:]) {
		t.Errorf("closed %v, want %v", closed, blocked[1:])
	}
}

func TestOnlyALateResponseEndsAStall(t *testing.T) {
	for answered, want := range map[bool]state{true: open, false: stalled} {
		b := newBench()
		calls := []*Call{b.call(turns.Push, false, ""), b.call(turns.Push, false, "")}
		b.timeOut(calls...)
		for _, c := range calls {
			b.Ended(b.now, c, answered)
		}
		if b.limit.state != want {
			t.Errorf("answered %t: got the state %d, want %d", answered, b.limit.state, want)
		}
	}
}

func TestASlowCallSaysNothingAboutALaterStall(t *testing.T) {
	b := newBench()
	slow := b.call(turns.Push, false, "")
	b.answerAnother()
	b.timeOut(slow)
	hanging := []*Call{b.call(turns.Join, false, ""), b.call(turns.Join, false, "")}
	b.now = b.now.Add(timeout)
	for _, c := range hanging {
		b.Done(b.now, c, TimedOut)
	}
	if b.Ended(b.now, slow, true); b.limit.state != stalled {
		t.Errorf("got the state %d, want stalled", b.limit.state)
	}
}
