package uplink

import (
	"sync"
	"time"
)

// gatherTime is the time in which all routers report a refetch. Their clocks differ by a tick, and each report waits
// for a heartbeat.
const gatherTime = 2 * time.Second

// refetchTimer combines the reports of all routers about one refetch into one notice for the topics without a history.
// Those with a history learn of the refetch from their owners, which end the epochs.
type refetchTimer struct {
	mu   sync.Mutex
	told time.Time // the clients have been told of the refetches up to this time
	due  time.Time // when they are told next; zero if there is no news
}

// reported records that a router has made clients refetch at some time.
func (r *refetchTimer) reported(at, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at.After(r.told) && r.due.IsZero() {
		r.due = now.Add(gatherTime)
	}
}

// take reports whether the clients must be told now.
func (r *refetchTimer) take(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.due.IsZero() || now.Before(r.due) {
		return false
	}

	r.told = now
	r.due = time.Time{}
	return true
}
