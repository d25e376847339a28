package presence

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// CountInterval is the minimum time between two presence_count events of a topic.
const CountInterval = time.Second

// stepPresences is the maximum number of presences in one message to an owner.
const stepPresences = 200

// port is the stream to one presence instance, whose messages are called steps. Its methods must not block.
type port interface {
	send(s *meshv1.TrackStep)
	// progress returns the number of steps so far, and of those that the instance has acknowledged.
	progress() (sent, taken uint64)
}

// core makes all decisions; see the package documentation. It is not safe for concurrent use.
//
// enter, track, untrack and leave send their change to the owner. They end with [core.plan], which schedules the update
// for the clients. [topic.relist] decides whether these receive the list or only the number of presences.
type core struct {
	cfg       Config
	refs      refs
	topics    map[string]*topic
	agenda    agenda
	view      ring.Ring       // the ready presence instances
	ports     map[string]port // by id of the instance
	watches   uint64          // number of the latest request for the list of an owner
	arrived   uint64          // number of presences so far, which gives each its order of arrival
	presences int             // in all replicas
	counts    counts
	counted   counted

	// pause lets other callers use the core in the middle of a [walk].
	pause func()

	announcement announcement // the latest one
	occupancies  occupancies
	index        *searchIndex // nil before the first search
}

func newCore(cfg Config) *core {
	return &core{cfg: cfg, refs: newRefs(), topics: map[string]*topic{}, ports: map[string]port{}, pause: func() {}}
}

// ownerPort returns the stream to the owner of a name, or nil.
func (c *core) ownerPort(name string) port { return c.ports[c.view.Owner(name)] }

// enter adds the channel w to a topic. p is its presence, or nil.
func (c *core) enter(name string, w session.Watcher, maxListed int, p *localPresence, now time.Time) {
	t := c.topics[name]
	var change meshv1.TrackChange
	if t == nil {
		t = &topic{
			name: name, maxListed: maxListed, presences: map[string]*listedPresence{},
			members: map[session.Watcher]*listedPresence{}, newcomers: map[session.Watcher]struct{}{},
			announced: c.announcement.number,
		}
		c.topics[name] = t
		t.stateDeadline = now.Add(c.cfg.StateWait)
		c.requestState(t, &change)
	}
	if t.maxListed != maxListed { // A reload has changed it, and a busy topic may never be empty.
		t.maxListed = maxListed
		c.requestState(t, &change)
		t.relist()
	}
	if _, known := t.members[w]; !known {
		t.members[w] = nil
		t.newcomers[w] = struct{}{}
	}
	if p != nil {
		c.setPresence(t, w, p, &change)
	}
	c.sendChange(t, &change)
	c.plan(t)
}

// track sets or replaces the presence of w.
func (c *core) track(name string, w session.Watcher, p *localPresence) {
	t := c.topics[name]
	if t == nil {
		return
	}
	if _, known := t.members[w]; !known {
		return
	}
	var change meshv1.TrackChange
	c.setPresence(t, w, p, &change)
	c.sendChange(t, &change)
	c.plan(t)
}

// untrack removes the presence of w.
func (c *core) untrack(name string, w session.Watcher) {
	t := c.topics[name]
	if t == nil || t.members[w] == nil {
		return
	}
	r := t.members[w]
	t.members[w] = nil
	c.rekey(w, r, nil)
	c.exit(t, r)
	c.sendChange(t, &meshv1.TrackChange{Gone: []string{r.GetRef()}})
	t.relist()
	c.plan(t)
}

// leave removes the channel w from a topic. If its client moves to another edge, the
// owner of the topic decides when the presence ends. Without a connection to the owner,
// it ends immediately.
func (c *core) leave(name string, w session.Watcher, moving bool) {
	t := c.topics[name]
	if t == nil {
		return
	}
	r, known := t.members[w]
	if !known {
		return
	}
	delete(t.members, w)
	c.rekey(w, r, nil)
	delete(t.newcomers, w)
	var change meshv1.TrackChange
	switch {
	case r == nil:
	case moving && c.portOf(t) != nil:
		c.disown(t, r)
		change.Moving = []string{r.GetRef()}
	default:
		c.exit(t, r)
		change.Gone = []string{r.GetRef()}
	}
	change.Unwatch = len(t.members) == 0
	c.sendChange(t, &change)
	if change.GetUnwatch() {
		c.forget(t)
		return
	}
	t.relist()
	c.plan(t)
}

// setPresence sets the presence of w, with a new ref.
func (c *core) setPresence(t *topic, w session.Watcher, p *localPresence, change *meshv1.TrackChange) {
	next := &presencev1.Presence{Key: p.key, Ref: c.refs.next(), Meta: p.meta}
	if old := t.members[w]; old != nil {
		if old.GetKey() == p.key {
			next.RefPrev = old.GetRef()
		}
		c.exit(t, old)
		change.Gone = append(change.Gone, old.GetRef())
	}

	r := c.add(t, next, true, false)
	r.unverified = p.unverified
	c.rekey(w, t.members[w], r)
	t.members[w] = r
	r.putInto(change)
	t.relist()
}

func (c *core) add(t *topic, p *presencev1.Presence, own, noDiff bool) *listedPresence {
	c.arrived++
	r := &listedPresence{Presence: p, own: own, came: c.arrived}
	t.enter(r, noDiff)
	c.presences++
	return r
}

func (c *core) exit(t *topic, r *listedPresence) {
	if t.exit(r) {
		c.counts.cancelled++
	}
	c.presences--
}

// disown turns a presence of this edge into one of another edge. If the topic is only
// counted, the presence itself is removed.
func (c *core) disown(t *topic, r *listedPresence) {
	r.own = false
	t.own--
	if t.tooMany {
		t.remove(r)
		t.others++
		c.presences--
	}
}

// forget removes the replica of a topic without channels.
func (c *core) forget(t *topic) {
	c.presences -= len(t.presences)
	delete(c.topics, t.name)
	c.counted.forget(t)
	t.newcomers, t.restate, t.recount = nil, false, false
	t.blank, t.overflow = false, overflow{}
	t.joins, t.leaves = nil, nil
	c.plan(t)
}

// sendChange sends a change to the owner of a topic. If the owner is not connected,
// attach sends everything later.
func (c *core) sendChange(t *topic, change *meshv1.TrackChange) {
	p := c.portOf(t)
	isEmpty := !change.GetUnwatch() && change.GetWatch() == 0 &&
		len(change.GetPut())+len(change.GetGone())+len(change.GetMoving()) == 0
	if p == nil || isEmpty {
		return
	}
	change.Topic = t.name
	p.send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Change{Change: change}})
	if change.GetWatch() != 0 {
		t.watchStep, _ = p.progress()
	}
}

// requestState adds a request for the presences of other edges to a change.
func (c *core) requestState(t *topic, change *meshv1.TrackChange) {
	c.watches++
	t.watch, t.incoming, t.receiving = c.watches, nil, false
	change.Watch, change.MaxListed = t.watch, uint32(max(min(t.maxListed, maxMaxListed), 1))
}

// maxMaxListed is the maximum value for the list limit in requests.
const maxMaxListed = 1 << 30
