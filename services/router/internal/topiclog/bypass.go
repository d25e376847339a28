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
	// maxBypassed is the maximum number of topics of a group that are kept for it.
	maxBypassed = 1000
)

// bypass protects the logs of peers with other rules, as during a rollback. A message that this
// router orders is missing in the log that such a peer would continue as the next owner.
type bypass struct {
	config *Config
	until  time.Time                      // zero if no such peer was connected lately
	topics [ring.Groups]map[string]uint64 // that were ordered here, with the number of the view of their last report
}

func (b *bypass) differs(p publish.Peer) bool {
	rules := p.Hello.GetHistories()
	if rules == nil {
		return false
	}
	return rules.GetTopics() != b.config.Rules.GetTopics() || rules.GetStore() != b.config.Rules.GetStore()
}

// active reports whether a peer with other rules was connected lately.
func (b *bypass) active() bool { return !b.until.IsZero() }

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

// ordered reports a topic once in each view.
func (b *bypass) ordered(group int, m *meshv1.Broadcast) {
	topics, topic := &b.topics[group], m.GetTopic()
	if !b.active() || m.GetSkipHistory() || (*topics)[topic] == b.config.Owners.Views {
		return
	}
	listed := (*topics)[topic] != 0
	if listed || len(*topics) < maxBypassed {
		set(topics, topic, b.config.Owners.Views)
	}
	for id := range b.config.Peers {
		b.report(id, topic)
	}
}

func (b *bypass) report(id, topic string) {
	p := b.config.Peers[id]
	logged := b.config.limits(topic) != nil
	sharesLog := logged && p.Hello.GetHistories().GetStore() == b.config.Rules.GetStore()
	if !b.differs(p) || sharesLog {
		return
	}
	note := &meshv1.HistoryNote{Topic: topic, Note: &meshv1.HistoryNote_Bypassed{Bypassed: true}}
	if logged {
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
