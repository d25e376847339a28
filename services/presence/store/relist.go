package store

import "time"

// relist switches a topic between the complete list and a count. The list returns when it is 10 % below the limit, or
// has stayed within it for [RelistDelay], so that a topic around its limit does not send it again and again. relist
// reports whether it has sent the result to all edges.
func (l *Store) relist(t *topic, now time.Time) bool {
	counts := l.needsCount(t, now)
	if counts == t.counts {
		return false
	}

	t.counts = counts
	delete(l.counting, t)
	delete(l.fitting, t)

	switch {
	case !t.synced:
	case counts:
		l.sendCounts(t, now)
	default:
		l.sendStates(t)
	}
	return t.synced
}

// needsCount reports whether edges must receive only the count of a topic. It notes since when a counted topic fits.
func (l *Store) needsCount(t *topic, now time.Time) bool {
	n := len(t.refs)
	if t.maxListed > 0 && n > t.maxListed {
		delete(l.fitting, t)
		return true
	}

	farBelow := 10*n <= 9*t.maxListed
	if !t.counts || farBelow {
		return false
	}

	since, known := l.fitting[t]
	if !known {
		since = now
		l.fitting[t] = now
	}
	return now.Sub(since) < RelistDelay
}
