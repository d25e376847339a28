package store

import (
	"math"
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
)

// begin starts a topic with its first edge or backend. It is synced immediately if all
// edges have reported everything. A topic whose clients are all moving only continues,
// unless a takeover may bring users from another instance.
func (l *Store) begin(t *topic, now time.Time) {
	l.openSites(t)
	all := l.agreed && !now.Before(l.fresh)
	if t.synced && (all || !l.takeover && t.hasMoving()) {
		return
	}

	l.startSync(t, now)
	if all {
		l.markSynced(t, now)
	}
}

// startSync marks a topic as not synced until all edges have reported their presences.
func (l *Store) startSync(t *topic, now time.Time) {
	if !t.synced && !t.deadline.IsZero() {
		return // already waiting
	}

	t.synced, t.since = false, now
	l.setDeadline(t, now.Add(SyncTimeout))
	delete(l.counting, t)
}

func (l *Store) setDeadline(t *topic, deadline time.Time) {
	l.unsynced.Remove(t.deadline.UnixNano(), t)
	t.deadline = deadline
	l.unsynced.Add(t.deadline.UnixNano(), t)
}

// markSynced marks a topic as synced, and sends its state to all watchers.
func (l *Store) markSynced(t *topic, now time.Time) {
	t.synced = true
	l.unsynced.Remove(t.deadline.UnixNano(), t)
	l.budget.Spend(stepwise.Change)
	l.stats.Synced++
	l.stats.SyncTime += now.Sub(t.since)

	l.relist(t, now)
	l.sendStates(t)
	for s := range t.sinks {
		l.sendSinkState(t, s)
	}
	l.sendSiteState(t)
}

// proceed uses the rest of the step for the tasks, and then for the topics that are complete or have waited long
// enough. The tasks come first, because a topic that is half released must not send its state.
func (l *Store) proceed(now time.Time) {
	l.now = now
	l.tasks.Run(&l.budget)

	all := l.agreed && !now.Before(l.fresh)
	if !all && l.receivesReports(now) {
		return
	}

	for l.budget.Left() {
		t := l.firstUnsynced()
		if t == nil || !all && now.Before(t.deadline) {
			return
		}
		l.markSynced(t, now)
	}
}

// firstUnsynced returns the topic with the earliest deadline, or nil.
func (l *Store) firstUnsynced() *topic {
	for _, t := range l.unsynced.From(math.MinInt64) {
		return t
	}
	return nil
}

// receivesReports reports whether the report of an edge is still arriving in a takeover. A state would then lack its
// users, whom the other edges would show as gone.
func (l *Store) receivesReports(now time.Time) bool {
	return !l.agreed && now.Sub(l.heard) < SyncTimeout
}

// Tick processes timeouts, and reports whether more are pending. While they are, call it
// every [TickInterval]; see [Store.Waits].
func (l *Store) Tick(now time.Time) (waits bool) {
	for e := range l.detached {
		if now.Sub(e.since) >= ReturnTime {
			l.remove(e)
			l.agree(now)
		}
	}

	for len(l.moving) > 0 && !now.Before(l.moving[0].until) && l.budget.Left() {
		l.budget.Spend(stepwise.Look)
		r := l.moving[0]
		l.moving[0] = nil
		l.moving = l.moving[1:]
		if t := r.topic; r.edge == nil && t.refs[r.GetRef()] == r {
			l.drop(t, r)
			l.changed(t, &delta{freed: []*entry{r}}, now)
		}
	}
	if len(l.moving) == 0 {
		l.moving = nil
	}

	l.proceed(now)
	for t := range l.fitting {
		if l.budget.Left() {
			l.relist(t, now)
		}
	}
	for t := range l.counting {
		if now.Sub(t.counted) >= CountInterval && l.budget.Left() {
			l.sendCounts(t, now)
		}
	}

	return l.Waits()
}

// Waits reports whether [Store.Tick] must be called.
func (l *Store) Waits() bool {
	return len(l.detached)+len(l.moving)+l.unsynced.Len()+len(l.counting)+len(l.fitting) > 0 || l.tasks.Pending()
}

// Behind reports whether the latest step was full, so that the next [Store.Tick] should follow after [stepwise.Pause].
func (l *Store) Behind() bool { return !l.budget.Left() && l.Waits() }

// learning reports whether some edges may not have reported all their presences yet.
func (l *Store) learning(now time.Time) bool {
	recentlyDiffers := !l.agreed && now.Sub(l.differs) < SyncTimeout
	return now.Before(l.fresh) || recentlyDiffers || l.receivesReports(now)
}
