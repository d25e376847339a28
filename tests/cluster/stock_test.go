package cluster

import (
	"context"
	"slices"
	"sync"
	"time"
)

// stockChannel is a channel of a client that does not resume. Like phoenix.js, it rejoins a second after an error.
type stockChannel struct {
	*client
	edge  *edgeNode
	topic string

	state  sync.Mutex // guards the fields below
	errors int        // those that it has rejoined after
	joined time.Time  // when the last join was confirmed, and so the application fetched its state
}

func (s *stockChannel) rejoinUntil(ctx context.Context) {
	const interval, rejoinDelay = 100 * time.Millisecond, time.Second
	for ; ctx.Err() == nil; time.Sleep(interval) { // virtual time
		errors := s.notices()
		if errors == s.errors {
			continue
		}

		time.Sleep(rejoinDelay) // virtual time
		ref := s.send(s.topic, "phx_join", "{}")
		for s.reply(ref) == "" && ctx.Err() == nil {
			time.Sleep(interval / 10) // virtual time
		}
		if s.reply(ref) == "ok" {
			s.state.Lock()
			s.errors = errors
			s.joined = time.Now()
			s.state.Unlock()
		}
	}
}

func (s *stockChannel) notices() int { return len(s.payloads(s.topic, "phx_error")) }

// untold returns when the acknowledged messages were sent that have neither arrived, nor been followed by a notice.
func (s *stockChannel) untold(p *publisher) (sent []time.Time) {
	s.state.Lock()
	defer s.state.Unlock()
	if s.notices() > s.errors {
		return nil
	}

	got := s.numbers(p.topic, p.event)
	for n := 1; n <= p.pushed(); n++ {
		if p.acked(n) && p.time(n).After(s.joined) && !slices.Contains(got, n) {
			sent = append(sent, p.time(n))
		}
	}
	return sent
}
