package outbox

import (
	"fmt"
	"time"
)

const (
	// A row is stuck if it keeps failing, and is as old as in the alert SkeinOutboxStalls.
	stuckAge   = time.Minute
	stuckTries = 5
	// stuckLifetime is how long a failure is reported. It is longer than any pause between two attempts, so the report
	// lasts while the row keeps failing.
	stuckLifetime = 10 * time.Second
)

// stuckRow is the latest failure of a row that blocks its topic.
type stuckRow struct {
	problem error
	at      time.Time
}

// noteFailure counts a failed attempt, and keeps its error for [Reader.Stuck] if the row is stuck. Age alone does not
// show that, because all rows of a backlog are old.
func (r *Reader) noteFailure(failed *row) {
	r.failures.Add(1)

	if failed.tries >= stuckTries && failed.waited >= stuckAge.Seconds() {
		problem := fmt.Errorf("row %d of the topic %.200q: %s", failed.id, failed.topic, failed.problem)
		r.stuck.Store(&stuckRow{problem, time.Now()})
	}
}

// Stuck returns the error of a row that keeps failing, or nil. The reader stays ready, as other topics continue.
func (r *Reader) Stuck() error {
	if s := r.stuck.Load(); s != nil && time.Since(s.at) < stuckLifetime {
		return s.problem
	}
	return nil
}
