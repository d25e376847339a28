package uplink

import (
	"sync"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// deliveryCursor is the position of the last delivery from one router process. The next stream continues there, so that
// no delivery is lost or duplicated. Within a session, that position never decreases.
type deliveryCursor struct {
	// mu guards the fields below. It is held while deliveries are handled, to keep
	// their order. Do not lock it while another lock is held.
	mu      sync.Mutex
	session uint64 // 0 before the first
	number  uint64 // of the last delivery that was received
}

// position returns the position of the last received delivery, or nil before the first
// stream.
func (c *deliveryCursor) position() *meshv1.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == 0 {
		return nil
	}
	return &meshv1.Position{Session: c.session, Number: c.number}
}

// begin records the position of the first delivery of a new stream. It reports whether
// deliveries since the last stream may be missing.
func (c *deliveryCursor) begin(next *meshv1.Position) (missing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.session == next.GetSession() {
		return false
	}

	// A router begins another session when it cannot continue the previous one.
	missing = c.session != 0
	c.session = next.GetSession()
	c.number = next.GetNumber() - 1
	return missing
}

// take passes new deliveries to handle. It skips duplicates, which an earlier stream may have received after the
// router started the current stream. next is the position of the first delivery, and take advances it past the last.
func (c *deliveryCursor) take(next *meshv1.Position, deliveries []*meshv1.Broadcast, handle func(*meshv1.Broadcast)) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// If a later stream has started another session, that session repeats none of these deliveries.
	current := next.GetSession() == c.session
	for _, d := range deliveries {
		duplicate := current && next.GetNumber() <= c.number
		if !duplicate {
			handle(d)
		}
		if current {
			c.number = max(c.number, next.GetNumber())
		}
		next.Number++
	}
}
