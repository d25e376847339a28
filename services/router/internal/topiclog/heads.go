package topiclog

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
)

// renewTime is the time in which the heads of all topics with subscribers are announced once.
// This keeps the position of a quiet topic from expiring.
const renewTime = time.Hour

// heads has the groups whose heads must be announced.
type heads struct {
	c        *Config
	outdated [ring.Groups]bool
	last     int // the group that was announced last

	renewing int       // the next group to renew
	renewed  time.Time // when the previous one was
}

func (h *heads) outdate(group int) {
	h.outdated[group] = h.c.Limits != nil
	h.c.Wake()
}

func (h *heads) outdateAll() {
	for group := range h.outdated {
		h.outdated[group] = h.c.Limits != nil
	}
}

func (h *heads) pending() bool { return slices.Contains(h.outdated[:], true) }

func (h *heads) renew(now time.Time) {
	if now.Sub(h.renewed) >= renewTime/ring.Groups && h.c.Limits != nil {
		h.outdated[h.renewing] = true
		h.renewing, h.renewed = (h.renewing+1)%ring.Groups, now
	}
}

// announce handles the next outdated group with subscribers. It returns false if there is none,
// or if one of its logs is not ready.
func (h *heads) announce(log Log) bool {
	var topics []string
	for i := 0; i < ring.Groups && len(topics) == 0; i++ {
		if h.last = (h.last + 1) % ring.Groups; h.outdated[h.last] {
			topics, h.outdated[h.last] = h.c.Subscribers.Topics(h.last), false
		}
	}
	for _, topic := range topics {
		switch limits := h.c.limits(topic); {
		case limits == nil || !h.c.Owners.Owns(topic):
		case !log.Ready(topic):
			h.outdated[h.last] = true
		default:
			if at, returned := log.Head(topic, *limits); returned {
				h.c.Subscribers.Announce(topic, at)
			}
		}
	}
	return len(topics) > 0 && !h.outdated[h.last]
}
