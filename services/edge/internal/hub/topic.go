package hub

func (t *topic) add(s Subscriber) {
	t.members = append(t.members, s)
	s.subscription().index = int32(len(t.members)) //nolint:gosec // the number of sockets is limited
	s.subscription().nextPass = t.passes
}

func (t *topic) replace(old, s Subscriber) {
	s.subscription().index, old.subscription().index = old.subscription().index, 0
	s.subscription().nextPass = old.subscription().nextPass
	t.members[s.subscription().index-1] = s
}

// remove moves the last member to the free position, because the order of members is
// irrelevant.
func (t *topic) remove(s Subscriber) {
	index := s.subscription().index
	s.subscription().index = 0

	last := len(t.members) - 1
	if moved := t.members[last]; moved != s {
		t.members[index-1] = moved
		moved.subscription().index = index
	}

	t.members[last] = nil
	t.members = t.members[:last]
	t.shrink()
}

// shrink frees memory when less than a quarter is used. Small topics are not worth it.
func (t *topic) shrink() {
	const small = 64
	n := len(t.members)
	switch {
	case n == 0:
		t.members = nil
	case cap(t.members) > small && n < cap(t.members)/4:
		t.members = append(make([]Subscriber, 0, 2*n), t.members...)
	}
}
