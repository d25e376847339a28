package sites

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
)

// retryTime is the time between two attempts to invalidate histories.
const retryTime = 2 * time.Second

// stored tracks gaps in the histories of a store. A store that all sites share has no gaps,
// because each site appends its own publishes. Any other store outlives the router that
// notices a gap, so the router must write the gap into it.
type stored struct {
	others        map[string]struct{}        // sites in which a router has another store, or none
	separate      atomic.Bool                // others is not empty
	gaps, written [ring.Groups]atomic.Uint64 // how many were noticed, and how many of these the store has
	first         sync.Once
	invalidations atomic.Uint64
	failed        time.Time // only Run uses it
}

// memory is the identity of histories in the memory of routers.
const memory = "memory"

func (s *Sites) storeIdentity() string {
	if s.c.Store == nil {
		return memory
	}
	return s.c.Store.Identity()
}

// Shares reports whether all known routers of a site have the store of this router.
func (s *Sites) Shares(site string) bool {
	own := s.storeIdentity()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.senders.allUse(site, own)
}

// AwaitStore waits briefly for the identity of the store, so that the first status has it.
func (s *Sites) AwaitStore() {
	for end := time.Now().Add(2 * tickInterval); s.storeIdentity() == "" && time.Now().Before(end); {
		<-time.After(10 * time.Millisecond)
	}
}

// Lacks reports whether the history of a topic may lack a message, without a gap in its place.
func (s *Sites) Lacks(topic string) bool { return s.stored.lacks(ring.Group(topic)) }

func (s *stored) lacks(group int) bool {
	return s.separate.Load() && s.written[group].Load() != s.gaps[group].Load()
}

func (s *stored) noteGap(group int) { s.gaps[group].Add(1) }

func (s *stored) noteGapInAllGroups() {
	for group := range ring.Groups {
		s.noteGap(group)
	}
}

func (s *stored) pending() bool {
	for group := range ring.Groups {
		if s.lacks(group) {
			return true
		}
	}
	return false
}

// compare records the stores of the routers of another site. The site stays separate until all gaps
// are written. The caller holds the mutex of [Sites].
func (s *stored) compare(site string, stores []string, own string) {
	switch {
	case own == memory || own == "":
	case slices.ContainsFunc(stores, func(other string) bool { return other != own && other != "" }):
		s.others[site] = struct{}{}
	case slices.Contains(stores, own) && !s.pending():
		delete(s.others, site)
	}

	s.separate.Store(len(s.others) > 0)
}

// invalidate writes the gaps into the store, also for the topics of other routers: this
// router may have owned them during the gap. Its status makes them read their positions.
func (s *Sites) invalidate(ctx context.Context) {
	if !s.stored.pending() || time.Since(s.stored.failed) < retryTime {
		return
	}

	// A gap that is noticed during the call must stay pending, so only these counts become written.
	var gaps [ring.Groups]uint64
	for group := range gaps {
		gaps[group] = s.stored.gaps[group].Load()
	}
	due := func(group int) bool { return gaps[group] != s.stored.written[group].Load() }

	if err := s.c.Store.Invalidate(ctx, func(topic string) bool { return due(ring.Group(topic)) }); err != nil {
		s.stored.failed = time.Now()
		s.c.Log.WarnContext(ctx, "cannot invalidate histories that may lack messages of other sites, retrying", "err", err)
		return
	}

	s.stored.invalidations.Add(1)
	for group := range gaps {
		if due(group) {
			s.stored.written[group].Store(gaps[group])
			s.c.Router.SiteInterrupted(group)
		}
	}
}
