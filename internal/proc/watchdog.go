package proc

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file detects loops that have begun a step and do not finish it. Such a process
// serves no clients although its admin port responds, so its health checks must fail.

// LoopLimit is the time after which a step counts as stuck. Steps take milliseconds, but a process
// that is only overloaded must not be restarted.
const LoopLimit = 10 * time.Second

// Loops contains the loops of a process. The zero value is empty, and a nil Loops checks nothing.
// All methods may be called concurrently.
type Loops struct {
	Limit time.Duration // replaces [LoopLimit] unless it is 0

	mu  sync.Mutex // guards all
	all []*Loop
}

// Loop is one goroutine that works in steps. The methods of a nil Loop do nothing.
type Loop struct {
	name    string
	created time.Time
	began   atomic.Int64 // nanoseconds since created, plus 1; 0 between two steps

	_ [64]byte // busy loops do not share a cache line
}

// Add returns a new loop. name completes the sentence "The loop that ...".
func (s *Loops) Add(name string) *Loop {
	if s == nil {
		return nil
	}

	l := &Loop{name: name, created: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, l)
	return l
}

// Remove forgets a loop that has ended.
func (s *Loops) Remove(l *Loop) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other *Loop) bool { return other == l })
}

// Check returns an error if a loop is stuck. It waits for no loop.
func (s *Loops) Check() error {
	if s == nil {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.all {
		now := time.Since(l.created) + 1
		if began := time.Duration(l.began.Load()); began != 0 && now-began >= cmp.Or(s.Limit, LoopLimit) {
			return fmt.Errorf("the loop that %s is stuck for %s", l.name, (now - began).Round(time.Second))
		}
	}
	return nil
}

// Begin records the beginning of a step. It also ends the previous one.
func (l *Loop) Begin() {
	if l != nil {
		l.began.Store(int64(time.Since(l.created)) + 1)
	}
}

// End records that the loop waits for work, or has ended.
func (l *Loop) End() {
	if l != nil {
		l.began.Store(0)
	}
}
