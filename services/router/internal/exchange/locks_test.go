package exchange

import (
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

func TestHangIsHandledOnceAndBeforeAnyWork(t *testing.T) {
	inGroup := func(l *locks, work func()) { l.inGroup(0, work) }
	change := func(l *locks, work func()) {
		l.begin()
		work()
		l.commit()
	}

	for name, c := range map[string]struct {
		run    func(*locks, func())
		paused time.Duration
		want   []string
	}{
		"a topic":               {inGroup, ownership.HangTime - 1, []string{"work", "work"}},
		"a topic after a hang":  {inGroup, ownership.HangTime, []string{"hang", "commit", "work", "work"}},
		"a change":              {change, ownership.HangTime - 1, []string{"work", "commit", "work", "commit"}},
		"a change after a hang": {change, ownership.HangTime, []string{"hang", "work", "commit", "work", "commit"}},
	} {
		var got []string
		now := time.Unix(1e9, 0)
		onCommit := func() bool {
			got = append(got, "commit")
			return false
		}
		l := newLocks(&Options{Now: func() time.Time { return now }}, func() { got = append(got, "hang") }, onCommit)

		now = now.Add(c.paused)
		for range 2 {
			c.run(l, func() { got = append(got, "work") })
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestCommitRequestsTicksOnlyWhileAPartWaits(t *testing.T) {
	for _, waits := range []bool{false, true} {
		l := newLocks(&Options{Now: time.Now}, func() {}, func() bool { return waits })
		l.begin()
		got := l.commit()
		if woke := len(l.needsTick) == 1; got != waits || woke != waits {
			t.Errorf("commit returned %v and requested ticks: %v, want %v for both", got, woke, waits)
		}
	}
}
