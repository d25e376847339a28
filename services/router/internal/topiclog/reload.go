package topiclog

import (
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// replacedRules has the rules before the latest reload that changed which topics have a history. Routers reload one
// after the other, so a log or a report of a peer can still be based on them. Only [Logs.Reload] sets them.
type replacedRules struct {
	limits   func(topic string) *namespace.History // nil if no topic had a history
	rules    *meshv1.HistoryRules
	replaced time.Time // when the reload happened; zero if there was none
	view     uint64    // the number of the view at that time
}

// gained reports whether that reload may have given a topic its history.
func (r *replacedRules) gained(topic string) bool {
	if r.replaced.IsZero() {
		return false
	}
	return r.limits == nil || r.limits(topic) == nil
}

// rulesChanged reports whether a reload has ever changed which topics have a history.
func (c *Config) rulesChanged() bool { return !c.beforeReload.replaced.IsZero() }

// Reload replaces Limits and Rules of [Config]. Logs continue with their new limits, or end if their
// topics have no history any more. It reports whether the rules have changed.
func (l *Logs) Reload(limits func(topic string) *namespace.History, rules *meshv1.HistoryRules) (changed bool) {
	c := l.config
	before := *c
	c.Limits = limits
	c.Rules = rules

	after := *c
	l.Transfer.reviseAll(&revision{limits: after.limits})

	for g := range l.bypass.topics {
		// A topic that gains or loses its history needs another report to the peers with its next message.
		maps.DeleteFunc(l.bypass.topics[g], func(topic string, _ uint64) bool {
			hadHistory := before.limits(topic) != nil
			hasHistory := c.limits(topic) != nil
			return hadHistory != hasHistory
		})
	}

	if proto.Equal(before.Rules, rules) {
		return false
	}

	c.beforeReload = replacedRules{limits: before.Limits, rules: before.Rules, replaced: c.Now(), view: c.Owners.Views}
	l.bypass.tick(c.Now())
	l.heads.outdateAll()
	c.Wake()
	return true
}

// Rules returns the current rules.
func (l *Logs) Rules() *meshv1.HistoryRules { return l.config.Rules }

// PeerReloaded follows a change of the rules of a peer.
func (l *Logs) PeerReloaded(id string) { l.bypass.connected(id) }

// OwnerAgrees reports whether the owner of a topic has the rules of this router.
func (l *Logs) OwnerAgrees(topic string) bool {
	owner := l.config.Owners.Ring.Owner(topic)
	return owner == l.config.Owners.Self || proto.Equal(l.config.Peers[owner].Hello.GetHistories(), l.config.Rules)
}

// hasNoCursors reports whether a peer's report of a bypassed log can be ignored, because no router can have issued a
// position of the topic. That is so if a reload gave the topic its history here, the peer still has the rules from
// before, and no owner has changed since. Breaking the log would only cause needless refetches once the peer reloads.
func (c *Config) hasNoCursors(topic, peer string) bool {
	gainedInThisView := c.beforeReload.gained(topic) && c.beforeReload.view == c.Owners.Views
	return gainedInThisView && proto.Equal(c.Peers[peer].Hello.GetHistories(), c.beforeReload.rules)
}

// missedLately reports whether a log that arrives may lack messages that this router has received
// before the topic got its history here.
func (c *Config) missedLately(topic string) bool {
	return c.Now().Sub(c.beforeReload.replaced) < c.extendWait(WaitTime) && c.beforeReload.gained(topic)
}

// AppendsAny reports whether an append to a matching topic can still take effect.
func (l *Logs) AppendsAny(matches func(topic string) bool) (found bool) {
	if s, ok := l.log.(*stored); ok {
		s.each(func(work *topicWork) {
			if !found && work.mayStillAppend() {
				found = matches(work.topic)
			}
		})
	}
	return found
}
