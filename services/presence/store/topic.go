package store

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/ordered"
	"github.com/skein-mesh/skein/internal/stepwise"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// topic contains the presences and the watchers of a topic.
type topic struct {
	name      string
	refs      map[string]*entry   // by ref
	keys      map[string][]*entry // by key, in the order of arrival
	order     ordered.Keys        // of keys
	arrivals  list                // all entries, in the order of arrival
	shares    map[*Edge]*share
	sinks     map[*Subscription]struct{}
	maxListed int       // limit for the list, as last set by an edge; 0 before that
	counts    bool      // there are more presences than that, so edges receive only counts
	counted   time.Time // time of the last count
	synced    bool
	since     time.Time // time when it started to wait for edges
	deadline  time.Time // time after which it waits only for edges that are still reporting
	sites     sites
}

// entry is one presence.
type entry struct {
	*presencev1.Presence // immutable

	topic *topic
	edge  *Edge     // edge of the channel; nil while the presence is held
	round uint64    // stream number of the last report
	until time.Time // timeout of a held presence
	links [lists]links

	unverified bool // only the client vouches for the key, so it does not count as an online user
}

// delta is one change of a topic.
type delta struct {
	by     *Edge // edge of the joins and leaves; may be nil
	joins  []*entry
	leaves []*entry // of edge by
	freed  []*entry // held presences that ended
}

func (d *delta) empty() bool { return len(d.joins)+len(d.leaves)+len(d.freed) == 0 }

// at returns the topic with a name, and creates it if necessary.
func (l *Store) at(name string) *topic {
	t := l.topics[name]
	if t == nil {
		t = &topic{
			name: name, refs: map[string]*entry{}, keys: map[string][]*entry{},
			shares: map[*Edge]*share{}, sinks: map[*Subscription]struct{}{},
		}
		l.topics[name] = t
	}
	return t
}

// clean removes a topic that is not used.
func (l *Store) clean(t *topic) {
	if !t.used() && l.topics[t.name] == t {
		l.closeSites(t)
		delete(l.topics, t.name)
		l.unsynced.Remove(t.deadline.UnixNano(), t)
		delete(l.counting, t)
		delete(l.fitting, t)
	}
}

// orderedKeys is the number of keys from which a topic keeps them in order. Otherwise the first [Store.List] would
// sort all of them in one step.
const orderedKeys = 5000

// add adds a presence.
func (l *Store) add(t *topic, s *share, p *presencev1.Presence, unverified bool) *entry {
	l.budget.Spend(stepwise.Change)
	r := &entry{Presence: p, topic: t, edge: s.edge, round: s.edge.round, unverified: unverified}
	t.refs[p.GetRef()] = r
	t.keys[p.GetKey()] = append(t.keys[p.GetKey()], r)
	t.order.Add(p.GetKey())
	if len(t.keys) == orderedKeys {
		t.order.Range(maps.Keys(t.keys), "", "") // the first call builds the index; its result is not needed
	}
	t.arrivals.pushBack(ofTopic, r)
	s.reported.pushBack(ofShare, r)
	if !unverified {
		l.online[p.GetKey()]++
	}

	if s.edge.site {
		t.sites.entries++
	}
	s.entries++
	s.edge.entries++
	l.stats.Presences++
	return r
}

// pointersPerLook is the number of adjacent pointers whose comparison costs a [stepwise.Look].
const pointersPerLook = 64

// drop removes a presence.
func (l *Store) drop(t *topic, r *entry) {
	delete(t.refs, r.GetRef())
	t.arrivals.remove(ofTopic, r)

	key := r.GetKey()
	l.budget.Spend(stepwise.Change + len(t.keys[key])/pointersPerLook)
	same := slices.DeleteFunc(t.keys[key], func(o *entry) bool { return o == r })
	if len(same) > 0 {
		t.keys[key] = same
	} else {
		delete(t.keys, key)
		t.order.Remove(key)
	}

	if !r.unverified {
		l.online[key]--
	}
	if l.online[key] == 0 {
		delete(l.online, key)
	}

	if r.edge != nil {
		l.disown(t, r)
	} else {
		l.stats.Moving--
	}
	l.stats.Presences--
}

// outdated reports whether s has presences that were last reported before a round.
func (s *share) outdated(round uint64) bool {
	return s.reported.first != nil && s.reported.first.round < round
}

// dropOf removes and returns the presences of s that were last reported before a round.
func (l *Store) dropOf(t *topic, s *share, round uint64) (dropped []*entry) {
	for s.outdated(round) {
		dropped = append(dropped, s.reported.first)
		l.drop(t, s.reported.first)
	}
	return dropped
}

// dropSome is like dropOf, but stops when the step is full.
func (l *Store) dropSome(t *topic, s *share, round uint64) (dropped []*entry) {
	for s.outdated(round) && l.budget.Left() {
		dropped = append(dropped, s.reported.first)
		l.drop(t, s.reported.first)
	}
	return dropped
}

// allRounds makes [Store.dropOf] remove all presences.
const allRounds = math.MaxUint64

// disown removes a presence from the counts of its edge. r.edge is still needed for the
// update.
func (l *Store) disown(t *topic, r *entry) {
	if r.edge.site {
		t.sites.entries--
	}

	s := t.shares[r.edge]
	s.reported.remove(ofShare, r)
	s.entries--
	r.edge.entries--
}

// keepMoving keeps the presence of a moving client for a while. It returns false if the key is
// online elsewhere, so that the presence can be removed.
func (l *Store) keepMoving(t *topic, r *entry, now time.Time) bool {
	if len(t.keys[r.GetKey()]) > 1 {
		return false
	}

	l.disown(t, r)
	r.edge, r.until = nil, now.Add(MoveTime)
	l.moving = append(l.moving, r)
	l.stats.Moving++
	return true
}

// hasMoving reports whether the topic holds the presence of a moving client.
func (t *topic) hasMoving() bool {
	for _, r := range t.refs {
		if r.edge == nil {
			return true
		}
	}
	return false
}

// movingOf returns the held presence with a key, or nil. It is the only one with that key, because the next one
// replaces it.
func (t *topic) movingOf(key string) *entry {
	if same := t.keys[key]; len(same) == 1 && same[0].edge == nil {
		return same[0]
	}
	return nil
}

// entries returns the presences without those of one edge, in the order of arrival.
func (t *topic) entries(without *Edge) []*entry {
	entries := make([]*entry, 0, len(t.refs))
	for r := range t.arrivals.all(ofTopic) {
		if r.edge == nil || r.edge != without {
			entries = append(entries, r)
		}
	}
	return entries
}
