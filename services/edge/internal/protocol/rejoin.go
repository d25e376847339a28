package protocol

import (
	"slices"
	"time"
)

// A presence_diff is a broadcast, so it has no join_ref. If a client leaves a topic and joins it again,
// as phoenix.js does after a timeout, diffs for the first channel can still be on their way. Presence
// of phoenix.js keeps them, and applies them to the list of the second channel. It then shows users who
// have left, until it receives another list. So such a channel receives its list twice.

// rejoinTime covers the timers with which stock clients repeat a join. That of phoenix.js has up to 10 s.
const rejoinTime = 30 * time.Second

// departures are the topics with a presence list that a client has left recently, oldest first.
type departures []departure

type departure struct {
	topic string
	at    time.Duration // since Settings.Start
}

// noteLeave records the departure from a topic with a presence list. It must run before the channel ends, which clears
// watching.
func (c *Channel) noteLeave(s *step) {
	if c.extra == nil || !c.extra.watching {
		return
	}

	if s.identity == nil {
		s.identity = new(identity)
	}

	left := s.pruneDepartures()
	if len(left) >= s.Limits.Channels {
		left = slices.Delete(left, 0, 1)
	}
	s.identity.departures = new(append(left, departure{c.topic, s.Now.Sub(s.Start)}))
}

// pruneDepartures forgets the departures that are older than rejoinTime, and returns the rest.
func (s *step) pruneDepartures() departures {
	left := s.who().departures
	if left == nil {
		return nil
	}
	*left = slices.DeleteFunc(*left, func(d departure) bool { return s.Now.Sub(s.Start)-d.at > rejoinTime })
	return *left
}

func (ds departures) include(topic string) bool {
	return slices.ContainsFunc(ds, func(d departure) bool { return d.topic == topic })
}

// NeedsListTwice reports whether the client may hold presence diffs of an earlier channel.
func (c *Channel) NeedsListTwice() bool { return c.traits&rejoined != 0 }
