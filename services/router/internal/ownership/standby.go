package ownership

import (
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const (
	// StandbyTime is the time for which a peer must reach more of the history store before this router gives up its
	// topics. Routers notice the failure and the return of the same server at different times, but within this one.
	StandbyTime = 5 * time.Second
	// A router takes its topics back when it has reached the store for a pause. The pause doubles each time that
	// the router fails again within calmTime, so that a loose cable does not keep moving topics.
	firstPause = 2 * time.Second
	lastPause  = 64 * time.Second
	calmTime   = 10 * time.Minute
)

// Reach says how much of the history store this router can use.
type Reach struct {
	Needed  bool   // some topic keeps its history in a store
	Percent uint32 // of the primaries, which respond
}

// Standby decides whether this router leaves its topics to peers that reach more of the history store.
//
// It only compares. A store that is down, full or without a shard is so for all routers, and moves no topic.
// The router with the best reach never stands by, so the view keeps an owner. Peers that report nothing count
// as reaching nothing.
//
// The router changes between two states, and waits before each change, so that a short failure moves no topic:
//   - It may own topics until it has been behind, reaching less of the store than a peer, for [StandbyTime].
//     If it is not ready, it does not wait.
//   - It stands by until it has kept up with its peers for the pause. If no topic needs the store, or the view has no
//     other router, it does not wait.
type Standby struct {
	members *Members
	owners  *Owners

	reach       uint32        // in percent, as last reported to the peers
	active      bool          // this router stands by
	reasonSince time.Time     // since when each update has found a reason to change the state; otherwise zero
	pause       time.Duration // the wait before it takes topics back; zero until it has had to give some up
	returnedAt  time.Time     // when it last took them back
}

// NewStandby returns the state of a router that may own topics.
func NewStandby(m *Members, o *Owners) *Standby { return &Standby{members: m, owners: o} }

// Active reports whether this router must own no topics.
func (s *Standby) Active() bool { return s.active }

// Update follows the reach of this router and of its peers. edges are those of this router.
func (s *Standby) Update(own Reach, edges publish.Edges, now time.Time) {
	if own.Percent != s.reach {
		s.reach = own.Percent
		s.owners.peers.SendAll(s.report())
	}

	hasPeers, behind := s.compareReach(edges)
	switch {
	case !own.Needed || !hasPeers: // topics without a history need an owner too
		s.setActive(false, now)
	case s.active:
		// While nobody reaches the store, topics that have moved stay where they are. But a router that has never
		// given any up must become ready, as it would after a later start, or a deployment waits for the store.
		mayReturn := s.reach > 0 || s.pause == 0
		recovered := !behind && mayReturn
		s.trackReason(recovered, now)
		if recovered && now.Sub(s.reasonSince) >= s.pause {
			s.setActive(false, now)
		}
	case behind && s.members.Self() != StateReady: // it has no topics yet, so none moves
		s.setActive(true, now)
	default:
		s.trackReason(behind, now)
		if behind && now.Sub(s.reasonSince) >= StandbyTime {
			s.choosePause(now)
			s.setActive(true, now)
		}
	}
}

// choosePause sets the pause for the standby that begins now.
func (s *Standby) choosePause(now time.Time) {
	if now.Sub(s.returnedAt) >= calmTime {
		s.pause = 0
	}
	s.pause = min(max(2*s.pause, firstPause), lastPause)
}

// compareReach reports whether the view has other routers, and whether one of them would serve the topics better.
// A router that some edges cannot reach would not.
func (s *Standby) compareReach(edges publish.Edges) (hasPeers, behind bool) {
	for _, r := range s.owners.Ring.Members() {
		if r.ID == s.owners.Self {
			continue
		}
		hasPeers = true

		peer := s.owners.peers[r.ID]
		if !behind && peer.Reports.StoreReach > s.reach {
			behind = s.active || peer.Edges.Cover(edges)
		}
	}
	return hasPeers, behind
}

// trackReason records whether the reason to change the state holds. One update without it restarts the wait.
func (s *Standby) trackReason(holds bool, now time.Time) {
	if !holds {
		s.reasonSince = time.Time{}
	} else if s.reasonSince.IsZero() {
		s.reasonSince = now
	}
}

func (s *Standby) setActive(active bool, now time.Time) {
	if s.active && !active {
		s.returnedAt = now
	}
	s.active = active
	s.reasonSince = time.Time{}
}

func (s *Standby) report() *meshv1.PeerRequest {
	return &meshv1.PeerRequest{StoreReach: &meshv1.StoreReach{Percent: s.reach}}
}

// LinkUp reports the reach of this router over a new link.
func (s *Standby) LinkUp(id string) {
	if s.reach > 0 {
		s.owners.peers.Send(id, s.report())
	}
}

// Reported records the reach of a peer.
func (s *Standby) Reported(peer string, reach *meshv1.StoreReach) {
	reports := s.owners.peers[peer].Reports
	reports.StoreReach = reach.GetPercent()
	s.owners.peers.SetReports(peer, reports)
}
