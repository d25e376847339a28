package topiclog

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Clear removes all messages of a topic as if they had expired, and passes its head to done, now or later. It returns
// false unless this router orders the topic, because the log may then be elsewhere, or on its way.
func (l *Logs) Clear(topic string, done func(channel.Position, error)) (began bool) {
	limits := l.config.limits(topic)
	if limits == nil || !l.config.Owners.MayOrder(topic) || !l.log.Ready(topic) {
		return false
	}

	// A router that is cut off, or has another store, may have an older log with the removed messages. Reporting the
	// topic as if it had a new message makes that router discard them.
	group := ring.Group(topic)
	l.split.appended(group, topic)
	l.bypass.ordered(group, &meshv1.Broadcast{Topic: topic})

	l.log.Clear(topic, *limits, done)
	return true
}

// Clear implements [Log]. It begins a log if there is none. If an older log arrives late, the topic then has two, and
// [Transfer] discards both, so the removed messages cannot return.
func (m *memory) Clear(topic string, limits namespace.History, done func(channel.Position, error)) {
	k := m.open(topic, limits)
	k.Clear(m.config.Now())
	m.recount(k)
	done(k.Last(), nil)
}

// Clear implements [Log].
func (s *stored) Clear(topic string, limits namespace.History, done func(channel.Position, error)) {
	s.config.Store.Clear(topic, limits, func(head channel.Position, err error) {
		if err == nil { // the store may have begun a new epoch, or skipped an offset
			s.config.Lock(ring.Group(topic), func() { s.config.Subscribers.Announce(topic, head) })
		}
		done(head, err)
	})
}
