package redisstore

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestReadOfTheHeadSharesACallOfLast(t *testing.T) {
	type request = meshv1.ReadHistoryRequest
	askForHead := func(s *scene) { s.store.Last("t", noShort, func(channel.Position, error) {}) }

	for _, c := range []struct {
		name   string
		before func(*scene)
		req    *request
		reads  int
	}{
		{"the head", askForHead, &request{}, 0},
		{"the latest messages", askForHead, &request{Latest: 1}, 1},
		{"the messages after a cursor", askForHead, &request{Epoch: 1}, 1},
		{"no call of Last", func(*scene) {}, &request{}, 1},
		{"an append behind it", func(s *scene) { askForHead(s); s.publish("t") }, &request{}, 1},
		{"Last fails", func(s *scene) { s.refuse("last", "OOM no memory"); askForHead(s) }, &request{}, 1},
	} {
		stage{}.play(t, c.name, func(t *testing.T, s *scene) {
			s.write("t", "t")
			c.before(s)

			page, err := s.store.Read(t.Context(), "t", noShort, c.req)
			if err != nil || page.GetEpoch() != 1 || page.GetOffset() < 2 {
				t.Errorf("got %v and %v, want a head after both publishes", page, err)
			}
			s.wantCount("read", c.reads)
		})
	}
}

func TestReadOfTheHeadDoesNotQueueBehindPublishes(t *testing.T) {
	const slow = callTimeout * 9 / 10
	for name, topics := range map[string][]string{
		"of its topic":    {"t", "t", "t"},
		"of other topics": topicsOn("a", overlapCalls),
	} {
		stage{}.play(t, name, func(t *testing.T, s *scene) {
			s.write("t")
			s.setFault(func(c *received) {
				if c.kind == "append" || c.kind == "last" {
					c.delay = slow
				}
			})
			for _, topic := range topics {
				s.publish(topic)
			}
			s.until(1.3)
			s.store.Last("t", noShort, func(channel.Position, error) {})

			// The read may share its connection with the one append that Redis is executing.
			if o := <-s.read("t"); o.err != nil || o.took > slow {
				t.Errorf("got %v after %v, want a head within %v", o.err, o.took, slow)
			}
			s.until(5)
		})
	}
}
