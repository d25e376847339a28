package store

import "time"

// begin starts a topic with its first edge or backend. It is synced immediately if all
// edges have reported everything.
func (l *Store) begin(t *topic, now time.Time) {
	l.openSites(t)
	all := l.agreed && !now.Before(l.fresh)
	if t.synced && all {
		return
	}

	l.startSync(t, now, SyncTimeout)
	if all {
		l.markSynced(t, now)
	}
}

// startSync marks a topic as not synced until all edges have reported their presences.
func (l *Store) startSync(t *topic, now time.Time, timeout time.Duration) {
	if !t.synced && !t.deadline.IsZero() {
		return // already waiting
	}

	t.synced, t.since, t.deadline = false, now, now.Add(timeout)
	l.unsynced[t] = struct{}{}
	delete(l.counting, t)
}

// markSynced marks a topic as synced, and sends its state to all watchers.
func (l *Store) markSynced(t *topic, now time.Time) {
	t.synced = true
	delete(l.unsynced, t)
	l.stats.Synced++
	l.stats.SyncTime += now.Sub(t.since)

	l.relist(t, now)
	l.sendStates(t)
	for s := range t.sinks {
		s.sendState(t)
	}
	l.sendSiteState(t)
}

// syncAll marks all topics as synced that are complete or have waited long enough.
func (l *Store) syncAll(now time.Time) {
	all := l.agreed && !now.Before(l.fresh)
	for t := range l.unsynced {
		if all || !now.Before(t.deadline) {
			l.markSynced(t, now)
		}
	}
}

// Tick processes timeouts, and reports whether more are pending. While they are, call it
// every [TickInterval]; see [Store.Waits].
func (l *Store) Tick(now time.Time) (waits bool) {
	for e := range l.detached {
		if now.Sub(e.since) >= ReturnTime {
			l.remove(e, now)
		}
	}

	for len(l.moving) > 0 && !now.Before(l.moving[0].until) {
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

	l.syncAll(now)
	for t := range l.fitting {
		l.relist(t, now)
	}
	for t := range l.counting {
		if now.Sub(t.counted) >= CountInterval {
			l.sendCounts(t, now)
		}
	}

	return l.Waits()
}

// Waits reports whether [Store.Tick] must be called.
func (l *Store) Waits() bool {
	return len(l.detached)+len(l.moving)+len(l.unsynced)+len(l.counting)+len(l.fitting) > 0
}

// learning reports whether some edges may not have reported all their presences yet.
func (l *Store) learning(now time.Time) bool {
	recentlyDiffers := !l.agreed && now.Sub(l.differs) < SyncTimeout
	return now.Before(l.fresh) || recentlyDiffers
}
