package checker

// Erase records that a call begins to clear a history in a site. Call succeeded if it does: the messages that were
// acknowledged before the call are then erased there, whatever their source.
func (c *Checker) Erase(topic, site string) (succeeded func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := c.next()

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, m := range c.messages {
			earlier := m.acknowledged > 0 && m.acknowledged < began
			if !earlier || m.Topic != topic || m.erased[site] != 0 {
				continue
			}
			if m.erased == nil {
				m.erased = map[string]int{}
			}
			m.erased[site] = c.next()
		}
	}
}

// Read records that a read of a history, or the stream of a subscription, begins in a site. Call found with each of
// its messages.
func (c *Checker) Read(site string) (found func(number int)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := c.next()

	return func(number int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		m := c.messages[number]
		if m.erased[site] > 0 && m.erased[site] < began {
			c.violate("not erased: a later read of %s in %s found %s", m.Topic, site, m)
		}
	}
}
