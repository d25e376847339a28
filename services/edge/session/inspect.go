package session

import (
	"cmp"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Disconnect ends the channel in a topic with phx_close, or the socket with 1001 if
// topic is empty. It does so only if the client or one of its channels belongs to the
// given user; an empty user matches every client. The client receives the reason. It may be called by any
// goroutine. It reports whether the socket is being closed, and how many channels ended.
func (s *Session) Disconnect(user, topic, reason string) (closed bool, channels int) {
	if topic == "" {
		if !s.Has(user, "") {
			return false, 0
		}
		s.shared.counts.add(kicked)
		s.conn.Close(wsframe.CodeGoingAway, reason)
		return true, 0
	}
	for _, c := range s.snapshot() {
		if (c.topic == topic || c.name() == topic) && (user == "" || user == c.user()) && c.kick(reason) {
			s.shared.counts.add(kicked)
			channels++
		}
	}
	return false, channels
}

// Info is the state of a session.
type Info struct {
	User       string   // of the socket, or else of its first channel with one; empty if unknown
	Topics     []string // joined topics, in the order
	Unanswered int      // pushes of the client
}

// Info returns the state of the session. It may be called by any goroutine.
func (s *Session) Info() Info {
	l := Info{User: s.user(nil), Unanswered: int(s.unanswered.Load())}
	for _, c := range s.snapshot() {
		if c.state.Load() == joined {
			l.User, l.Topics = cmp.Or(l.User, c.user()), append(l.Topics, c.topic)
		}
	}
	return l
}

// Has reports whether the user has joined the topic in this session. An empty user or
// topic matches every one. A channel can have a token of another user than its socket.
// It may be called by any goroutine.
func (s *Session) Has(user, topic string) bool {
	own := user == "" || user == s.user(nil)
	if topic == "" && own {
		return true
	}
	for _, c := range s.snapshot() {
		if c.state.Load() == joined && (topic == "" || topic == c.topic) && (own || user == c.user()) {
			return true
		}
	}
	return false
}
