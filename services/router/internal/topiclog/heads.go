package topiclog

import (
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
)

// refreshTime is the time in which the heads of all topics with subscribers are announced once.
// This keeps the position of a quiet topic from expiring.
const refreshTime = time.Hour

// maxPostponed is the number of postponed topics in a group above which the whole group is outdated. With a million
// topics, a group has about that many, so reading all its heads costs no more.
const maxPostponed = 4096

// scope selects topics of a group. Each scope includes the lower ones.
type scope uint8

const (
	noTopics        scope = iota
	postponedTopics       // those in heads.postponed
	movedTopics           // also those that another router owned in the previous view
	allTopics
)

// heads schedules the announcements of heads, the latest positions of logs. Without them, a subscriber that has missed
// the last message of a topic would not notice it until the next one.
//
// Events only record that a group is outdated. announce then handles one group at a time, so that publishes can
// continue in between. It needs exclusive access, whereas the lock of a group suffices to outdate that group.
type heads struct {
	config *Config
	// outdated has the topics of each group whose subscribers may not know the head. Only announce lowers a scope.
	outdated  [ring.Groups]scope
	postponed [ring.Groups]map[string]bool // topics that were joined while too many heads were being read
	lastGroup int                          // the group that announce visited last

	nextRefresh int       // the group that refresh outdates next
	refreshed   time.Time // when it outdated the previous one
}

// extend raises the outdated scope of a group to at least s.
func (h *heads) extend(group int, s scope) {
	if h.config.Limits != nil {
		h.outdated[group] = max(h.outdated[group], s)
	}
}

// scopeOf returns the smallest scope that has a topic even if it is not postponed.
func (h *heads) scopeOf(topic string) scope {
	if h.config.Owners.Before.Owner(topic) != h.config.Owners.Self {
		return movedTopics
	}
	return allTopics
}

// outdate schedules an announcement for all topics of a group.
func (h *heads) outdate(group int) {
	h.extend(group, allTopics)
	h.config.Wake()
}

// outdateTopic schedules an announcement for a topic, and with it for the others of its scope and group.
func (h *heads) outdateTopic(topic string) {
	h.extend(ring.Group(topic), h.scopeOf(topic))
	h.config.Wake()
}

// postpone schedules an announcement for a topic alone, because the log is saturated with reads of heads. Reading
// those of a large group would saturate it again, so that a few joins in each second would keep it saturated.
func (h *heads) postpone(topic string) {
	group := ring.Group(topic)
	if len(h.postponed[group]) >= maxPostponed {
		h.outdate(group)
		return
	}

	set(&h.postponed[group], topic, true)
	h.extend(group, postponedTopics)
	h.config.Wake()
}

func (h *heads) outdateAll() {
	for group := range h.outdated {
		h.extend(group, allTopics)
	}
}

// reassign follows a change of the view. The subscribers of a topic that stays here know its head, unless another
// router has ordered that topic too. That cannot happen in a planned change. And if a router has crashed, its messages
// survive only in a store.
func (h *heads) reassign() {
	// Gone is set if the only change is that one router has left the view.
	goneWithItsLogs := h.config.Owners.Gone != "" && h.config.Store == nil
	onlyMoved := h.config.Members.Planned() || goneWithItsLogs

	// The scope movedTopics refers to the previous view, so it cannot cover what is left from an earlier change.
	for group, earlier := range &h.outdated {
		if onlyMoved && earlier == noTopics {
			h.extend(group, movedTopics)
		} else {
			h.extend(group, allTopics)
		}
	}
}

func (h *heads) pending() bool { return slices.Max(h.outdated[:]) != noTopics }

// refresh outdates one group after the other, each once in refreshTime.
func (h *heads) refresh(now time.Time) {
	if now.Sub(h.refreshed) >= refreshTime/ring.Groups && h.config.Limits != nil {
		h.extend(h.nextRefresh, allTopics)
		h.nextRefresh = (h.nextRefresh + 1) % ring.Groups
		h.refreshed = now
	}
}

// announce handles the next outdated group with subscribers. It returns false if there is none,
// or if one of its logs is not ready.
func (h *heads) announce(log Log, budget *stepwise.Budget) bool {
	var topics []string
	var due scope
	var postponed map[string]bool
	for i := 0; i < ring.Groups && len(topics) == 0; i++ {
		h.lastGroup = (h.lastGroup + 1) % ring.Groups
		due, postponed = h.outdated[h.lastGroup], h.postponed[h.lastGroup]
		h.outdated[h.lastGroup], h.postponed[h.lastGroup] = noTopics, nil
		if due == postponedTopics {
			topics = slices.Collect(maps.Keys(postponed))
		} else if due != noTopics {
			topics = h.config.Subscribers.Topics(h.lastGroup)
		}
	}

	for _, topic := range topics {
		budget.Spend(stepwise.Look)
		limits := h.config.limits(topic)
		inScope := limits != nil && h.config.Owners.Owns(topic) && (postponed[topic] || h.scopeOf(topic) <= due)
		switch {
		case !inScope:
		case !log.Ready(topic):
			h.extend(h.lastGroup, max(due, h.scopeOf(topic)))
		default:
			budget.Spend(stepwise.Change)
			if at, returned := log.Head(topic, *limits); returned {
				h.config.Subscribers.Announce(topic, at)
			}
		}
	}

	return len(topics) > 0 && h.outdated[h.lastGroup] == noTopics
}
