package protocol

import (
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
)

// Wait is the time that a message has spent before its turn, for its trace. The zero value is no wait.
type Wait struct {
	Unread time.Duration // at most, while the edge did not read the client
	Queued time.Duration // after that, behind the earlier messages for its topic
}

// unreadTime is how long the edge needs after a pause to read the frames that have waited.
const unreadTime = minPause

// pauses is the state of a client that the edge has stopped reading at some time. Its times are since
// Settings.Start.
type pauses struct {
	// A pause also delays the client's heartbeats, so [step.throttle] gives all pauses one budget of time.
	// budgetAt tracks how much of maxThrottle is left. While the client has a backlog, it is the time at which all is
	// used up. While the client is flowing, it is the time at which all is regained.
	budgetAt time.Duration

	// began and ended enclose the latest run of pauses that followed each other directly, as they do while a fast
	// client has a backlog. They are set only if the edge records spans.
	began, ended time.Duration
}

func (s *step) ensurePauses() *pauses {
	if s.identity == nil {
		s.identity = new(identity)
	}
	if s.identity.pauses == nil {
		s.identity.pauses = new(pauses)
	}
	return s.identity.pauses
}

// notePause records that the edge stops or continues reading.
func (s *step) notePause() {
	p := s.ensurePauses()
	now := s.Now.Sub(s.Start)
	switch {
	case !s.paused():
		p.ended = now
	case p.ended == 0 || now-p.ended > unreadTime:
		p.began = now
	}
}

// arrival adds its times to a message that the edge has just read. The edge cannot know when the message reached the
// socket. If it follows a pause directly, the length of that pause is an upper bound for its wait. The estimate stops
// at staleBacklog, because clients give up then.
func (s *step) arrival(m phx.Message) message {
	now := s.Now.Sub(s.Start)
	unread := time.Duration(0)
	if s.identity != nil && s.identity.pauses != nil {
		p := s.identity.pauses
		followsPause := p.ended != 0 && now-p.ended <= unreadTime
		if followsPause {
			unread = min(now-p.began, staleBacklog)
		}
	}
	return message{Message: m, arrived: now, unread: unread}
}

// waitOf returns the wait of a message whose turn has come.
func (s *step) waitOf(m message) Wait { return Wait{m.unread, s.Now.Sub(s.Start) - m.arrived} }
