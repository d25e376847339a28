package session

import (
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// pushFailure is a class of failed pushes. A rollout judges a group of edges by them.
type pushFailure uint8

const (
	pushDenied pushFailure = iota
	pushOverloaded
	pushDelayed
	pushOther    // any other reason, such as a failed publish, or a handler's crash or refusal
	pushFailures // their number
)

// The bits of listing.counted from that of pushOther upwards hold a mark of the topic whose push has failed, or 0.
const otherBits = ^uint8(1<<pushOther - 1)

func otherMark(topic string) uint8 { return uint8(markOf(topic)%31+1) << pushOther }

// rejection is the delay that counts as much as a rejected push. The number of delays would not do, because a higher
// rate pauses the same client more often.
const rejection = time.Second

// failedPushes adds up the delays that each failure has caused, and counts their connections.
type failedPushes [pushFailures]struct{ milliseconds, connections atomic.Uint64 }

func (s *Session) pushRejected(topic, reason string) {
	switch reason {
	case rights.ErrPushDenied.Error(), protocol.ErrEventDenied.Error(), grant.ErrTopic.Error():
		s.pushFailed(pushDenied, rejection)
	case channel.ErrOverloaded.Error():
		s.pushFailed(pushOverloaded, rejection)
	default:
		s.otherPushFailed(topic)
	}
}

// otherPushFailed takes the lock of the session. The session remembers only one topic, as for joins.
func (s *Session) otherPushFailed(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	counts := &s.shared.pushes[pushOther]
	counts.milliseconds.Add(uint64(rejection / time.Millisecond))
	if s.listing.counted&otherBits == 0 {
		s.listing.counted |= otherMark(topic)
		counts.connections.Add(1)
	}
}

// pushWorked takes the lock of the session. It ends an earlier failure in the topic, so that a hiccup of a handler or
// a router does not count.
func (s *Session) pushWorked(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if mark := s.listing.counted & otherBits; mark != 0 && mark == otherMark(topic) {
		s.listing.counted &^= otherBits
		s.shared.pushes[pushOther].connections.Add(^uint64(0)) // subtracts 1
	}
}

// pushFailed takes the lock of the session.
func (s *Session) pushFailed(f pushFailure, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	counts := &s.shared.pushes[f]
	counts.milliseconds.Add(uint64(delay.Milliseconds())) //nolint:gosec // positive
	if bit := uint8(1) << f; s.listing.counted&bit == 0 {
		s.listing.counted |= bit
		counts.connections.Add(1)
	}
}

// FailedPushes calls add with the number of these pushes, and of their connections, for each reason.
func (s *Shared) FailedPushes(add func(reason string, pushes, connections uint64)) {
	reasons := [...]string{
		pushDenied: "push_denied", pushOverloaded: "overloaded", pushDelayed: "rate_limited", pushOther: "push_failed",
	}
	for f, reason := range reasons {
		pushes := s.pushes[f].milliseconds.Load() / uint64(rejection/time.Millisecond)
		add(reason, pushes, s.pushes[f].connections.Load())
	}
}
