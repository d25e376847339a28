package server

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/bridge"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

const (
	// siteLease is the time after which the presences of an instance of another site are
	// removed if it sends nothing.
	siteLease = 8 * time.Second
	// siteInterval is the time between two messages of an instance to other sites.
	siteInterval = time.Second
	// aliveGroup is the group of topics in which these messages are sent.
	aliveGroup = 0
)

// sites exchanges the presences of this site with those of other sites. It implements
// [store.Sites] and [bridge.Receiver].
//
// The store labels the presences of another site with their writer, the instance that has sent them. Each message of a
// writer extends its lease, and its presences are removed when that lease ends.
type sites struct {
	bridge *bridge.Bridge
	store  *presenceStore

	// mu guards the fields below. It is locked after the mutex of the store.
	mu     sync.Mutex
	topics [ring.Groups]map[string]struct{} // that need the presences of other sites
	leases map[string]time.Time             // by the writer of presences
}

func newSites(b *bridge.Bridge, s *presenceStore) *sites {
	return &sites{bridge: b, store: s, leases: map[string]time.Time{}}
}

// Send implements [store.Sites].
func (s *sites) Send(p *meshv1.SitePresences) {
	s.bridge.Send(ring.Group(p.GetTopic()), &meshv1.SiteItem{Item: &meshv1.SiteItem_Presences{Presences: p}})
}

// Open implements [store.Sites].
func (s *sites) Open(topic string) {
	group := ring.Group(topic)
	s.mu.Lock()
	if s.topics[group] == nil {
		s.topics[group] = map[string]struct{}{}
	}
	s.topics[group][topic] = struct{}{}
	s.mu.Unlock()

	receives := s.bridge.Receives(group)
	if receives { // otherwise the bridge calls Subscribed later, which sends the request
		s.request(topic)
	}
}

func (s *sites) request(topic string) { s.Send(&meshv1.SitePresences{Topic: topic, Requested: true}) }

// Close implements [store.Sites].
func (s *sites) Close(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	group := ring.Group(topic)
	delete(s.topics[group], topic)
	if len(s.topics[group]) == 0 {
		s.topics[group] = nil
	}
}

// Interests implements [bridge.Receiver].
func (s *sites) Interests() (groups [ring.Groups]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, topics := range s.topics {
		groups[i] = i == aliveGroup || len(topics) > 0
	}
	return groups
}

// Receive implements [bridge.Receiver].
func (s *sites) Receive(m *meshv1.SiteMessage) {
	writer := m.GetSite() + " " + m.GetSender()
	s.extend(writer)
	if len(m.GetItems()) == 0 {
		return
	}

	s.store.do(func(l *store.Store, now time.Time) {
		for _, item := range m.GetItems() {
			if p := item.GetPresences(); p.GetReleased() {
				l.Doubt(p.GetTopic(), writer, s.provisionalWriter(now))
			} else if p != nil {
				l.FromSite(m.GetSite(), writer, p, now)
			}
		}
	})
}

func (s *sites) extend(writer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leases[writer] = time.Now().Add(siteLease)
}

// provisionalWriter returns an invented writer for presences that may be outdated. No message extends its lease, so
// they are removed after siteLease, unless a real writer has sent the topic again.
func (s *sites) provisionalWriter(now time.Time) string {
	writer := "doubtful since " + strconv.FormatInt(now.Unix(), 10)
	s.extend(writer)
	return writer
}

// Subscribed implements [bridge.Receiver].
func (s *sites) Subscribed(group int) { s.Interrupted(group) }

// Interrupted implements [bridge.Receiver].
func (s *sites) Interrupted(group int) {
	s.store.do(func(l *store.Store, now time.Time) {
		s.mu.Lock()
		topics := s.topics[group]
		s.mu.Unlock()
		if len(topics) == 0 {
			return
		}

		writer := s.provisionalWriter(now)
		for topic := range topics { // changes only while the store is locked
			l.Doubt(topic, "", writer)
			s.request(topic)
		}
	})
}

// run keeps the lease of this instance, and ends those of others.
func (s *sites) run(ctx context.Context) error {
	ticker := time.NewTicker(siteInterval)
	defer ticker.Stop()

	for {
		s.bridge.Send(aliveGroup, &meshv1.SiteItem{})
		for _, writer := range s.expired() {
			s.store.do(func(l *store.Store, now time.Time) { l.RemoveWriter(writer, now) })
		}

		ticked := wait.For(ctx, ticker.C)
		if !ticked {
			return nil
		}
	}
}

func (s *sites) expired() (writers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	for writer, end := range s.leases {
		if now.After(end) {
			delete(s.leases, writer)
			writers = append(writers, writer)
		}
	}
	return writers
}
