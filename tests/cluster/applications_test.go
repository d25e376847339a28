package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// application follows topics, and reports to the checker. Its methods may be called in any
// order, by the goroutine of the test.
type application interface {
	connect()
	disconnect()
}

// register adds an application, and returns its name and its subscriber for each topic.
func (s *site) register(a application, kind string, topics []string) (string, map[string]*checker.Subscriber) {
	w := s.world
	name := fmt.Sprint(s.size.site, "-", kind, "-", len(w.applications))
	w.applications = append(w.applications, a)
	subscribers := map[string]*checker.Subscriber{}
	for _, topic := range topics {
		subscribers[topic] = w.checker.Subscriber(name, topic)
	}
	return name, subscribers
}

// publish sends a message from the backend of the site. The key may be empty.
func (s *site) publish(topic, key string, binary bool) error {
	w := s.world
	n := w.checker.Publish(checker.Message{Topic: topic, Source: s.size.site, Binary: binary})
	payload := fmt.Appendf(nil, `{"n":%d}`, n)
	m := backend.Message{Topic: topic, Event: "numbered", Payload: json.RawMessage(payload), IdempotencyKey: key}
	if binary {
		m.Payload = backend.Binary(payload)
	}
	w.trace("publish", n, s.size.site, topic, key)
	receipt, err := s.backend.PublishMessage(w.ctx, m)
	w.trace("result of publish", n, receipt, err)
	if err == nil {
		w.checker.Acknowledge(n, receipt.Cursor)
		s.cursors.LoadOrStore(topic, receipt.Cursor)
	}
	return err
}

// numberOf returns the number in a message, or -1.
func numberOf(m backend.Message) int {
	n := -1
	fmt.Sscanf(fmt.Sprintf("%s", m.Payload), `{"n":%d}`, &n)
	return n
}

// reader is a backend that calls History whenever it connects.
type reader struct {
	site    *site
	name    string
	topics  map[string]*checker.Subscriber
	cursors map[string]string
}

func (s *site) openReader(topics ...string) *reader {
	r := &reader{site: s, cursors: map[string]string{}}
	r.name, r.topics = s.register(r, "reader", topics)
	return r
}

func (*reader) disconnect() {}

func (r *reader) connect() {
	ctx, cancel := context.WithTimeout(r.site.world.ctx, time.Second)
	defer cancel()
	for topic, s := range r.topics {
		h, err := r.site.backend.History(ctx, backend.HistoryQuery{Topic: topic, Since: r.cursors[topic]})
		r.site.world.trace(r.name, topic, r.cursors[topic], h.Recovered, h.Cursor, err)
		switch {
		case err != nil:
			continue
		case r.cursors[topic] == "" || !h.Recovered:
			s.Load(h.Cursor)
		default:
			for _, m := range h.Messages {
				s.Receive(numberOf(m), m.Cursor)
			}
		}
		r.cursors[topic] = h.Cursor
	}
}
