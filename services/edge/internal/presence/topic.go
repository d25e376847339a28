package presence

import (
	"slices"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// topic is the replica of a topic that has a channel on this edge.
type topic struct {
	name      string
	maxListed int
	members   map[session.Watcher]*listedPresence // channels of this edge; nil if a channel has no presence
	presences map[string]*listedPresence          // all listed presences, by ref
	own       int                                 // number of presences of this edge
	bytes     int                                 // approximate size of a presence_state
	overflow  overflow                            // whether own or bytes is above its limit
	due       time.Time                           // time of the next update; zero for none
	index     int                                 // index in the agenda

	// What the owner has sent, and what the edge has requested from it; see owner.go.
	announced uint64                 // number of the latest [announcement] that has reached the topic
	watch     uint64                 // number of the request; updates with another number are outdated
	watchStep uint64                 // its number among the steps of its stream
	synced    bool                   // the owner has sent its list
	incoming  []*presencev1.Presence // incomplete state
	receiving bool                   // incoming is not complete yet
	tooMany   bool                   // the owner sends only the number
	others    uint64                 // number of presences on other edges, if tooMany

	// Pending updates for clients. show.go sends them, and [topic.relist] switches between list and number.
	newcomers     map[session.Watcher]struct{} // channels that wait for a state
	stateDeadline time.Time                    // time when newcomers receive a state at the latest
	counts        bool                         // clients receive only the number
	blank         bool                         // all clients must empty their lists
	restate       bool                         // all clients must receive a state
	backlogged    bool                         // the last broadcast is still on its way, so changes merge
	recount       bool                         // the number has changed
	joins         []*listedPresence            // since the last diff; some may have left
	leaves        []*listedPresence
	diffed        time.Time // time of the last diff
	counted       time.Time // time of the last count
}

// listedPresence is one presence, on this or on another edge.
type listedPresence struct {
	*presencev1.Presence // immutable

	own        bool
	unverified bool   // of an own presence: only the client vouches for its key
	pending    bool   // the join is not part of a diff yet
	inState    bool   // a state contained it before a diff did
	gone       bool   // it has left
	came       uint64 // order of arrival
}

// enter adds a presence. noDiff means that no client needs a diff, because all receive a
// state later.
func (t *topic) enter(r *listedPresence, noDiff bool) {
	t.presences[r.GetRef()] = r
	t.bytes += r.size()
	if r.own {
		t.own++
	}

	switch {
	case t.counts:
		t.recount = true
	case !noDiff:
		r.pending = true
		t.joins = append(t.joins, r)
	}
}

// exit removes a presence. It returns true if no client has received its join yet.
func (t *topic) exit(r *listedPresence) (cancelled bool) {
	t.remove(r)
	if r.own {
		t.own--
	}
	r.gone = true

	switch {
	case t.counts:
		t.recount = true
	case r.pending && !r.inState:
		return true
	default:
		t.leaves = append(t.leaves, r)
	}
	return false
}

func (t *topic) remove(r *listedPresence) {
	delete(t.presences, r.GetRef())
	t.bytes -= r.size()
}

// putInto adds an own presence to a change for the owner.
func (r *listedPresence) putInto(change *meshv1.TrackChange) {
	change.Put = append(change.Put, r.Presence)
	if r.unverified {
		change.Unverified = append(change.Unverified, r.GetRef())
	}
}

// size returns the approximate size of a presence in a presence_state, in bytes.
func (r *listedPresence) size() int {
	const fixed = len(`"":{"metas":[{"phx_ref":"1234567890123456",}]},`)
	return fixed + len(r.GetKey()) + len(r.GetMeta())
}

// total returns the number of presences in the topic.
func (t *topic) total() uint64 {
	if t.tooMany {
		return t.others + uint64(t.own) //nolint:gosec // not negative
	}
	return uint64(len(t.presences))
}

// forgetChanges removes pending diffs, because all clients receive a complete state.
func (t *topic) forgetChanges() {
	for _, r := range t.joins {
		r.pending = false
	}
	t.joins, t.leaves = nil, nil
}

// unseen reports whether no channel has received anything yet.
func (t *topic) unseen() bool { return len(t.newcomers) == len(t.members) }

// list returns all presences for a state. It marks them as sent, because at least one
// client receives the state before the next diff.
func (t *topic) list() []*listedPresence {
	all := make([]*listedPresence, 0, len(t.presences))
	for _, r := range t.presences {
		r.inState = true
		all = append(all, r)
	}
	return all
}

// takeDiff returns the changes since the last diff. A presence that has left and returned only joins,
// because clients apply the leaves last. That happens if its edge was away from the owner for a moment.
func (t *topic) takeDiff() (joins, leaves []*listedPresence) {
	for _, r := range t.joins {
		if !r.gone {
			r.pending = false
			joins = append(joins, r)
		}
	}

	leaves = slices.DeleteFunc(t.leaves, func(r *listedPresence) bool { return t.presences[r.GetRef()] != nil })
	t.joins, t.leaves = nil, nil
	return joins, leaves
}
