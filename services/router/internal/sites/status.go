package sites

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Status returns the status that the bridge sends every second. last is set if the router stops, and has sent all.
func (s *Sites) Status(last bool) *meshv1.SiteStatus {
	status := &meshv1.SiteStatus{
		Routers: s.routers(), Ended: last && !s.stored.pending(), Store: s.storeIdentity(), Invalidations: s.stored.invalidations.Load(),
		Rules: s.c.Rules(),
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	status.Senders = s.senders.open()
	return status
}

func (s *Sites) routers() (processes []string) {
	for _, m := range s.c.Members.Members() {
		if m.Role == cluster.RoleRouter {
			processes = append(processes, Process(m))
		}
	}
	return processes
}

// ReceiveStatus handles the status of a router of any site. It returns true for a new router,
// which waits for a response.
func (s *Sites) ReceiveStatus(m *meshv1.SiteMessage) bool {
	from := name{m.GetSite(), m.GetSender()}
	status := m.GetStatus()
	now := time.Now()
	sameSite := from.site == s.self.site
	foreign := sameSite && !slices.Contains(s.routers(), from.process) &&
		!slices.Contains(status.GetRouters(), s.self.process)

	s.mu.Lock()
	before := s.senders.status(from)
	gap := s.senders.receive(from, status, now)
	if gap {
		s.stored.noteGapInAllGroups() // before compare can forget the store of the sender
	}

	knownFor := now.Sub(s.senders[from].first)
	if from == s.self {
		s.reached = time.UnixMicro(int64(m.GetSentUs())) //nolint:gosec // a time
	} else if !sameSite {
		s.stored.compare(from.site, s.senders.stores(from.site), s.storeIdentity())
	}
	s.mu.Unlock()

	if gap {
		s.lostSenders(from.site)
	}

	isPeer := sameSite && from != s.self
	hasInvalidated := before != nil && status.GetInvalidations() != before.GetInvalidations()
	switch {
	case foreign && knownFor > meetTime:
		s.c.Bridge.Warn(checks.SiteNameReused.Finding(checks.Details{
			Subject: from.site,
			Text:    fmt.Sprintf("router %s has the same site name %q, but is not a member of this site", from.process, from.site),
			Meaning: "Routers with the same site name ignore each other's messages on the bridge.",
			Advice:  "Give each site its own name in the option site. If the routers belong to one site, check the option join and the network between them.",
		}))
	case isPeer && hasInvalidated: // it has written gaps into the store, also for the topics of this router
		for group := range ring.Groups {
			s.c.Router.SiteInterrupted(group)
		}
	}
	return before == nil && from != s.self
}

// expireSenders handles the routers that have just become unresponsive.
func (s *Sites) expireSenders(now time.Time) {
	s.mu.Lock()
	sites := s.senders.expire(now)
	if !s.cutOff() {
		s.senders.countSilence(tickInterval)
	}
	if len(sites) > 0 {
		s.stored.noteGapInAllGroups() // before compare can forget their stores
	}
	s.mu.Unlock()

	s.lostSenders(sites...)
}

// lostSenders handles the gap that routers of these sites may have caused. A router of this site sends this one no
// publishes over the bridge. It may only have failed to store what it received, and the callers note that in s.stored.
func (s *Sites) lostSenders(sites ...string) {
	if i := slices.IndexFunc(sites, func(site string) bool { return site != s.self.site }); i >= 0 {
		s.c.Log.Warn("router of another site was unresponsive, its messages may be lost", "site", sites[i])
		for group := range ring.Groups {
			s.Interrupted(group)
		}
	}
}

// Alone reports whether this router has received its own status for a while, and receives none of another site.
func (s *Sites) Alone() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for from, other := range s.senders {
		if from.site != s.self.site && !other.unresponsive {
			return false
		}
	}

	own := s.senders[s.self]
	return own != nil && own.status != nil && !own.unresponsive && time.Since(own.first) > statusTimeout
}

// Locate implements [ownership.Sites]. While the bridge is down or new, unknown routers may belong to any site.
func (s *Sites) Locate(routers []ring.Member) (remote, connected bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.senders[s.self]
	remote = s.senders.status(s.self) == nil || own.unresponsive || time.Since(own.first) < meetTime

	for from, other := range s.senders {
		isSender := func(r ring.Member) bool {
			sameProcess := from.process == Process(cluster.Member{ID: r.ID, Incarnation: r.Incarnation})
			anyIncarnation := r.Incarnation == 0 && strings.HasPrefix(from.process, r.ID+"/")
			return sameProcess || anyIncarnation
		}
		if slices.ContainsFunc(routers, isSender) {
			if from.site == s.self.site {
				return false, false
			}
			remote = true
			connected = connected || !other.unresponsive
		}
	}
	return remote, connected
}

// Relays implements [ownership.Sites].
func (s *Sites) Relays() bool { return s.c.Bridge.Problem() == "" && !s.Alone() }

// WithOtherRules returns the other sites in which a running router has other rules than this one, sorted.
func (s *Sites) WithOtherRules() (sites []string) {
	own := s.c.Rules()
	s.mu.Lock()
	defer s.mu.Unlock()

	for from, other := range s.senders {
		rules := other.status.GetRules()
		runsElsewhere := from.site != s.self.site && !other.unresponsive
		if runsElsewhere && rules != "" && rules != own {
			sites = append(sites, from.site)
		}
	}

	slices.Sort(sites)
	return slices.Compact(sites)
}
