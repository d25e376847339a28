package protocol

import (
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
)

// This file estimates for traces how long a message has waited. A pause is a time in which the edge does not read a
// client's socket, for example because the client sends too fast or has too many messages pending; see limits.go.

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
	// That budget is maxThrottle. It shrinks in real time while the client has a backlog, and grows back at the same
	// rate while the client is [flowing], so a single time describes it. During a backlog, budgetAt is when the budget
	// will be empty, and otherwise it is when the budget will be full again.
	budgetAt time.Duration

	// began and ended enclose the latest run of pauses that followed each other directly, as they do while a fast
	// client has a backlog. They are set only if the edge records spans. ended is 0 until the first pause is over.
	began, ended time.Duration
}

// ensurePauses allocates the state on first use. It has nothing to do with who the client is, but lives in [identity]
// because that struct holds what an idle client does not need.
func (s *step) ensurePauses() *pauses {
	if s.ensureIdentity().pauses == nil {
		s.identity.pauses = new(pauses)
	}
	return s.identity.pauses
}

// notePause records that the edge stops or continues reading. It runs after the change, so paused reports the new
// state. A pause within unreadTime of the previous one continues its run, because frames from before the previous
// pause may still be unread.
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
	if p := s.who().pauses; p != nil {
		followsPause := p.ended != 0 && now-p.ended <= unreadTime
		if followsPause {
			unread = min(now-p.began, staleBacklog)
		}
	}
	return message{Message: m, arrived: now, unread: unread}
}

// waitOf returns the wait of a message whose turn has come.
func (s *step) waitOf(m message) Wait { return Wait{m.unread, s.Now.Sub(s.Start) - m.arrived} }
