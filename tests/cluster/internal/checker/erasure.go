package checker

// Erase records that a call begins to clear a history. Call succeeded if it does: the messages of this source that
// were acknowledged before the call are then erased.
func (c *Checker) Erase(topic, source string) (succeeded func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := c.next()

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, m := range c.messages {
			earlier := m.acknowledged > 0 && m.acknowledged < began
			if earlier && m.Topic == topic && m.Source == source && m.erased == 0 {
				m.erased = c.next()
			}
		}
	}
}

// Read records that a read of a history begins. Call found with each of its messages.
func (c *Checker) Read() (found func(number int)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := c.next()

	return func(number int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		m := c.messages[number]
		if m.erased > 0 && m.erased < began {
			c.violate("not erased: a later read of %s found %s", m.Topic, m)
		}
	}
}
