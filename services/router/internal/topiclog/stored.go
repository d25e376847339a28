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
	c       *Config
	heads   *heads
	bypass  *bypass
	writers *historystore.Writers
	groups  [ring.Groups]map[string]*calls

	checks     atomic.Int64 // in progress
	round      time.Time    // when failed checks were last retried
	retried    int          // the group with which that ended
	reread     time.Time    // when all heads were last outdated because other routers may append
	generation uint64
}

// calls has the unfinished work of one topic.
type calls struct {
	topic  string
	group  int
	limits namespace.History

	waiting   []publish.Request
	batch     *batch // of the append in progress; nil if that marks a gap
	appending bool
	checks    int       // requests for the head since the current read of it began, including that one
	unread    bool      // the latest read of the head has failed
	doubt     bool      // a failed append may have added messages
	late      time.Time // until when it may still add them; zero if the head was read after that time
	gaps      int       // calls of Break that the store has not confirmed
}

func (s *stored) open(topic string, limits namespace.History) *calls {
	g := ring.Group(topic)
	t := s.groups[g][topic]
	if t == nil {
		t = &calls{topic: topic, group: g}
		set(&s.groups[g], topic, t)
	}
	if limits.Enabled() {
		t.limits = limits
	}
	return t
}

func (s *stored) tidy(t *calls) {
	if !t.appending && t.checks == 0 && !t.unread && !t.doubt && t.late.IsZero() && t.gaps == 0 {
		delete(s.groups[t.group], t.topic)
	}
}

// Ready implements [Log]. Both sides of a split append to the same logs, unless their rules differ. Then
// the side that is cut off must not acknowledge messages that the logs of the other side will lack.
// So the logs wait until a lost router has noticed that it is cut off.
func (s *stored) Ready(string) bool {
	if !s.bypass.active() {
		return true
	}
	now := s.c.Now()
	return s.c.Members.Yielded(now) && (now.Sub(s.c.Owners.Adopted) >= WaitTime || len(s.c.Members.Suspects()) == 0)
}

// Read implements [Log].
func (s *stored) Read(req *meshv1.ReadHistoryRequest, limits namespace.History) Reader {
	if t := s.groups[ring.Group(req.GetTopic())][req.GetTopic()]; t != nil && t.gaps > 0 {
		return nil
	}
	lacks := func() bool { return s.c.Sites != nil && s.c.Sites.Lacks(req.GetTopic()) }
	return func(ctx context.Context) (*meshv1.ReadHistoryResponse, error) {
		before := lacks()
		page, err := s.c.Store.Read(ctx, req.GetTopic(), limits, req)
		// The page could skip a message, so its messages count as expired. The gap will follow the head.
		if req.GetLatest() == 0 && len(page.GetMessages()) > 0 && (before || lacks()) {
			page.Messages, page.Complete = nil, false
		}
		return page, err
	}
}

// Reassign implements [Log].
func (s *stored) Reassign() {
	view, self := s.c.Owners.Ring, s.c.Owners.Self
	if !s.c.Members.Planned() {
		s.writers.Interrupt()
	}
	s.compareWriters(s.c.Now())
	s.c.Store.Failover.Forget(func(topic string) bool { return view.Owner(topic) != self })
	s.each(func(t *calls) {
		if view.Owner(t.topic) != self { // this router may stop before the store works again
			s.reportDoubt(t)
			s.tidy(t)
		}
	})
}

func (s *stored) each(do func(*calls)) {
	for _, topics := range &s.groups {
		for _, t := range topics {
			do(t)
		}
	}
}

// Tick implements [Log].
func (s *stored) Tick(now time.Time) {
	if generation := s.c.Store.Failover.Generation(); generation != s.generation {
		s.generation = generation
		s.heads.outdateAll()
	}
	if now.Sub(s.round) < checkInterval {
		return
	}
	s.round = now
	s.each(func(t *calls) {
		if !t.late.IsZero() && now.After(t.late) {
			t.late = time.Time{}
			s.doubt(t)
		}
		s.appendGap(t)
	})
	s.retryChecks()
	s.compareWriters(now)
	if !s.heads.pending() && (s.writers.Reread(now) || s.othersAppend(now)) {
		s.reread = now
		s.heads.outdateAll()
	}
}
