package exchange

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// locks guards the state of an exchange. There are two kinds of work:
//
//   - Work on one topic, such as a publish, runs in inGroup. It shares mu, and then takes the lock of the topic's
//     group. The view and the streams cannot change meanwhile, so a fence follows every delivery that began earlier.
//   - A change that can affect all topics runs between begin and commit, which hold mu exclusively. The event only
//     records a fact, and onCommit draws the consequences before the next publish can see it.
//
// After a hang of the process, onHang runs before either kind.
type locks struct {
	// Static after construction.
	now       func() time.Time
	onHang    func()
	onCommit  func() (waits bool)
	needsTick chan struct{}
	groups    [ring.Groups]*group

	mu       sync.RWMutex
	watchdog ownership.Watchdog
}

// group has the lock and the counters of a group of topics. The lock also guards what the parts keep for these topics.
// Code that holds locks.mu exclusively does not need it. Without [Options.Parallel], all topics share one group.
type group struct {
	mu         sync.Mutex
	publishes  [sources]uint64
	rejected   uint64
	registered uint64
	delivered  fanout.Count
}

func newLocks(opts *Options, onHang func(), onCommit func() (waits bool)) *locks {
	l := &locks{now: opts.Now, onHang: onHang, onCommit: onCommit, needsTick: make(chan struct{}, 1)}
	for i := range l.groups {
		l.groups[i] = l.groups[0]
		if i == 0 || opts.Parallel {
			l.groups[i] = &group{}
		}
	}

	l.watchdog.Suspended = opts.Suspended
	l.watchdog.Timeout = opts.FailureTimeout
	l.watchdog.Off = opts.Status != nil && opts.Status.Sole
	l.watchdog.Check(opts.Now())
	return l
}

// inGroup calls do with the lock of a group.
//
// If the process has hung, other routers may have taken over its topics, and do must not act on the old view. The next
// tick would be too late, so an empty change lets begin give up the topics first.
func (l *locks) inGroup(group int, do func()) {
	now := l.now()
	l.mu.RLock()
	if l.watchdog.Overdue(now) {
		l.mu.RUnlock()
		l.begin()
		l.commit()
		l.mu.RLock()
	}
	defer l.mu.RUnlock()

	g := l.groups[group]
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
}

// exclusively calls do while no other call uses the exchange. It is for changes that need no commit.
func (l *locks) exclusively(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// begin begins a change that can affect all topics. The caller ends it with commit.
func (l *locks) begin() {
	l.mu.Lock()
	if l.watchdog.Check(l.now()) {
		l.onHang()
	}
}

// commit ends a change, and reports whether a part waits for a timeout, and therefore needs ticks.
func (l *locks) commit() (waits bool) {
	defer l.mu.Unlock()

	waits = l.onCommit()
	if waits {
		l.wake()
	}
	return waits
}

// wake requests calls of [Exchange.Tick].
func (l *locks) wake() { wait.Wake(l.needsTick) }
