// Package solo orders the stop of a process that contains all services. Each service of a fleet hands
// its work to another process, and may take its time. Here, nobody takes over, and every wait after the
// first disconnect is an outage.
//
// The services find the [Stop] in the context of Run. The edge stops first, so it runs the steps.
package solo

import (
	"context"
	"sync"
	"time"
)

// Stop is the stop of one process.
type Stop struct {
	Patience  time.Duration // for a round trip to a peer that may never respond
	CloseWait time.Duration // for clients to confirm the close

	Closing Step // before the first client is disconnected
	Closed  Step // after the work of the last client, while all services still run
}

// Step is a moment of the stop. All methods may be called concurrently.
type Step struct {
	mu    sync.Mutex // guards tasks
	tasks []func()
}

// Add adds a task, which must limit its own time.
func (s *Step) Add(task func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = append(s.tasks, task)
}

// Run returns when all tasks are done.
func (s *Step) Run() {
	s.mu.Lock()
	tasks := s.tasks
	s.mu.Unlock()
	for _, task := range tasks {
		task()
	}
}

type key struct{}

// With returns the context for the services of one process.
func With(ctx context.Context, s *Stop) context.Context { return context.WithValue(ctx, key{}, s) }

// From returns the stop of [With], or nil in a fleet.
func From(ctx context.Context) *Stop {
	s, _ := ctx.Value(key{}).(*Stop)
	return s
}

// Patience returns how long a stopping server waits for its callers. inFleet applies without a [Stop].
func Patience(ctx context.Context, inFleet time.Duration) time.Duration {
	if s := From(ctx); s != nil {
		return s.Patience
	}
	return inFleet
}
