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
//
// The lists of topics are limited in size and time. Beyond that, the router receives their groups.
type split struct {
	c       *Config
	absent  map[ring.Member]*absence
	expired map[ring.Member]uint64 // absences without their topics, by the number of their first view
	written [ring.Groups]uint64    // number of the view of the last message in each group
}

type absence struct {
	since  time.Time
	view   uint64 // number of the first one without the router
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
			s.absent[m] = &absence{since: s.c.Now(), view: o.Views}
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
	s.written[group] = s.c.Owners.Views
	for _, a := range s.absent {
		if len(a.topics[group]) < maxBypassed {
			set(&a.topics[group], topic, struct{}{})
		}
	}
}

func (s *split) report(returned func(ring.Member) bool) {
	due := func(m ring.Member) bool { return returned(m) && s.c.Peers[m.ID].Link != nil }
	for m, a := range s.absent {
		if due(m) {
			delete(s.absent, m)
			for group, topics := range &a.topics {
				s.send(m.ID, group, topics, len(topics) >= maxBypassed)
			}
		}
	}
	for m, view := range s.expired {
		if due(m) {
			delete(s.expired, m)
			for group, written := range &s.written {
				s.send(m.ID, group, nil, written >= view)
			}
		}
	}
}

// send reports the topics of a group, or the whole group. Earlier releases understand only topics.
func (s *split) send(id string, group int, topics map[string]struct{}, whole bool) {
	var notes []*meshv1.HistoryNote
	if whole {
		notes = append(notes, &meshv1.HistoryNote{Note: &meshv1.HistoryNote_BypassedGroup{BypassedGroup: uint32(group)}}) //nolint:gosec // below 256
	}
	for topic := range topics {
		notes = append(notes, &meshv1.HistoryNote{Topic: topic, Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}})
	}
	if notes != nil {
		s.c.Peers.Send(id, &meshv1.PeerRequest{HistoryNotes: notes})
	}
}

// tick forgets the routers that have restarted, and the topics of those that will hardly return.
func (s *split) tick(now time.Time) {
	restarted := func(m ring.Member) bool { return s.c.Members.Router(m.ID).GetIncarnation() > m.Incarnation }
	for m, a := range s.absent {
		if now.Sub(a.since) > bypassTime || restarted(m) {
			s.expired[m] = a.view
			delete(s.absent, m)
		}
	}
	maps.DeleteFunc(s.expired, func(m ring.Member, _ uint64) bool { return restarted(m) })
}
