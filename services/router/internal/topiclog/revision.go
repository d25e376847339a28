package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/history"
)

// revision is an event that concerns all logs of a group: a view, a reload, or a report that they lack messages.
//
// A router can have millions of logs, so the event only enters the journal of the group. Each log applies the
// revisions in their order, before it is used or when [Transfer.revise] reaches it. So a log that has left and
// returned, or lost and regained its history, has the same fate as if it had been visited at once.
type revision struct {
	view    *ring.Ring
	adopted time.Time // of the view

	limits func(topic string) *namespace.History // after a reload
	breaks bool
}

// ends reports whether r takes the history from a topic.
func (r *revision) ends(topic string) bool { return r.limits != nil && r.limits(topic) == nil }

// record adds a revision to a group.
func (m *memory) record(group int, r *revision) {
	m.groups[group].revisions.Add(r)
	m.unrevised.Add(group)
	m.config.Wake()
}

// revise applies the revisions that k has not seen. It reports whether k is still in m.
func (m *memory) revise(k *keptLog) (kept bool) {
	for r, ok := k.revisions.Next(); ok; r, ok = k.revisions.Next() {
		switch {
		case r.ends(k.topic):
			m.remove(k)
			return false
		case r.limits != nil:
			k.SetLimits(*r.limits(k.topic)) // the next append, read or tick applies them
		case r.breaks:
			m.empty(k)
		case r.view.Owner(k.topic) != m.config.Owners.Self:
			m.remove(k)
			m.out.add(&movingLog{keptLog: k, disowned: r.adopted, firstOwner: r.view.Owner(k.topic)})
			return false
		}
	}
	return true
}

// empty replaces the content of k by a new epoch, and counts it as lost.
func (m *memory) empty(k *keptLog) {
	limits := m.config.limits(k.topic)
	if limits == nil { // a later revision ends it
		return
	}

	k.Log = history.NewLog(*limits, m.config.Now())
	k.cursorEnds, k.sites = m.cursorEnds, nil
	m.recount(k)
	m.epochs.Add(1)
	m.lost.Add(1)

	if m.config.Owners.Owns(k.topic) {
		m.config.Subscribers.Announce(k.topic, k.Last())
	}
}

// revise does the same for a log that has left, and drops it if it has expired. A log in flight stays as it is until
// the response, because its window may change only with exclusive access.
func (o *outgoing) revise(l *movingLog) (kept bool) {
	if l.sentTo != "" {
		return true
	}
	if l.disowned.Before(o.expiredBefore) {
		o.drop(l)
		return false
	}

	for r, ok := l.revisions.Next(); ok; r, ok = l.revisions.Next() {
		switch {
		case r.ends(l.topic):
			o.remove(l)
			return false
		case r.breaks:
			o.empty(l)
		case r.view != nil && r.view.Owner(l.topic) != l.firstOwner:
			l.rerouted = true
		}
	}
	return true
}

// reviseAll adds a revision to all groups, and takes the first step.
func (t *Transfer) reviseAll(r *revision) {
	for group := range ring.Groups {
		t.memory.record(group, r)
	}
	t.revise()
}

// revise takes a step through the groups with revisions, and queues the logs of other routers for their owners.
func (t *Transfer) revise() {
	budget := stepwise.Step
	t.memory.unrevised.Visit(&budget, func(group int) {
		for _, k := range t.memory.groups[group].logs {
			budget.Spend(stepwise.Look)
			before := k.Log
			if kept := t.memory.revise(k); !kept || k.Log != before {
				budget.Spend(stepwise.Change)
			}
		}

		for _, l := range t.out.groups[group].logs {
			budget.Spend(stepwise.Look)
			before := l.Log
			kept := t.out.revise(l)
			if kept {
				t.out.offer(l)
			}
			if !kept || l.Log != before {
				budget.Spend(stepwise.Change)
			}
		}
	})
}
