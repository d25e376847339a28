package proc

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// PauseMemory is how long a harmful pause is reported.
	PauseMemory = 10 * time.Minute

	// pauseInterval is the time between two looks at the clock, and so the precision of a measurement.
	pauseInterval = 100 * time.Millisecond
	// shortestPause is far above the delays of a scheduler that is only busy.
	shortestPause = 500 * time.Millisecond
	// effectTime is the time after a pause in which its effects appear.
	effectTime = 10 * time.Second
)

// Pause is a time in which this process did not run.
type Pause struct {
	Length time.Duration
	Ended  time.Time
	Effect string // a sentence for operators; empty if it only delayed messages
}

// Pauses measures them while Run runs. A nil Pauses measures nothing. All methods may be called concurrently.
type Pauses struct {
	Process string // its id
	Log     *slog.Logger
	// Expected is set on a developer's machine, which sleeps. No pause counts as harmful there.
	Expected bool
	// Suspended is usually [Suspended].
	Suspended func() time.Duration

	mu        sync.Mutex // guards the fields below
	tolerated func() time.Duration
	beyond    string        // the effect of a longer pause
	looked    time.Time     // zero before Run
	asleep    time.Duration // the result of Suspended at that time
	count     int64
	total     time.Duration
	recent    Pause // the longest one whose effects may still appear
	harmful   Pause // the latest one with an effect
}

// Tolerate says from which length a pause has an effect even if no part of the process reports one.
func (p *Pauses) Tolerate(limit func() time.Duration, effect string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tolerated = limit
	p.beyond = effect
}

// Run measures until ctx ends.
func (p *Pauses) Run(ctx context.Context) error {
	p.mu.Lock()
	p.looked = time.Now()
	p.asleep = p.Suspended()
	p.mu.Unlock()

	for wait.Sleep(ctx, pauseInterval) {
		p.look()
	}
	return nil
}

// look logs a pause that has just ended.
func (p *Pauses) look() {
	length := p.measure()
	if length > 0 {
		p.Log.Warn("process was paused", "duration", length.String(),
			"hint", "check its CPU limit, swapping and its virtual machine, or raise failure_timeout")
	}
}

// measure records the pause since the last call, and returns its length, or 0 if there was none.
func (p *Pauses) measure() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.looked.IsZero() {
		return 0
	}

	now := time.Now()
	asleep := p.Suspended()
	length := (now.Sub(p.looked) + asleep - p.asleep).Truncate(pauseInterval)
	p.looked = now
	p.asleep = asleep
	if length < shortestPause {
		return 0
	}

	p.count++
	p.total += length
	if length >= p.recent.Length || now.Sub(p.recent.Ended) >= effectTime {
		p.recent = Pause{Length: length, Ended: now}
	}
	if p.tolerated != nil && length >= p.tolerated() {
		p.harmful = Pause{Length: length, Ended: now, Effect: p.beyond}
	}
	return length
}

// Blame attributes an effect to the pause of the last seconds, if there was one.
func (p *Pauses) Blame(effect string) {
	if p == nil {
		return
	}
	p.look() // the caller may have woken before Run

	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.recent.Ended) < effectTime {
		p.harmful = p.recent
		p.harmful.Effect = effect
	}
}

// Harmful returns the latest pause that had an effect, unless it is older than [PauseMemory].
func (p *Pauses) Harmful() (_ Pause, found bool) {
	if p == nil || p.Expected {
		return Pause{}, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.harmful, time.Since(p.harmful.Ended) < PauseMemory
}

// Totals returns the number and the length of all pauses. p must not be nil.
func (p *Pauses) Totals() (int64, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count, p.total
}
