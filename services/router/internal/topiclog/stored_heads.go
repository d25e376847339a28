package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/historystore"
)

const (
	// maxChecks is the number of reads of heads above which further ones wait, so that they
	// do not delay publishes.
	maxChecks = 512
	// checkInterval is the time between two rounds of such reads after a failure, and while
	// other routers may append.
	checkInterval = time.Second
	// unreleasedTime is the time in which the calls of a previous owner end, if it has not released its topics.
	unreleasedTime = 6 * time.Second
	// A router that gossip has dropped may be cut off with some edges, and append for any time. Up to
	// 0.5.0, it does not register. The pause between two rounds is this fraction of the time since then.
	lostFraction = 4
)

// doubt records that a failed append may have added messages. The owner reports that when the store works again, so
// that subscribers can read from it. A former owner reports it at once, before it releases the topic: it may never
// reach the store again, and a later report would interrupt subscriptions that have begun since.
func (s *stored) doubt(t *calls) {
	t.doubt = true
	if !s.c.Owners.Owns(t.topic) {
		s.reportDoubt(t)
		s.check(t)
	}
}

func (s *stored) reportDoubt(t *calls) {
	if !t.doubt {
		return
	}
	t.doubt = false
	s.c.Subscribers.Doubt(t.topic)
	if s.c.Sites != nil {
		s.c.Sites.Missed(t.topic)
	}
}

// Head implements [Log].
func (s *stored) Head(topic string, limits namespace.History) (channel.Position, bool) {
	s.check(s.open(topic, limits))
	return channel.Position{}, false
}

// check reads the head of t and announces it.
func (s *stored) check(t *calls) {
	if t.checks++; t.checks > 1 {
		return
	}
	s.checks.Add(1)
	s.c.Store.Last(t.topic, t.limits, func(at channel.Position, err error) {
		s.c.Lock(t.group, func() {
			again := t.checks > 1
			t.checks, t.unread = 0, err != nil
			s.checks.Add(-1)
			switch {
			case err != nil: // Tick retries it
			case again:
				s.check(t)
			default:
				s.reportDoubt(t)
				s.c.Subscribers.Announce(t.topic, at)
			}
			s.tidy(t)
		})
	})
}

// retryChecks reads the heads that a failure has left unknown. The topics of a dead Redis shard keep failing, so they
// leave half of the reads to the other topics, and the groups take turns.
func (s *stored) retryChecks() {
	for range ring.Groups {
		s.retried = (s.retried + 1) % ring.Groups
		for _, t := range s.groups[s.retried] {
			if t.unread && (!s.c.Owners.Owns(t.topic) || !s.c.Subscribers.Has(t.topic)) { // nobody waits for it here
				t.unread = false
				s.tidy(t)
			}
			if (t.unread || t.doubt) && t.checks == 0 {
				if s.checks.Load() >= maxChecks/2 {
					return
				}
				s.check(t)
			}
		}
	}
}

func (s *stored) compareWriters(now time.Time) {
	members, owners := s.c.Members, s.c.Owners
	fleet := historystore.Fleet{Unsettled: s.unsettled(now), State: func(m ring.Member) meshv1.State {
		if listed := members.Router(m.ID); listed.GetIncarnation() == m.Incarnation {
			return listed.GetState()
		}
		return meshv1.State_STATE_UNSPECIFIED
	}}
	if s.c.Limits != nil && owners.Ring.Has(owners.Self) {
		fleet.Self = ring.Member{ID: owners.Self, Incarnation: members.Router(owners.Self).GetIncarnation()}
	}
	s.writers.Compare(fleet, now)
}

// unsettled reports whether a router that gossip lists may order topics of this one.
func (s *stored) unsettled(now time.Time) bool {
	return len(s.c.Members.Suspects()) > 0 || now.Sub(s.c.Owners.Unreleased) < s.c.extend(unreleasedTime)
}

// othersAppend reports whether other routers may have appended unnoticed, so that the heads must be read again.
func (s *stored) othersAppend(now time.Time) bool {
	lost := s.c.Members.LostAt()
	return s.c.Receives != nil && s.c.Sites == nil || s.unsettled(now) ||
		!lost.IsZero() && now.Sub(s.reread) >= now.Sub(lost)/lostFraction
}

// Saturated implements [Log].
func (s *stored) Saturated() bool { return s.checks.Load() >= maxChecks }
