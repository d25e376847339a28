package exchange

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// A site is a set of routers that reach each other. Bridges connect sites. The owner of a
// topic sends each publish of its site to the other sites, and orders the publishes that
// arrive from there like all others.

// Bridge exchanges publishes with the other sites. Its methods are called with a lock of
// the exchange held and must only queue.
type Bridge interface {
	// Send sends a publish, which does not change any more. Publishes of one topic belong to
	// the same group, and keep their order.
	Send(group int, p *meshv1.Publish)
	// Receives reports whether this router receives the publishes of a group. If it does
	// not, it will soon. While the other sites are unreachable, the result is true.
	Receives(group int) bool
}

const (
	// ownerOverlap is the time for which a previous owner still passes on publishes of other
	// sites, because the next owner may not receive them yet.
	ownerOverlap = ownership.Lately
	// siteKeyTime is the minimum time for which the key of a publish is known.
	siteKeyTime = 2 * ownerOverlap
)

// siteKeys has the keys of the latest publishes of other sites, because two routers can pass on
// the same one.
type siteKeys struct {
	recent, earlier [ring.Groups]map[siteKey]bool
	since           time.Time // time when recent was empty
}

type siteKey struct{ topic, key string }

// expire forgets keys after siteKeyTime to twice that time.
func (s *siteKeys) expire(now time.Time) {
	if now.Sub(s.since) >= siteKeyTime {
		*s = siteKeys{earlier: s.recent, since: now}
	}
}

// repeated records the key of r, and reports whether it was known.
func (s *siteKeys) repeated(r publish.Request) bool {
	key := siteKey{r.Topic(), string(r.GetKey())}
	known := s.recent[r.Group][key] || s.earlier[r.Group][key]
	if s.recent[r.Group] == nil {
		s.recent[r.Group] = map[siteKey]bool{}
	}
	s.recent[r.Group][key] = true
	return known
}

// PublishFromSite handles a publish of another site, which needs a key. Several routers
// receive it; only the owner of the topic and its predecessor continue.
func (x *Exchange) PublishFromSite(m *meshv1.Publish) {
	if x.OwnedLately(m.GetBroadcast().GetTopic()) {
		x.Publish(FromSite, nil, m)
	}
}

// OwnedLately reports whether this router owns a topic, or did so in the last five seconds.
func (x *Exchange) OwnedLately(topic string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.owners.OwnedLately(topic, x.opts.Now())
}

// Interests reports for each group of topics whether this router has subscribers or a history
// of one of its topics.
func (x *Exchange) Interests() (groups [ring.Groups]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for g := range groups {
		groups[g] = x.audience.Needs(g) || x.logs.Needs(g)
	}
	return groups
}

// SiteInterrupted reports that publishes of other sites may be lost. Subscribers that resume
// reload, and backends subscribe again.
func (x *Exchange) SiteInterrupted(group int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.logs.Interrupt(group)
	x.audience.Interrupt(group, func(topic string) bool { return x.opts.Store != nil && x.logs.Has(topic) })
}
