package topiclog

import (
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// split protects the logs of routers that left the view without notice. Such a router may only be
// cut off, and have logs of the same topics in its memory. They end when two logs meet, but the log
// here can end earlier. So the router receives the topics that it has missed when it returns.
type split struct {
	c      *Config
	absent map[ring.Member]*absence
}

type absence struct {
	since  time.Time
	topics [ring.Groups]map[string]struct{}
}

// reassign follows a change of the view.
func (s *split) reassign() {
	if s.c.Store != nil { // both sides of a split append to the same logs
		return
	}
	o := s.c.Owners
	s.report(func(m ring.Member) bool { return slices.Contains(o.Ring.Members(), m) })
	for _, m := range o.Before.Members() {
		if m.ID != o.Self && !o.Ring.Has(m.ID) && s.c.Members.Router(m.ID).GetState() != meshv1.State_STATE_LEAVING && s.absent[m] == nil {
			s.absent[m] = &absence{since: s.c.Now()}
		}
	}
}

// connected reports to a peer before it can receive a log over its new link.
func (s *split) connected(id string) {
	peer := ring.Member{ID: id, Incarnation: s.c.Members.Router(id).GetIncarnation()}
	s.report(func(m ring.Member) bool { return m == peer })
}

// appended records a message of a log.
func (s *split) appended(group int, topic string) {
	for _, a := range s.absent {
		if len(a.topics[group]) < maxBypassed {
			set(&a.topics[group], topic, struct{}{})
		}
	}
}

func (s *split) report(returned func(ring.Member) bool) {
	for m, a := range s.absent {
		if !returned(m) || s.c.Peers[m.ID].Link == nil {
			continue
		}
		delete(s.absent, m)
		for _, topics := range &a.topics {
			var notes []*meshv1.HistoryNote
			for topic := range topics {
				notes = append(notes, &meshv1.HistoryNote{Topic: topic, Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}})
			}
			if notes != nil {
				s.c.Peers.Send(m.ID, &meshv1.PeerRequest{HistoryNotes: notes})
			}
		}
	}
}

// tick forgets the routers that will not return.
func (s *split) tick(now time.Time) {
	maps.DeleteFunc(s.absent, func(m ring.Member, a *absence) bool {
		return now.Sub(a.since) > bypassTime || s.c.Members.Router(m.ID).GetIncarnation() > m.Incarnation
	})
}
