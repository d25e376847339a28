package ownership

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const (
	// ReleaseTimeout is the maximum time for which a new owner waits for previous owners.
	ReleaseTimeout = time.Second
	// Lately is the time for which a router still counts as a recent owner.
	Lately = 5 * time.Second
	// maxEarlier is the maximum number of earlier views to remember.
	maxEarlier = 16
)

// Owners selects the owner of a topic. A new owner must not order messages until every
// previous owner has released the topic or is disconnected.
//
// Each call of [Owners.Adopt] begins two waits, which end independently:
//   - As a new owner, this router keeps the replaced view in earlierViews, and orders no topic whose owner there may
//     still do so. [Owners.Converge] ends that wait, after [ReleaseTimeout] at the latest.
//   - As a previous owner, it waits for the fence of [Owners.Release], and then sends its own release.
//
// The same view can return after another one, in which a peer has ordered other topics. A release therefore counts for
// only one adoption of its view.
type Owners struct {
	// Other packages only read these fields.
	Self       string    // id of this router
	Ring       ring.Ring // of the current view
	Before     ring.Ring // of the previous view
	Gone       string    // the router that was removed, if there is no other difference between the two
	Adopted    time.Time // when Ring became current
	Views      uint64    // number of adopted views
	Unreleased time.Time // when another router last may have ordered topics of this one

	// Isolated is set while this router is cut off. It keeps its topics, but orders nothing.
	Isolated bool
	// Tolerated is set with Isolated while the silence is too short for others to have taken over. The router still
	// orders nothing, but publishes may wait longer. See [Isolation.Tolerated].
	Tolerated bool

	peers        publish.Peers
	earlierViews []ring.Ring        // views whose owners may not have released their topics
	recentViews  []pastView         // views that may have ended less than Lately ago
	releases     map[string]release // the latest one of each peer
	releaseSent  bool               // this router has sent its release of Ring
	streamEnded  bool               // the stream of an owner has ended since the last call of Converge
}

type pastView struct {
	ring  ring.Ring
	ended time.Time
}

// release is a peer's report that its receivers have processed all messages that it ordered before it adopted a view.
type release struct {
	view     uint64
	outdated bool // this router has adopted another view since, so the peer must release again
}

// NewOwners returns the owners of an empty view.
func NewOwners(self string, p publish.Peers) *Owners {
	return &Owners{Self: self, peers: p, releases: map[string]release{}}
}

// Adopt makes next the current view.
func (o *Owners) Adopt(next ring.Ring, now time.Time) {
	excess := max(len(o.earlierViews)-maxEarlier+1, 0)
	o.earlierViews = append(o.earlierViews[excess:], o.Ring)
	o.recentViews = slices.DeleteFunc(o.recentViews, func(v pastView) bool { return now.Sub(v.ended) >= Lately })
	o.recentViews = append(o.recentViews, pastView{o.Ring, now})

	o.Before = o.Ring
	o.Gone = onlyRemoved(o.Ring, next)
	o.Ring = next
	o.Adopted = now
	o.releaseSent = false
	o.Views++

	// A peer that adopted next before this router may already have released it. That release stays valid.
	for id, r := range o.releases {
		r.outdated = r.outdated || r.view != next.Hash()
		o.releases[id] = r
	}
}

// onlyRemoved returns the id of the router that after lacks, if that is the only difference, or else "".
func onlyRemoved(before, after ring.Ring) string {
	stays := func(m ring.Member) bool { return slices.Contains(after.Members(), m) }
	gone := slices.DeleteFunc(slices.Clone(before.Members()), stays)
	if len(gone) != 1 || len(after.Members())+1 != len(before.Members()) {
		return ""
	}
	return gone[0].ID
}

// Owns reports whether this router owns a topic in the current view.
func (o *Owners) Owns(topic string) bool { return o.Ring.Owner(topic) == o.Self }

// OwnedLately reports whether it owns the topic, or did so less than [Lately] ago.
func (o *Owners) OwnedLately(topic string, now time.Time) bool {
	return o.Owns(topic) || slices.ContainsFunc(o.recentViews, func(v pastView) bool {
		return now.Sub(v.ended) < Lately && v.ring.Owner(topic) == o.Self
	})
}

// MayOrder reports whether this router owns a topic, and no previous owner still orders it.
func (o *Owners) MayOrder(topic string) bool {
	for _, r := range o.earlierViews {
		if o.blocks(r.Owner(topic)) {
			return false
		}
	}
	return !o.Isolated && o.Owns(topic)
}

// blocks reports whether a router may still order messages under an earlier view.
func (o *Owners) blocks(id string) bool {
	return o.peers[id].Link != nil && !o.hasReleased(id)
}

// hasReleased reports whether a peer has released its topics for this adoption of the current view.
func (o *Owners) hasReleased(id string) bool {
	return o.releases[id] == release{view: o.Ring.Hash()}
}

func (o *Owners) ownedEarlier(id string) bool {
	return slices.ContainsFunc(o.earlierViews, func(r ring.Ring) bool { return r.Has(id) })
}

// Converge forgets the earlier views when all their owners have released their topics, or after [ReleaseTimeout].
// It sets Unreleased whenever another router may be ordering the same topics, so that the logs look for its appends.
func (o *Owners) Converge(now time.Time) {
	if o.Ring.Has(o.Self) && o.mayBeSuspected() {
		o.Unreleased = now
	}
	o.streamEnded = false

	for id := range o.peers {
		if !o.ownedEarlier(id) || !o.blocks(id) {
			continue
		}
		if now.Sub(o.Adopted) < ReleaseTimeout {
			return
		}
		o.Unreleased = now
	}
	o.earlierViews = nil
}

// mayBeSuspected reports whether another owner may have removed this router from its view since the last Converge.
func (o *Owners) mayBeSuspected() bool {
	return o.streamEnded || slices.ContainsFunc(o.Ring.Members(), o.unheard)
}

// unheard reports whether another router has no stream to this one. It then takes over the topics of this
// router, even if the other direction works.
func (o *Owners) unheard(r ring.Member) bool { return r.ID != o.Self && o.peers[r.ID].Hello == nil }

// Converged reports whether the wait for the previous owners is over.
func (o *Owners) Converged() bool { return len(o.earlierViews) == 0 }

// Release sends a fence. When it has returned, it releases the topics that this router owned
// before the current view.
func (o *Owners) Release(fences *Fences, now time.Time) {
	views := o.Views
	fences.Begin(now, func() {
		if o.Views != views { // the later view needs its own fence
			return
		}

		o.releaseSent = true
		for id := range o.peers {
			o.LinkUp(id)
		}
	})
}

// LinkUp repeats the release for a new link.
func (o *Owners) LinkUp(id string) {
	if hash := o.Ring.Hash(); o.releaseSent && hash != 0 {
		o.peers.Send(id, &meshv1.PeerRequest{Released: hash})
	}
}

// Released records the release of a peer.
func (o *Owners) Released(id string, view uint64) { o.releases[id] = release{view: view} }

// ViewOf returns the hash of the last view that a peer has released, or 0.
func (o *Owners) ViewOf(id string) uint64 { return o.releases[id].view }

// InboundDown forgets the release of a peer whose stream has ended.
func (o *Owners) InboundDown(id string) {
	_, released := o.releases[id]
	if released && o.Ring.Has(id) {
		o.streamEnded = true
	}
	delete(o.releases, id)
}

// Active reports whether a peer may order messages. A router that is joining or has left as
// planned does not.
func (o *Owners) Active(id string) bool {
	if o.Ring.Has(id) {
		return true
	}
	return !o.hasReleased(id) && o.ownedEarlier(id)
}

// Agreed reports whether all connected owners have adopted the current view.
func (o *Owners) Agreed() bool {
	return !slices.ContainsFunc(o.Ring.Members(), func(m ring.Member) bool {
		return o.peers[m.ID].Hello != nil && o.releases[m.ID].view != o.Ring.Hash()
	})
}
