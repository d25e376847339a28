package presence

import (
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// topicUpdate contains the pending updates of a topic. They are sent in the order of the
// fields.
type topicUpdate struct {
	topic     string
	counts    bool              // send the number, not the list
	total     uint64            // number of presences
	newcomers []session.Watcher // channels that receive the list or the number
	blank     bool              // all channels receive an empty list
	toAll     bool              // all channels receive the list or the number
	list      []*listedPresence // for newcomers, or for all
	joins     []*listedPresence // for all
	leaves    []*listedPresence // for all
}

// when returns the time of the next update of a topic, or zero.
func (c *core) when(t *topic) time.Time {
	var at time.Time
	sooner := func(other time.Time) {
		if other.IsZero() {
			other = past
		}
		if at.IsZero() || other.Before(at) {
			at = other
		}
	}

	if len(t.newcomers) > 0 {
		if c.converged(t, time.Time{}) {
			sooner(past)
		} else {
			sooner(t.stateDeadline)
		}
	}

	if t.overflow.fits {
		sooner(t.overflow.ends)
	}

	switch {
	case t.backlogged:
	case t.blank:
		sooner(past)
	case t.counts && t.recount:
		sooner(t.counted.Add(CountInterval))
	case t.restate, len(t.joins)+len(t.leaves) > 0:
		sooner(t.diffed.Add(c.cfg.Interval))
	}
	return at
}

// past is before any real time, and not zero.
var past = time.Unix(0, 0) //nolint:gochecknoglobals // a constant

// next returns a pending update. If there is none, it returns the time of the next one,
// or zero.
func (c *core) next(now time.Time) (s topicUpdate, later time.Time, ok bool) {
	for len(c.agenda) > 0 {
		t := c.agenda[0]
		if now.Before(t.due) {
			return topicUpdate{}, t.due, false
		}

		s, ok = c.show(t, now)
		c.plan(t)
		if ok {
			return s, time.Time{}, true
		}
	}
	return topicUpdate{}, time.Time{}, false
}

// show returns the pending updates of a topic.
func (c *core) show(t *topic, now time.Time) (s topicUpdate, ok bool) {
	t.endOverflow(now)
	c.extendWait(t, now)
	c.counted.note(t)
	s = topicUpdate{topic: t.name, counts: t.counts, total: t.total()}

	if len(t.newcomers) > 0 && c.converged(t, now) {
		for w := range t.newcomers {
			s.newcomers = append(s.newcomers, w)
		}
		clear(t.newcomers)
		if !t.counts {
			s.list = t.list()
		}
		c.counts.states += uint64(len(s.newcomers))
	}

	switch {
	case t.backlogged:
	case t.counts:
		countIsDue := t.recount && !now.Before(t.counted.Add(CountInterval))
		if t.blank || countIsDue {
			s.blank, s.toAll = t.blank, true
			t.blank, t.recount, t.counted = false, false, now
			c.counts.counts++
		}
	case now.Before(t.diffed.Add(c.cfg.Interval)):
	case t.restate:
		// Newcomers still get their own state, because they apply outdated diffs after the first one.
		t.forgetChanges()
		s.toAll = true
		s.list = t.list()
		t.restate = false
		t.diffed = now
		c.counts.states++
	default:
		s.joins, s.leaves = t.takeDiff()
		if len(s.joins)+len(s.leaves) > 0 {
			t.diffed = now
			c.counts.diffs++
			c.counts.coalesced += uint64(len(s.joins) + len(s.leaves) - 1) //nolint:gosec // at least one
		}
	}

	return s, s.toAll || len(s.newcomers)+len(s.joins)+len(s.leaves) > 0
}

// setBacklogged holds the broadcasts of a topic back, or lets them continue.
func (c *core) setBacklogged(name string, backlogged bool) {
	if t := c.topics[name]; t != nil {
		t.backlogged = backlogged
		c.plan(t)
	}
}
