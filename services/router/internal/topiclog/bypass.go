package topiclog

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const (
	// bypassTime is the time for which a peer with other rules is expected to return.
	bypassTime = 10 * time.Minute
	// maxBypassed is the maximum number of topics in a group that [bypass] and [split] remember for a report.
	maxBypassed = 1000
)

// bypass protects the logs of peers with other history rules, as during a rollback. A message that this router orders
// bypasses the log that such a peer would continue as the next owner. So this router reports the topic, and the peer
// invalidates the cursors of its log.
//
// A bypass is active from when it sees such a peer until bypassTime after it last saw one. Otherwise it is empty, and
// records nothing.
type bypass struct {
	config *Config
	// until is when the bypass becomes inactive. It is zero while it is inactive.
	until time.Time
	// topics maps each topic that was ordered here to the number of the view in which it was last reported. The lock
	// of each group guards its map.
	topics [ring.Groups]map[string]uint64
}

// differs reports whether a peer keeps histories for other topics, or in another store.
func (b *bypass) differs(p publish.Peer) bool {
	rules := p.Hello.GetHistories()
	if rules == nil {
		return false
	}
	return rules.GetTopics() != b.config.Rules.GetTopics() || rules.GetStore() != b.config.Rules.GetStore()
}

// active reports whether a peer with other rules was connected lately.
func (b *bypass) active() bool { return !b.until.IsZero() }

// tick keeps the bypass active while a peer has other rules, and empties it bypassTime later.
func (b *bypass) tick(now time.Time) {
	for _, p := range b.config.Peers {
		if b.differs(p) {
			b.until = now.Add(bypassTime)
		}
	}

	if b.active() && now.After(b.until) {
		*b = bypass{config: b.config}
	}
}

// connected repeats all reports, because the peer may have missed them.
func (b *bypass) connected(id string) {
	b.tick(b.config.Now())
	for _, topics := range &b.topics {
		for topic := range topics {
			b.report(id, topic)
		}
	}
}

// ordered reports the topic of a message to the peers. Once in each view is enough, because a peer can continue its
// log only after a view change.
func (b *bypass) ordered(group int, m *meshv1.Broadcast) {
	topics, topic := &b.topics[group], m.GetTopic()
	if !b.active() || m.GetSkipHistory() || (*topics)[topic] == b.config.Owners.Views {
		return
	}

	// A topic that finds no room in the list is reported with each message.
	listed := (*topics)[topic] != 0
	if listed || len(*topics) < maxBypassed {
		set(topics, topic, b.config.Owners.Views)
	}

	for id := range b.config.Peers {
		b.report(id, topic)
	}
}

// report sends a note about a topic, if the peer's log would lack the messages of this router.
func (b *bypass) report(id, topic string) {
	p := b.config.Peers[id]
	logged := b.config.limits(topic) != nil
	sharesLog := logged && p.Hello.GetHistories().GetStore() == b.config.Rules.GetStore()
	if !b.differs(p) || sharesLog {
		return
	}

	note := &meshv1.HistoryNote{Topic: topic, Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}}
	if logged {
		// Two addresses can lead to the same store, which the peer recognizes by its identity.
		note.Store = b.identity()
	}
	b.config.sendNote(id, note)
}

// breaks reports whether a note of a peer is about a message that the log here lacks.
func (b *bypass) breaks(note *meshv1.HistoryNote) bool {
	if !note.GetBypassed() {
		return false
	}
	return note.GetStore() == "" || note.GetStore() != b.identity()
}

// identity names the store independently of its address. It is empty for logs in memory.
func (b *bypass) identity() string {
	if b.config.Store == nil {
		return ""
	}
	return b.config.Store.Identity()
}

func (c *Config) sendNote(to string, n *meshv1.HistoryNote) {
	c.Peers.Send(to, &meshv1.PeerRequest{HistoryNotes: []*meshv1.HistoryNote{n}})
}

// set sets a value of a map, which may be nil.
func set[V any](m *map[string]V, key string, v V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
}
