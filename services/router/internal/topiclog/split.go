package topiclog

import (
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// split protects the logs of routers that left the view without notice. Such a router may only be behind a network
// partition, and still have logs of the topics that this router now orders. [Transfer] discards two logs of a topic
// when they meet, but the log here can be gone by then, and the outdated one would continue. So this router lists the
// topics that the other one misses, and reports them when it returns.
//
// A router that has left is in one of three states:
//
//   - It is absent at first, and its list grows. Beyond maxBypassed topics of a group, the list names the whole group.
//   - Its absence expires after bypassTime. The list is then dropped to bound the memory. If the router returns, it
//     receives all groups that have had a message since it left.
//   - It has returned when it is in the view, and its link has carried the list. That link can still break, so the
//     list is kept until the router responds to the query of a [Transfer], which follows the list on each link,
//     or until the list is older than bypassTime.
//
// A router that restarts has no logs, and is forgotten. But one that has stopped joining before its first link has
// served on another side, and may have taken logs over there. It counts as absent since the start.
//
// A router that comes and goes during an absence takes its own list with it, and the absent router does not miss it.
// So this router then lists all groups. One that comes and stays can receive an outdated log before its sender has
// the list, so it gets the list too.
//
// appended needs the lock of its group, and the other methods need exclusive access.
type split struct {
	config   *Config
	in       *incoming
	absences map[ring.Member]*absence
	expired  map[ring.Member]uint64 // absence.view of each expired absence
	met      map[string]uint64      // the incarnation of each peer that has had a link
	written  [ring.Groups]uint64    // the number of the view in which each group had its last message
}

// wholeGroup stands in a list for all topics of a group. No topic has this name.
const wholeGroup = ""

// absence lists the topics in which one router has missed messages.
//
// The keys of topics are that list. A value is true if link has carried the topic since its last message, so setting a
// topic to false adds it to the list, or makes it due again.
type absence struct {
	since  time.Time
	view   uint64                       // the number of the first view without the router
	knows  []ring.Member                // the routers of that time; nil if no newcomer needs the list any more
	topics [ring.Groups]map[string]bool // by group
	link   publish.Link                 // the link of the last report; nil before the first one
}

// reassign follows a change of the view.
func (s *split) reassign() {
	if s.config.Store != nil { // both sides of a split append to the same logs
		return
	}

	owners := s.config.Owners
	for _, m := range owners.Before.Members() {
		left := m.ID != owners.Self && !owners.Ring.Has(m.ID)
		vanished := left && s.config.Members.Router(m.ID).GetState() != meshv1.State_STATE_LEAVING
		if vanished && s.absences[m] == nil {
			knows := slices.AppendSeq(slices.Clone(owners.Before.Members()), maps.Keys(s.absences))
			s.absences[m] = &absence{since: s.config.Now(), view: owners.Views, knows: knows}
		}
		if left {
			s.coverVisit(m)
		}
	}

	s.report(s.inView)
}

// coverVisit lists all groups for the absent routers that have never met a departed one. If they have met it, they
// notice themselves that it is gone.
func (s *split) coverVisit(departed ring.Member) {
	for m, a := range s.absences {
		reachable := s.config.Peers[m.ID].Link != nil // it sees the departure itself
		if m == departed || reachable || slices.Contains(a.knows, departed) {
			continue
		}

		for group := range a.topics {
			set(&a.topics[group], wholeGroup, false)
		}
	}
}

func (s *split) inView(m ring.Member) bool { return slices.Contains(s.config.Owners.Ring.Members(), m) }

// returned reports whether the view has a router again, and its current link has carried the list.
// Gossip can put it into the view before a link is up.
func (s *split) returned(m ring.Member, a *absence) bool {
	return s.inView(m) && a.link != nil && a.link == s.config.Peers[m.ID].Link
}

// connected reports to a peer before it can receive a log over its new link.
func (s *split) connected(id string) {
	peer := s.process(id)
	s.meet(peer)
	s.report(func(m ring.Member) bool { return m == peer })
}

func (s *split) hasMet(peer ring.Member) bool {
	incarnation, known := s.met[peer.ID]
	return known && incarnation == peer.Incarnation
}

// mayLack reports whether a log from a peer may lack a message of this router. The peer's link can be up before the
// one that carries the list.
func (s *split) mayLack(id, topic string) bool {
	peer, group := s.process(id), ring.Group(topic)
	if a := s.absences[peer]; a != nil {
		_, listed := a.topics[group][topic]
		_, listedWhole := a.topics[group][wholeGroup]
		return listed || listedWhole
	}

	_, hasExpired := s.expired[peer]
	return (hasExpired || !s.hasMet(peer)) && s.written[group] > 0
}

func (s *split) process(id string) ring.Member {
	return ring.Member{ID: id, Incarnation: s.config.Members.Router(id).GetIncarnation()}
}

// meet begins an absence for a peer that has served without this router from its start.
func (s *split) meet(peer ring.Member) {
	if s.hasMet(peer) {
		return
	}
	set(&s.met, peer.ID, peer.Incarnation)

	hasServed := s.config.Members.Router(peer.ID).GetState() != meshv1.State_STATE_JOINING
	hasWritten := slices.Max(s.written[:]) > 0
	if hasServed && hasWritten && s.config.Store == nil {
		s.absences[peer] = s.groupsSince(1) // the first view, so all groups that have ever had a message
	}
}

// appended adds the topic of a message to the list of each absent router.
func (s *split) appended(group int, topic string) {
	s.written[group] = s.config.Owners.Views

	for m, a := range s.absences {
		switch {
		case len(a.topics[group]) < maxBypassed:
			set(&a.topics[group], topic, false)
		case !a.topics[group][wholeGroup] || !s.returned(m, a):
			// A router that has returned receives a group only once. A second report would end the logs that were
			// handed over to it since.
			a.topics[group][wholeGroup] = false
		}
	}
}

// report sends their lists to the selected routers, if they have a link.
func (s *split) report(to func(ring.Member) bool) {
	due := func(m ring.Member) bool { return to(m) && s.config.Peers[m.ID].Link != nil }

	for m, view := range s.expired {
		if due(m) {
			delete(s.expired, m)
			s.absences[m] = s.groupsSince(view)
		}
	}

	for m, a := range s.absences {
		if due(m) {
			s.send(m.ID, a)
		}
	}
}

// groupsSince returns an absence with the groups that have had a message since a view.
func (s *split) groupsSince(view uint64) *absence {
	a := &absence{since: s.config.Now(), view: view}
	for group, written := range &s.written {
		if written >= view {
			set(&a.topics[group], wholeGroup, false)
		}
	}
	return a
}

// send reports what the current link has not carried.
func (s *split) send(id string, a *absence) {
	link := s.config.Peers[id].Link
	for group, topics := range &a.topics {
		var notes []*meshv1.HistoryNote
		for topic, carried := range topics {
			if !carried || link != a.link {
				notes = append(notes, missedNote(group, topic))
				topics[topic] = true
			}
		}
		if notes != nil {
			s.config.Peers.Send(id, &meshv1.PeerRequest{HistoryNotes: notes})
		}
	}
	a.link = link
}

// tellNewcomers sends the list of a returned router, once, to those that have joined during its absence.
func (s *split) tellNewcomers(a *absence) {
	knows := a.knows
	if knows == nil {
		return
	}
	a.knows = nil

	for _, m := range s.config.Owners.Ring.Members() {
		if m.ID == s.config.Owners.Self || slices.Contains(knows, m) {
			continue
		}

		list := &absence{}
		for group, topics := range &a.topics {
			list.topics[group] = maps.Clone(topics)
		}
		s.send(m.ID, list)
	}
}

func missedNote(group int, topic string) *meshv1.HistoryNote {
	if topic == wholeGroup {
		number := uint32(group) //nolint:gosec // below 256
		return &meshv1.HistoryNote{Note: &meshv1.HistoryNote_BypassedGroup{BypassedGroup: number}}
	}
	return &meshv1.HistoryNote{Topic: topic, Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}}
}

// tick forgets the routers that have confirmed their lists or have restarted, and lets old absences expire.
func (s *split) tick(now time.Time) {
	restarted := func(m ring.Member) bool { return s.config.Members.Router(m.ID).GetIncarnation() > m.Incarnation }

	for m, a := range s.absences {
		old := now.Sub(a.since) > bypassTime
		switch {
		case restarted(m):
			delete(s.absences, m)
		case s.returned(m, a):
			confirmed := s.in.source(m.ID).responded == s.in.round
			if confirmed || s.in.converged { // its logs have reached their owners
				s.tellNewcomers(a)
			}
			if old || confirmed {
				delete(s.absences, m)
			}
		case old:
			s.expired[m] = a.view
			delete(s.absences, m)
		}
	}

	maps.DeleteFunc(s.expired, func(m ring.Member, _ uint64) bool { return restarted(m) })
	maps.DeleteFunc(s.met, func(id string, incarnation uint64) bool {
		m := ring.Member{ID: id, Incarnation: incarnation}
		_, hasExpired := s.expired[m]
		return s.config.Members.Router(id) == nil && s.absences[m] == nil && !hasExpired && !s.inView(m)
	})
}
