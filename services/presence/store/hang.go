package store

import (
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/stepwise"
)

// HangTime is the maximum pause of a process after which its data is still valid. Edges
// connect to another instance after the same time without a message.
const HangTime = failure.Stream

// Tolerate extends [HangTime] by the option failure_timeout.
func (l *Store) Tolerate(timeout *failure.Timeout) { l.timeout = timeout }

// Awake begins a step, and must be called before any other method that takes the time. Attached edges send a
// heartbeat every second, and [Store.Tick] runs for detached edges. A longer pause
// therefore means that the process was suspended. Another instance may have owned the
// topics in the meantime, so the presences may have ended. In this case, Awake removes
// all presences and returns false.
//
// All streams of edges are outdated after that: each edge must attach again and report
// everything. Subscriptions of backends are kept.
func (l *Store) Awake(now time.Time) bool {
	last := l.called
	l.called = now
	l.budget = stepwise.Step
	if len(l.edges) == 0 || now.Sub(last) < l.timeout.Extend(HangTime) {
		return true
	}

	stats, topics, remote := l.stats, l.topics, l.remote
	timeout := l.timeout
	*l = *New(l.limits, now)
	l.timeout = timeout
	l.stats, l.remote = stats, remote
	l.stats.Presences, l.stats.Moving = 0, 0

	for name, old := range topics {
		if old.sites.open {
			l.remote.Close(name)
		}
		if len(old.sinks) == 0 {
			continue
		}

		t := l.at(name)
		l.begin(t, now)
		for s := range old.sinks {
			s.topic, t.sinks[s] = t, struct{}{}
		}
	}
	return false
}
