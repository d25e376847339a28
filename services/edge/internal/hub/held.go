package hub

import (
	"github.com/skein-mesh/skein/pkg/channel"
)

const (
	// maxHeld limits the bytes that one topic holds. Above it, all held broadcasts are delivered at once, even though
	// they overtake earlier broadcasts.
	maxHeld = 1 << 20
	// heldOverhead is the memory of a held broadcast without its payload.
	heldOverhead = 256
)

// held is a broadcast without a position. It waits while an earlier broadcast waits for a read of the history, so that
// subscribers receive the two in order.
type held struct {
	channel.Broadcast

	// after is the latest position that had arrived before this broadcast.
	after channel.Position
}

// behind reports whether a broadcast without a position would overtake an earlier one now.
func (f *feed) behind() bool {
	if len(f.held) > 0 {
		return true
	}
	return f.Reading() && !reaches(f.Last(), f.arrived)
}

func reaches(at, goal channel.Position) bool {
	return at.Epoch == goal.Epoch && at.Offset >= goal.Offset
}

// deliverBehind delivers a broadcast without a position after those that wait.
func (h *Hub) deliverBehind(sh *shard, b channel.Broadcast) (subscribers int) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	t := sh.topics[b.Topic]
	if t == nil {
		h.counts.dropped[reasonNoSubscriber].Add(1)
		return 0
	}
	f := t.feed
	if f == nil || !f.behind() {
		return h.send(sh, t, b)
	}

	f.visits = 0
	f.held = append(f.held, held{b, f.arrived})
	f.heldBytes += heldOverhead + len(b.Payload)
	if f.heldBytes > maxHeld {
		f.release(len(f.held))
	}
	return 0
}

// releaseUpTo delivers the held broadcasts that wait for the position at, or for an earlier one. Positions of different
// epochs cannot be compared, so a broadcast that waits in another epoch is delivered here only if a broadcast behind it
// is due.
func (f *feed) releaseUpTo(at channel.Position) {
	n := 0
	for i, b := range f.held {
		if reaches(at, b.after) {
			n = i + 1
		} else if b.after.Epoch == at.Epoch {
			break
		}
	}
	f.release(n)
}

// release delivers the first n held broadcasts.
func (f *feed) release(n int) {
	for _, b := range f.held[:n] {
		f.heldBytes -= heldOverhead + len(b.Payload)
		f.send(b.Broadcast)
	}

	clear(f.held[:n])
	f.held = f.held[n:]
	if len(f.held) == 0 {
		f.held = nil
	}
}
