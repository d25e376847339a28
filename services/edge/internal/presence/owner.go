package presence

import (
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// take processes an update with the presences of other edges.
func (c *core) take(u *meshv1.TrackUpdate) {
	t := c.topics[u.GetTopic()]
	if t == nil || t.watch != u.GetWatch() {
		return // from a previous owner, or for a topic without channels
	}

	before := t.total()
	switch {
	case u.GetCountsOnly():
		c.takeCount(t, u.GetOthers())
	case u.GetReset_() || t.receiving:
		if u.GetReset_() {
			t.incoming = nil
		}
		t.incoming = append(t.incoming, u.GetPut()...)
		t.receiving = !u.GetComplete()
		if u.GetComplete() {
			c.takeState(t)
		}
	default:
		c.takeDiff(t, u)
	}

	t.recount = t.recount || t.total() != before
	t.relist()
	c.plan(t)
}

// takeCount replaces the list of other edges by their number. Only the presences of this
// edge are kept.
func (c *core) takeCount(t *topic, others uint64) {
	t.tooMany = true
	t.others = others
	t.synced = true
	t.incoming = nil
	t.receiving = false
	t.relist()

	onlyOwn := len(t.presences) == t.own
	if onlyOwn {
		return
	}
	for _, r := range t.presences {
		if !r.own {
			t.remove(r)
			c.presences--
		}
	}
}

// takeState replaces the presences of other edges by the complete list of the owner.
func (c *core) takeState(t *topic) {
	// If no client has received anything yet, all of them receive the complete state. The
	// same is true if the topic was only counted before.
	noDiff := t.unseen() || t.tooMany
	incoming := t.incoming
	t.incoming = nil
	t.synced = true
	t.tooMany = false
	t.others = 0

	there := make(map[string]struct{}, len(incoming))
	for _, p := range incoming {
		there[p.GetRef()] = struct{}{}
	}
	for ref, r := range t.presences {
		if _, ok := there[ref]; !ok && !r.own {
			c.exit(t, r)
		}
	}

	for _, p := range incoming {
		if t.presences[p.GetRef()] == nil {
			c.add(t, p, false, noDiff)
		}
	}
}

func (c *core) takeDiff(t *topic, u *meshv1.TrackUpdate) {
	for _, ref := range u.GetGone() {
		if r := t.presences[ref]; r != nil && !r.own {
			c.exit(t, r)
		}
	}
	for _, p := range u.GetPut() {
		if t.presences[p.GetRef()] == nil {
			c.add(t, p, false, t.unseen())
		}
	}
}

// extendWait postpones the timeout of a topic whose request is still on its way. Work at either end can delay it, and
// an owner that is silent loses its stream.
func (c *core) extendWait(t *topic, now time.Time) {
	expires := !t.synced && !now.Before(t.stateDeadline)
	if !expires {
		return
	}

	if p := c.portOf(t); p != nil {
		if _, taken := p.progress(); taken < t.watchStep {
			t.stateDeadline = now.Add(c.cfg.StateWait)
		}
	}
}

// converged reports whether new channels can receive a state: the owner has sent its list,
// there is no owner, or the timeout has passed.
func (c *core) converged(t *topic, now time.Time) bool {
	return t.synced || len(c.view.Members()) == 0 || !now.Before(t.stateDeadline)
}
