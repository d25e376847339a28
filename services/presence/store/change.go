package store

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// Change processes a change of one topic by an edge. Invalid parts are counted and
// ignored. The store keeps the presences of c.
func (l *Store) Change(e *Edge, c *meshv1.TrackChange, now time.Time) {
	if channel.ValidateTopic(c.GetTopic()) != nil {
		l.stats.Refused[RefusedMalformed]++
		return
	}

	// In a takeover, each part of a report extends the wait of the unsynced topics, see [Store.receivesReports]. A
	// repeated report does not, or an edge whose streams keep breaking would delay the topics forever.
	if l.takeover && !e.complete && !e.repeats && continuesReport(c) {
		l.heard = now
	}

	if t := l.topics[c.GetTopic()]; t != nil && t.shares[e] != nil {
		switch s := t.shares[e]; {
		case c.GetRelease():
			l.release(t, s, now)
		case s.round < e.released: // the topic has returned before its release was complete
			l.dropOf(t, s, allRounds)
			l.continueRelease(t, s, now)
		}
	}
	if c.GetRelease() {
		return
	}

	ends := c.GetWatch() == 0 && len(c.GetPut()) == 0
	if ends && l.topics[c.GetTopic()] == nil {
		return // the topic has already ended
	}

	t := l.at(c.GetTopic())
	s := t.shares[e]
	switch {
	case s != nil:
	case ends:
		return
	case len(e.shares) >= l.limits.Topics:
		l.stats.Refused[RefusedTopics]++
		l.clean(t)
		return
	default:
		if !t.hasLocalEdges() {
			l.begin(t, now)
		}
		s = &share{edge: e}
		t.shares[e], e.shares[t] = s, s
		if synced := now.Add(SyncTimeout); e.complete && !t.synced && synced.Before(t.deadline) {
			l.setDeadline(t, synced) // a client joins the topic: do not wait for releases any longer
		}
	}
	s.round = e.round

	d := delta{by: e}
	l.take(t, s, c, &d, now)
	if c.GetUnwatch() {
		l.leave(t, s)
	}
	l.changed(t, &d, now)
	if c.GetWatch() != 0 && !c.GetUnwatch() {
		l.watch(t, s, c, now)
	}
}

// continuesReport reports whether c can be part of a report, and is not just one client that joins, changes or leaves.
func continuesReport(c *meshv1.TrackChange) bool {
	return c.GetWatch() != 0 || c.GetRelease() || len(c.GetPut()) > 1
}

// take applies a change to the presences of an edge.
func (l *Store) take(t *topic, s *share, c *meshv1.TrackChange, d *delta, now time.Time) {
	for _, ref := range c.GetGone() {
		if r := t.refs[ref]; r != nil && r.edge == s.edge {
			d.leaves = append(d.leaves, r)
			l.drop(t, r)
		}
	}

	for _, ref := range c.GetMoving() {
		r := t.refs[ref]
		if r == nil || r.edge != s.edge {
			continue
		}

		held := l.keepMoving(t, r, now)
		if !held {
			// The edge has already removed this presence, so it must receive the removal,
			// too.
			d.freed = append(d.freed, r)
			l.drop(t, r)
		}
	}

	unverified := make(map[string]bool, len(c.GetUnverified()))
	for _, ref := range c.GetUnverified() {
		unverified[ref] = true
	}
	for _, p := range c.GetPut() {
		l.put(t, s, p, unverified[p.GetRef()], d)
	}
	if c.GetUnwatch() {
		d.leaves = append(d.leaves, l.dropOf(t, s, allRounds)...)
	}
}

// put adds a presence. It replaces a held presence with the same key.
func (l *Store) put(t *topic, s *share, p *presencev1.Presence, unverified bool, d *delta) {
	if known := t.refs[p.GetRef()]; known != nil {
		if known.edge == s.edge {
			known.round = s.edge.round
			s.reported.remove(ofShare, known)
			s.reported.pushBack(ofShare, known)
		} else {
			l.stats.Refused[RefusedMalformed]++
		}
		return
	}

	if reason := l.refuse(t, s, p); reason != accepted {
		l.stats.Refused[reason]++
		return
	}

	if waiting := t.movingOf(p.GetKey()); waiting != nil {
		if p.GetRefPrev() == "" {
			p = proto.CloneOf(p)
			p.RefPrev = waiting.GetRef()
		}
		d.freed = append(d.freed, waiting)
		l.drop(t, waiting)
	}

	d.joins = append(d.joins, l.add(t, s, p, unverified))
}

// watch subscribes an edge to the presences of other edges in a topic. The first update
// contains the complete state.
func (l *Store) watch(t *topic, s *share, c *meshv1.TrackChange, now time.Time) {
	s.watch, s.watched, s.current = c.GetWatch(), s.edge.round, false
	if listed := int(c.GetMaxListed()); listed != t.maxListed {
		t.maxListed = listed
		l.relist(t, now)
	}
	if t.synced && !s.current { // otherwise relist has sent the state, or markSynced will send it
		l.sendState(t, s)
	}
}

// release removes the presences of an edge in a topic without updates, because another
// instance owns the topic now. The remaining watchers get no updates until all edges have
// the same view.
func (l *Store) release(t *topic, s *share, now time.Time) {
	s.round, s.watch = 0, 0 // Edge.released is at least 1, so the round 0 marks the share as released
	done := l.continueRelease(t, s, now)
	if done {
		return
	}

	l.tasks.Add(func(*stepwise.Budget) bool {
		return t.shares[s.edge] != s || l.continueRelease(t, s, l.now)
	})
}

// continueRelease does as much of a release as the step allows.
func (l *Store) continueRelease(t *topic, s *share, now time.Time) (done bool) {
	l.startSync(t, now)
	l.setDeadline(t, now.Add(ReleaseTime))
	l.dropSome(t, s, allRounds)
	if s.entries > 0 {
		return false
	}

	l.leave(t, s)

	if !t.hasLocalEdges() { // also remove the held presences of moving clients
		for _, r := range t.refs {
			if r.edge == nil {
				l.drop(t, r)
			}
		}
		l.releaseSites(t)
	}

	l.clean(t)
	return true
}
