package gate

import (
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
)

// Limits for the buffer of one join. A send queue that receives the whole buffer in one
// step does not count as too slow.
const (
	maxBufferedFrames = 1024
	maxBufferedBytes  = 256 << 10
)

// buffer has the broadcasts of a topic during a join.
type buffer struct {
	deliveries []Delivery
	bytes      int
	large      int // bytes of large frames, which have their own room as in the send queue
	full       bool
	values     latest.Queue // they never make the join fail
}

// add buffers a delivery. If the buffer is full, the join fails and the client joins
// again. Otherwise it would miss messages without knowing it.
func (b *buffer) add(d Delivery) {
	if n := d.Frame.Len(); n > limits.LargeFrame && b.large+n <= limits.Request {
		b.large += n
	} else {
		b.bytes += n
	}

	b.full = b.full || b.bytes > maxBufferedBytes || len(b.deliveries) == maxBufferedFrames
	if b.full {
		b.deliveries = nil
		return
	}
	b.deliveries = append(b.deliveries, d)
}
