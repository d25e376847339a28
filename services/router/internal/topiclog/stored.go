package topiclog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/historystore"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// stored implements [Log] with a store. The store decides the order, and the owner delivers what
// it has added. If two routers both act as the owner for a moment, each delivers only a part,
// and subscribers read the rest. stored_append.go has the appends, and stored_heads.go the reads of heads.
type stored struct {
	config  *Config
	heads   *heads
	bypass  *bypass
	writers *historystore.Writers
	groups  [ring.Groups]map[string]*topicWork

	headReads    atomic.Int64 // in progress
	lastRound    time.Time    // when failed checks were last retried
	retriedGroup int          // the group with which that ended
	reread       time.Time    // when all heads were last outdated because other routers may append
	generation   uint64
}

// topicWork has the unfinished work of one topic.
type topicWork struct {
	topic  string
	group  int
	limits namespace.History

	waiting      []publish.Request
	batch        *batch // of the append in progress; nil if that marks a gap
	appending    bool
	headRequests int       // requests for the head since the current read of it began, including that one
	headFailed   bool      // the latest read of the head has failed
	uncertain    bool      // a failed append may have added messages
	lateUntil    time.Time // until when it may still add them; zero if the head was read after that time
	gaps         int       // calls of Break that the store has not confirmed
}

// mayStillAppend reports whether an append is in progress, or one that has failed can still take effect.
func (w *topicWork) mayStillAppend() bool { return w.appending || !w.lateUntil.IsZero() }

func (s *stored) open(topic string, limits namespace.History) *topicWork {
	g := ring.Group(topic)
	work := s.groups[g][topic]
	if work == nil {
		work = &topicWork{topic: topic, group: g}
		set(&s.groups[g], topic, work)
	}
	if limits.Enabled() {
		work.limits = limits
	}
	return work
}

func (s *stored) forgetIfDone(work *topicWork) {
	appendsDone := !work.mayStillAppend() && !work.uncertain && work.gaps == 0
	readsDone := work.headRequests == 0 && !work.headFailed
	if appendsDone && readsDone {
		delete(s.groups[work.group], work.topic)
	}
}

// Ready implements [Log]. Both sides of a split append to the same logs, unless their rules differ. Then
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
		// The page could skip a message, so its messages count as expired. The gap will follow the head.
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
	if !s.config.Members.Planned() {
		s.writers.Interrupt()
	}
	s.compareWriters(s.config.Now())
	s.config.Store.Failover.Forget(func(topic string) bool { return view.Owner(topic) != self })
	s.each(func(work *topicWork) {
		if view.Owner(work.topic) != self { // this router may stop before the store works again
			s.reportUncertainAppend(work)
			s.forgetIfDone(work)
		}
	})
}

func (s *stored) each(do func(*topicWork)) {
	for _, topics := range &s.groups {
		for _, work := range topics {
			do(work)
		}
	}
}

// Tick implements [Log].
func (s *stored) Tick(now time.Time) {
	if generation := s.config.Store.Failover.Generation(); generation != s.generation {
		s.generation = generation
		s.heads.outdateAll()
	}
	if now.Sub(s.lastRound) < roundInterval {
		return
	}
	s.lastRound = now
	s.each(func(work *topicWork) {
		if !work.lateUntil.IsZero() && now.After(work.lateUntil) {
			work.lateUntil = time.Time{}
			s.noteUncertainAppend(work)
		}
		s.appendGap(work)
	})
	s.retryHeadReads()
	s.compareWriters(now)
	if s.heads.pending() {
		return
	}
	contested := s.writers.Reread(now)
	if contested || s.othersAppend(now) {
		s.reread = now
		s.heads.outdateAll()
	}
}
