package session

import (
	"hash/crc32"
	"strings"

	"github.com/skein-mesh/skein/pkg/channel"
)

// This file counts the connections that lack a topic because its join was rejected. A canary compares that share of
// two groups. The number of rejections would not do, because one client can repeat many joins for hours.

// topicMark identifies a topic among those of one client. It is never 0.
type topicMark uint16

func markOf(topic string) topicMark {
	name := strings.TrimSuffix(topic, channel.PrivateSuffix) // some rejections come before that suffix is known
	return topicMark(crc32.ChecksumIEEE([]byte(name))) | 1   //nolint:gosec // any 16 bits do
}

// joinRejected takes the lock of the session. The session remembers only one topic. If it lacks another one too, the
// next attempt to join that topic counts it again.
func (s *Session) joinRejected(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.listing.lacking == 0 {
		s.listing.lacking = markOf(topic)
		s.shared.rejectedJoiners.Add(1)
	}
}

// joinWorked takes the lock of the session.
func (s *Session) joinWorked(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.listing.lacking != 0 && s.listing.lacking == markOf(topic) {
		s.listing.lacking = 0
		s.shared.rejectedJoiners.Add(-1)
	}
}

// RejectedJoiners returns the number of connections since the start that have had a join rejected, and have not joined
// that topic afterwards.
func (s *Shared) RejectedJoiners() uint64 {
	return uint64(s.rejectedJoiners.Load()) //nolint:gosec // a session subtracts only what it has added
}
