package protocol

import "time"

// Limits are the limits of one connection. Package session explains them.
type Limits struct {
	Channels     int
	Unanswered   int
	Waiting      int
	Rate         int
	RefusalDelay time.Duration
	Grace        time.Duration
}

// FinishTime is the time for which the messages of a closed socket are still handled.
const FinishTime = 30 * time.Second

// throttle pauses a client with too many pending messages, until half of them are done.
func (s *step) throttle() {
	pending, bytes := int(s.pending), int(s.bytes)
	if s.throttled {
		s.throttled = pending > s.Limits.Unanswered/2 || bytes > s.Limits.Waiting/2
	} else {
		s.throttled = pending >= s.Limits.Unanswered || bytes >= s.Limits.Waiting
	}
}

// burst limits how many messages a client may send without a pause, as the time that
// they take at the limited rate. minPause is the minimum length of a pause.
const (
	burst    = 2 * time.Second
	minPause = 50 * time.Millisecond
)

// pace pauses a client that exceeds the rate. If the client is already paused for
// another reason, the message is counted, and a later message causes the pause.
func (s *step) pace() {
	if s.Limits.Rate == 0 {
		return
	}
	now := s.Now.Sub(s.Start)
	s.due = max(s.due, now) + time.Second/time.Duration(s.Limits.Rate)
	if ahead := s.due - now - burst; ahead > 0 && !s.paused() {
		s.do(paced)
		s.pauseFor(max(ahead, minPause))
	}
}

func (s *step) pauseFor(d time.Duration) {
	if !s.closed {
		s.until = max(s.until, s.after(d).Sub(s.Start))
	}
}

func (Control) apply(s *step) {
	if !s.gone() && !s.broken {
		s.pace()
	}
}
