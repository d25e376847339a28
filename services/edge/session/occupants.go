package session

// Occupants receives the users and topics of sockets and channels, for the events of backends.
// Its methods never block. They may be called under a lock of the hub.
type Occupants interface {
	// Enter adds a socket or a channel. user and topic may be empty.
	Enter(who any, user, topic string)
	// SetUser changes the user of who. It does nothing before Enter and after Leave.
	SetUser(who any, user string)
	// Leave undoes Enter. It does nothing without an earlier Enter. returns is true if the client
	// did not choose to leave.
	Leave(who any, returns bool)
}

// occupy reports a joined channel. The presence key stands in for an unknown user.
func (c *Channel) occupy(p *Presence) {
	if o := c.session.shared.Occupants; o != nil {
		user := c.user()
		if user == "" && p != nil {
			user = p.Key
		}
		o.Enter(c, user, c.topic)
	}
}

// userChanged reports the user of a socket or a channel after a new token.
func (s *Session) userChanged(who any, before, after string) {
	if o := s.shared.Occupants; o != nil && before != after {
		o.SetUser(who, after)
	}
}
