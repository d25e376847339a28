package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

const (
	// maxHeadReads is the number of reads of heads above which further ones wait, so that they
	// do not delay publishes.
	maxHeadReads = 512
	// roundInterval is the time between two rounds of such reads after a failure, and while
	// other routers may append.
	roundInterval = time.Second
	// unreleasedTime is the time in which the calls of a previous owner end, if it has not released its topics.
	unreleasedTime = 6 * time.Second
	// lostFraction spaces the rounds after gossip has dropped a router: the pause is the time since then, divided by
	// this number. The rounds never end, because that router may be cut off with some edges, and keep appending.
	lostFraction = 4
)

// noteUncertainAppend records that a failed append may have added messages. The owner reports that when the store works
// again, so that subscribers can read from it. A previous owner reports it at once, before it releases the topic: it
// may never reach the store again, and a later report would interrupt subscriptions that have begun since.
func (s *stored) noteUncertainAppend(work *topicWork) {
	work.uncertain = true
	if !s.config.Owners.Owns(work.topic) {
		s.reportUncertainAppend(work)
		s.readHead(work)
	}
}

// reportUncertainAppend notifies the subscribers and the other sites, if such an append is still unreported.
func (s *stored) reportUncertainAppend(work *topicWork) {
	if !work.uncertain {
		return
	}

	work.uncertain = false
	s.config.Subscribers.Doubt(work.topic)
	if s.config.Sites != nil {
		s.config.Sites.Missed(work.topic)
	}
}

// Head implements [Log].
func (s *stored) Head(topic string, limits namespace.History) (channel.Position, bool) {
	s.readHead(s.open(topic, limits))
	return channel.Position{}, false
}

// readHead reads the head of a topic from the store, and announces it. All requests that arrive during a read share
// one further read, because the result of the first may be too old for them.
func (s *stored) readHead(work *topicWork) {
	work.headRequests++
	if work.headRequests > 1 {
		return
	}

	s.headReads.Add(1)
	s.config.Store.Last(work.topic, work.limits, func(at channel.Position, err error) {
		s.config.Lock(work.group, func() {
			requestedAgain := work.headRequests > 1
			work.headRequests = 0
			work.headFailed = err != nil
			s.headReads.Add(-1)

			switch {
			case err != nil: // Tick retries it
			case requestedAgain:
				s.readHead(work)
			default:
				s.reportUncertainAppend(work)
				s.config.Subscribers.Announce(work.topic, at)
			}
			s.forgetIfDone(work)
		})
	})
}

// retryHeadReads reads the heads that a failure has left unknown. The topics of a dead Redis shard keep failing, so
// retries use only half of maxHeadReads, and each round continues with the next group.
func (s *stored) retryHeadReads() {
	budget := stepwise.Step
	for range ring.Groups {
		s.retryPaused = !budget.Left()
		if s.retryPaused {
			return
		}

		s.retriedGroup = (s.retriedGroup + 1) % ring.Groups
		for _, work := range s.groups[s.retriedGroup] {
			if work.headFailed && !s.headIsAwaited(work.topic) {
				budget.Spend(stepwise.Change)
				work.headFailed = false
				s.forgetIfDone(work)
			}

			headUnknown := work.headFailed || work.uncertain
			if headUnknown && work.headRequests == 0 {
				if s.headReads.Load() >= maxHeadReads/2 {
					return
				}
				s.readHead(work)
			}
		}
	}
}

func (s *stored) headIsAwaited(topic string) bool {
	return s.config.Owners.Owns(topic) && s.config.Subscribers.Has(topic)
}

// compareWriters compares the routers that gossip lists with those that have registered as writers in the store. That
// reveals a router that appends from outside the view.
func (s *stored) compareWriters(now time.Time) {
	members, owners := s.config.Members, s.config.Owners
	fleet := history.Fleet{Unsettled: s.unsettled(now), State: func(m ring.Member) meshv1.State {
		if listed := members.Router(m.ID); listed.GetIncarnation() == m.Incarnation {
			return listed.GetState()
		}
		return meshv1.State_STATE_UNSPECIFIED
	}}
	if s.config.Limits != nil && owners.Ring.Has(owners.Self) {
		fleet.Self = ring.Member{ID: owners.Self, Incarnation: members.Router(owners.Self).GetIncarnation()}
	}

	s.writers.Compare(fleet, now)
}

// unsettled reports whether a router that gossip lists may order topics of this one.
func (s *stored) unsettled(now time.Time) bool {
	return len(s.config.Members.Suspects()) > 0 ||
		now.Sub(s.config.Owners.Unreleased) < s.config.extendWait(unreleasedTime)
}

// othersAppend reports whether other routers may have appended unnoticed, so that the heads must be read again.
func (s *stored) othersAppend(now time.Time) bool {
	if s.unsettled(now) {
		return true
	}

	lost := s.config.Members.LostAt()
	return !lost.IsZero() && now.Sub(s.reread) >= now.Sub(lost)/lostFraction
}

// Saturated implements [Log].
func (s *stored) Saturated() bool { return s.headReads.Load() >= maxHeadReads }
