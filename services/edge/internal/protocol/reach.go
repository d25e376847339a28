package protocol

// Kicks has the latest kicks of users. A token or a handler can name the user of a join after such a kick has searched
// for the user's clients, so the join has to look for the kick itself.
type Kicks interface {
	// Mark returns the current point in the sequence of kicks.
	Mark() uint64
	// Since returns the kicks of a user after a mark, oldest first, and reports whether none can have been forgotten.
	// The caller ensures that [Client.Reach] has the user. Each later kick of the user then arrives as an event.
	Since(mark uint64, user string) (kicks []Kick, complete bool)
}

// Reach appends the names by which a [Kick] must find the client. users has each user for whom a kick has an
// effect, and can repeat one. topics has the topics of those channels that may not be subscribed to the hub.
func (c *Client) Reach(users, topics []string) (allUsers, allTopics []string) {
	if c.finished {
		return users, topics
	}

	latest := ""
	addUser := func(user string) {
		if user != "" && user != latest {
			latest = user
			users = append(users, user)
		}
	}

	addUser(c.User())
	for _, ch := range c.channels {
		if ch.extra != nil {
			addUser(c.userOf(ch))
		}
		if ch.phase.receives() && ch.flags&pushOnly == 0 {
			continue
		}

		topics = append(topics, ch.topic)
		if j := ch.pendingJoin(); j != nil && j.followsWarning {
			addUser(c.userOf(j.replaced))
		}
	}
	return users, topics
}

// routine reports whether an event belongs to pushes or heartbeats, which should not pay for [Client.Reach]. If such
// an event adds or ends a channel, or brings a token, it must call [step.changeReach].
func routine(e Input) bool {
	switch e.(type) {
	case *Frame, Frame, Control, Published, PushReplied:
		return true
	}
	return false
}

// changeReach tells the caller that [Client.Reach] may have changed, so that it lists the client again for kicks.
func (s *step) changeReach() { s.fx.Relist = true }
