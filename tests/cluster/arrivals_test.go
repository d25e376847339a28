package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// maxQuiet limits the topics of a conversation, and so the CPU time of a seed.
const maxQuiet = 16

func (e *episode) perhapsArrive() {
	if e.random.IntN(3) == 0 {
		pick(e.random, e.site, pick(e.random, e.sites...)).openAny()
	}
}

// crowd lets several receivers begin, and their topics have their first messages soon afterwards.
func (e *episode) crowd() {
	for range 4 {
		pick(e.random, e.sites...).openAny()
	}
	e.converse()
}

// openAny adds a receiver of any kind, without waiting for its confirmation. It follows busy topics that others know,
// new ones that nothing has prepared for it, or both.
func (s *site) openAny() {
	w := s.world
	prefix := fmt.Sprintf("room:quiet-%d-", len(w.applications))
	var own []string
	for i := range pick(s.random, 0, 1, 1, 8) {
		own = append(own, fmt.Sprint(prefix, i))
	}
	w.quiet = append(w.quiet, own...)
	w.quiet = w.quiet[max(0, len(w.quiet)-maxQuiet):]
	topics := own
	if own == nil || s.random.IntN(3) == 0 {
		prefix, topics = "room:", slices.Concat(pick(s.random, rooms, rooms[:1], rooms[1:]), own)
	}

	var subscribers map[string]*checker.Subscriber
	switch s.random.IntN(12) {
	case 0:
		subscribers = s.openReader(topics...).topics
	case 1:
		subscribers = s.openEvents(topics...).topics
	case 2, 3, 4, 5:
		subscribers = s.openPage(pick(s.random, "websocket", "longpoll"), topics...).topics
	default:
		subscribers = s.openAnyStream(prefix, topics).topics
	}
	if s.random.IntN(2) == 0 {
		for _, topic := range topics {
			pick(s.random, w.sites...).greet(subscribers[topic], topic)
		}
	}
}

// openAnyStream adds a backend that subscribes in any of the ways that the API has.
func (s *site) openAnyStream(prefix string, topics []string) *stream {
	kind := pick(s.random, "prefix", "names", "names", "cursors", "mixed")
	b := s.newStream(kind, topics)
	for _, topic := range topics {
		earlier, known := s.cursors.Load(topic)
		switch {
		case kind == "prefix":
			b.patterns = []string{prefix + "*"}
		case kind == "names" || kind == "mixed" && s.random.IntN(2) == 0:
			b.patterns = append(b.patterns, topic)
		case s.random.IntN(2) == 0 && known && earlier != "":
			b.resume(topic, earlier.(string))
		default:
			b.since[topic] = ""
		}
	}
	pick(s.random, b.useClient, b.useClient, b.useStub)()
	return b
}

// greet publishes at the very moment at which a subscriber is confirmed.
func (s *site) greet(subscriber *checker.Subscriber, topic string) {
	s.world.running.Go(func() {
		select {
		case <-subscriber.Begun():
			s.publish(topic, "", false)
		case <-s.world.ctx.Done():
		}
	})
}

// converse lets the sites take turns in the quiet topics.
func (e *episode) converse() {
	turns, delay := e.random.Perm(len(e.sites)), e.site.between(0, time.Second)
	for _, topic := range e.quiet {
		e.publishes.Go(func() {
			time.Sleep(delay) // virtual time
			for _, i := range turns {
				e.sites[i].publish(topic, "", false)
			}
		})
	}
}
