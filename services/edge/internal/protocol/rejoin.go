package protocol

import (
	"slices"
	"time"
)

// A presence_diff is a broadcast, so it has no join_ref. Once a client has sent its next join, Presence of phoenix.js
// keeps the diffs that still arrive, and applies them to the next list. If it misses the later diffs, because it has
// left the topic or because that join has failed, it then shows users who have left, until it receives another list.
// So the next channel of such a client receives its list twice.

// rejoinTime covers the timers with which stock clients repeat a join. That of phoenix.js has up to 10 s.
const rejoinTime = 30 * time.Second

// departures are the topics with a presence list whose diffs have recently ended for a client, oldest first.
type departures []departure

type departure struct {
	topic string
	at    time.Duration // since Settings.Start
}

// noteDeparture records that the diffs of a topic end for a client that may have kept some of them.
func (s *step) noteDeparture(topic string) {
	if s.gone() {
		return
	}

	left := slices.DeleteFunc(s.pruneDepartures(), func(d departure) bool { return d.topic == topic })
	if len(left) >= s.Limits.Channels {
		left = slices.Delete(left, 0, 1)
	}
	s.ensureIdentity().departures = new(append(left, departure{topic, s.Now.Sub(s.Start)}))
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
