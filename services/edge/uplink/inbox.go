package uplink

import (
	"sync"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// inbox stores the number of the last delivery from one router process. The next stream
// to this process continues there, so that no delivery is lost or repeated.
type inbox struct {
	incarnation uint64 // of the router

	// Guarded by the core's mu.
	used time.Time // time when a stream to the router last began or ended
	rule *string   // its latest restriction; nil if it has reported none
	tenure

	// mu guards the fields below. It is held while deliveries are handled, to keep
	// their order. Do not lock it while another lock is held.
	mu      sync.Mutex
	session uint64 // 0 before the first
	number  uint64 // of the last delivery that was received
}

// keepInbox is longer than the time for which routers keep deliveries.
const keepInbox = time.Minute

// position returns the position of the last received delivery, or nil before the first
// stream.
func (b *inbox) position() *meshv1.Position {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.session == 0 {
		return nil
	}
	return &meshv1.Position{Session: b.session, Number: b.number}
}

// begin records the position of the first delivery of a new stream. It reports whether
// deliveries since the last stream may be missing.
func (b *inbox) begin(next *meshv1.Position) (missing bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.session == next.GetSession() {
		return false
	}
	missing = b.session != 0
	b.session, b.number = next.GetSession(), next.GetNumber()-1
	return missing
}

// take passes new deliveries to handle and skips repeated ones. next is the position of
// the first delivery. An earlier stream may have received some of them after the router
// started the current stream.
func (b *inbox) take(next *meshv1.Position, deliveries []*meshv1.Broadcast, handle func(*meshv1.Broadcast)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	current := next.GetSession() == b.session // otherwise a later stream has started another session, which repeats no deliveries
	for _, d := range deliveries {
		if !current || next.GetNumber() > b.number {
			handle(d)
		}
		if current {
			b.number = max(b.number, next.GetNumber())
		}
		next.Number++
	}
}
