package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// siteKeyTime is the minimum time for which the key of a publish of another site is known.
const siteKeyTime = 2 * ownership.Lately

// siteKeys recognizes duplicates among the publishes of other sites. After a view change, the owner of a topic can
// receive the same publish over the bridge and from a previous owner.
//
// The keys are kept in two generations, so that they need no timestamps: new keys enter recent, and expire replaces
// earlier with it. remember needs the lock of the topic's group, and expire needs exclusive access.
type siteKeys struct {
	recent, earlier [ring.Groups]map[siteKey]bool
	since           time.Time // when the generation in recent began
}

type siteKey struct{ topic, key string }

// expire forgets keys after siteKeyTime to twice that time.
func (s *siteKeys) expire(now time.Time) {
	if now.Sub(s.since) >= siteKeyTime {
		*s = siteKeys{earlier: s.recent, since: now}
	}
}

// remember records the key of r, and reports whether it was known.
func (s *siteKeys) remember(r publish.Request) bool {
	key := siteKey{r.Topic(), pushkey.Whole(r.Publish)}
	known := s.recent[r.Group][key] || s.earlier[r.Group][key]

	if s.recent[r.Group] == nil {
		s.recent[r.Group] = map[siteKey]bool{}
	}
	s.recent[r.Group][key] = true
	return known
}
