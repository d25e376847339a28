package topiclog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// stored implements [Log] with a store. The store decides the order, and the owner delivers what
// it has added. If two routers both act as the owner for a moment, each delivers only a part,
// and subscribers read the rest. stored_append.go has the appends, and stored_heads.go the reads of heads.
//
// Only a [Reader] waits for the store. All other calls return at once, and the store calls back from another goroutine,
// which takes the lock of the topic's group with [Config.Lock]. By then, the topic may have another owner.
type stored struct {
	config  *Config
	heads   *heads
	bypass  *bypass
	writers *history.Writers

	groups    [ring.Groups]map[string]*topicWork // only the topics with unfinished work
	headReads atomic.Int64                       // reads of heads that are in progress, in all groups

	// writing has the part of groups with an append, a gap or an unreported failure. During an outage, groups can have
	// a failed read for every topic with subscribers, which is too much to search.
	writing [ring.Groups]map[string]*topicWork

	// Only Tick uses these fields.
	lastRound    time.Time // when it last retried what has failed
	retriedGroup int       // the group at which the retries of head reads stopped
	retryPaused  bool      // they stopped because the step was full
	reread       time.Time // when all heads were last outdated because other routers may append
	generation   uint64    // the store's generation, which changes when heads may have changed without an append
}

// topicWork is what one topic still has to do in the store. At most one append and one read of the head are in progress
// at a time. The single append keeps the publishes in order. The lock of the group guards all fields.
type topicWork struct {
	topic  string
	group  int
	limits namespace.History

	// waiting has the publishes behind the append in progress, the oldest first. They count against [Config.Budget],
	// as do those in batch. While appending is set, batch has the publishes of that append, or is nil for a gap.
	waiting   []publish.Request
	batch     *batch
	appending bool

	clears []waitingClear // the oldest first; empty unless waiting has publishes

	// headRequests counts the request that began the current read of the head, and those since. It is 0 between reads.
	// headFailed is set if the latest read has failed, so that Tick retries it.
	headRequests int
	headFailed   bool

	// uncertain is set if a failed append may have added messages, until that is reported to the subscribers. The
	// store may still run that append until lateUntil. Tick then clears lateUntil, and sets uncertain once more.
	uncertain bool
	lateUntil time.Time

	// gaps counts the calls of Break that the store has not confirmed. No read begins meanwhile, because it could
	// continue a cursor across a missing message.
	gaps int
}

// mayStillAppend reports whether an append is in progress, or one that has failed can still take effect.
func (w *topicWork) mayStillAppend() bool { return w.appending || !w.lateUntil.IsZero() }

// open returns the work of a topic, which it creates if there is none.
func (s *stored) open(topic string, limits namespace.History) *topicWork {
	g := ring.Group(topic)
	work := s.groups[g][topic]
	if work == nil {
		work = &topicWork{topic: topic, group: g}
		set(&s.groups[g], topic, work)
	}

	// After a reload has removed the history, the remaining work keeps the last limits.
	if limits.Enabled() {
		work.limits = limits
	}
	return work
}

func (s *stored) forgetIfDone(work *topicWork) {
	appendsDone := !work.mayStillAppend() && !work.uncertain && work.gaps == 0
	readsDone := work.headRequests == 0 && !work.headFailed
	if appendsDone {
		delete(s.writing[work.group], work.topic)
	}
	if appendsDone && readsDone {
		delete(s.groups[work.group], work.topic)
	}
}

// Ready implements [Log]. Both sides of a network partition append to the same logs, unless their rules differ. Then
// the side that is cut off must not acknowledge messages that the logs of the other side will lack.
// So the logs wait until a lost router has noticed that it is cut off.
func (s *stored) Ready(string) bool {
	if !s.bypass.active() {
		return true
	}

	now := s.config.Now()
	if !s.config.Members.Yielded(now) {
		return false
	}
	return now.Sub(s.config.Owners.Adopted) >= WaitTime || len(s.config.Members.Suspects()) == 0
}

// Read implements [Log].
func (s *stored) Read(req *meshv1.ReadHistoryRequest, limits namespace.History) Reader {
	if work := s.groups[ring.Group(req.GetTopic())][req.GetTopic()]; work != nil && work.gaps > 0 {
		return nil
	}

	lacks := func() bool { return s.config.Sites != nil && s.config.Sites.Lacks(req.GetTopic()) }
	return func(ctx context.Context) (*meshv1.ReadHistoryResponse, error) {
		lackedBefore := lacks()
		page, err := s.config.Store.Read(ctx, req.GetTopic(), limits, req)
		continuesCursor := req.GetLatest() == 0 && len(page.GetMessages()) > 0
		if !continuesCursor {
			return page, err
		}

		// The page could skip a message of another site, for which the store has no gap yet. Reporting the messages
		// as expired makes the subscriber refetch. An empty page is safe, because the gap will follow the head.
		if lackedBefore || lacks() {
			page.Messages = nil
			page.Complete = false
		}
		return page, err
	}
}

// Reassign implements [Log].
func (s *stored) Reassign() {
	view, self := s.config.Owners.Ring, s.config.Owners.Self
	// After an unplanned change, other routers may have appended to the topics of this one.
	if !s.config.Members.Planned() {
		s.writers.Interrupt()
	}
	s.compareWriters(s.config.Now())
	s.config.Store.Forget(func(topic string) bool { return view.Owner(topic) != self })

	// The subscribers of a topic that has moved must learn now of a failed append that may have added messages: this
	// router may stop before the store works again.
	s.each(func(work *topicWork) {
		if view.Owner(work.topic) != self {
			s.reportUncertainAppend(work)
			s.forgetIfDone(work)
		}
	})
}

// each visits the work in writing.
func (s *stored) each(do func(*topicWork)) {
	for _, topics := range &s.writing {
		for _, work := range topics {
			do(work)
		}
	}
}

// Tick implements [Log].
func (s *stored) Tick(now time.Time) (more bool) {
	if generation := s.config.Store.Generation(); generation != s.generation {
		s.generation = generation
		s.heads.outdateAll()
	}

	if now.Sub(s.lastRound) >= roundInterval {
		s.round(now)
	} else if s.retryPaused {
		s.retryHeadReads()
	}
	return s.retryPaused
}

// round retries what has failed, and looks for the appends of other routers.
func (s *stored) round(now time.Time) {
	s.lastRound = now

	s.each(func(work *topicWork) {
		if !work.lateUntil.IsZero() && now.After(work.lateUntil) {
			// The failed append may have run since the last read of the head, but it cannot run after the next one.
			work.lateUntil = time.Time{}
			s.noteUncertainAppend(work)
		}
		s.appendGap(work)
	})
	s.retryHeadReads()

	// Subscribers learn of the appends of other routers only from the heads.
	s.compareWriters(now)
	if s.heads.pending() {
		return
	}
	// Reread is true while an unknown router registers as a writer in the store, and once more afterwards.
	contested := s.writers.Reread(now)
	if contested || s.othersAppend(now) {
		s.reread = now
		s.heads.outdateAll()
	}
}
