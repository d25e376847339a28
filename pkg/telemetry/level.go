package telemetry

import (
	"log/slog"
	"sync"
	"time"
)

// Level is the minimum level of log lines. It can be changed temporarily. All methods may
// be called concurrently.
type Level struct {
	now slog.LevelVar // read by every log line

	// mu guards the fields below.
	mu         sync.Mutex
	configured slog.Level
	until      time.Time   // end of a temporary change; zero if there is none
	timer      *time.Timer // ends the temporary change; nil before the first one
	turn       int         // number of changes, so that a late timer does not end a later change
}

// NewLevel returns a level with the configured value.
func NewLevel(configured slog.Level) *Level {
	l := &Level{configured: configured}
	l.now.Set(configured)
	return l
}

// Level implements [slog.Leveler].
func (l *Level) Level() slog.Level { return l.now.Level() }

// Status returns the current level, the configured level, and the end of a temporary
// change, which is zero if there is none.
func (l *Level) Status() (now, configured slog.Level, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now.Level(), l.configured, l.until
}

// Set changes the level for d. It replaces an earlier change.
func (l *Level) Set(level slog.Level, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop()
	l.now.Set(level)
	l.until = time.Now().Add(d)
	turn := l.turn
	l.timer = time.AfterFunc(d, func() { l.end(turn) })
}

// Configure changes the configured level. A temporary change stays in effect until it ends.
func (l *Level) Configure(level slog.Level) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configured = level
	if l.until.IsZero() {
		l.now.Set(level)
	}
}

// Reset restores the configured level.
func (l *Level) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop()
}

func (l *Level) end(turn int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if turn == l.turn {
		l.stop()
	}
}

// stop ends a change, if there is one. The caller holds mu.
func (l *Level) stop() {
	l.turn++
	if l.timer != nil {
		l.timer.Stop()
	}
	l.now.Set(l.configured)
	l.until = time.Time{}
}
