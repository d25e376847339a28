package schedule

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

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

func TestASilentBackendLosesItsLeastUsefulLateCallsFirst(t *testing.T) {
	b := newBench()
	join, older, newer := b.call(turns.Join, false, ""), b.call(turns.Push, false, ""), b.call(turns.Push, false, "")
	plain := b.call(turns.Push, true, "a")
	b.answerAnother()
	b.timeOut(join, older, newer, plain)
	b.call(turns.Push, true, "starves")
	var closed []*Call
	for began := b.now; b.now.Sub(began) < timeout; b.now = b.now.Add(moment) {
		decisions, _ := b.Decide(b.now)
		for _, d := range decisions {
			if closed = append(closed, d.Call); !d.Close || b.now.Sub(began) < 2*time.Second {
				t.Errorf("got %+v after %s", d, b.now.Sub(began))
			}
		}
	}
	if want := []*Call{newer, join, older}; !slices.Equal(closed, want) {
		t.Errorf("closed %v, want %v", closed, want)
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
