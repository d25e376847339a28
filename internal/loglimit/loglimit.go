// Package loglimit decides whether a repeated line may be logged, so that no peer can fill the log.
package loglimit

import (
	"maps"
	"sync"
	"time"
)

// Allowance limits one kind of lines. Its zero value allows the next line. Its owner guards it.
type Allowance struct {
	restored time.Time // when a whole burst is allowed again
}

// Take reports whether a line may be logged: burst lines at once, and then one in each interval.
func (a *Allowance) Take(now time.Time, interval time.Duration, burst int) bool {
	ahead := max(a.restored.Sub(now), 0)
	if ahead > time.Duration(burst-1)*interval {
		return false
	}
	a.restored = now.Add(ahead + interval)
	return true
}

// Limiter has an [Allowance] for each key. Its zero value is ready, and may be used concurrently.
type Limiter struct {
	mu   sync.Mutex // guards keys
	keys map[string]*Allowance
}

// Rule allows one line for each key in an interval.
type Rule struct {
	Interval time.Duration
	Keys     int  // remembered at most
	Overflow bool // the lines of further keys are logged instead of dropped
}

// Allow reports whether a line with this key may be logged now.
func (l *Limiter) Allow(key string, rule Rule) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if l.keys[key] == nil {
		maps.DeleteFunc(l.keys, func(_ string, a *Allowance) bool { return !now.Before(a.restored) })
		if len(l.keys) >= rule.Keys {
			return rule.Overflow
		}
		if l.keys == nil {
			l.keys = map[string]*Allowance{}
		}
		l.keys[key] = &Allowance{}
	}

	return l.keys[key].Take(now, rule.Interval, 1)
}
