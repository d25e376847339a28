package bridge

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/congestion"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// maxQueued is the maximum size of the items that wait for Redis, in bytes.
	maxQueued = 64 << 20
	// maxBatch is the approximate maximum size of the items that are sent together, in bytes.
	maxBatch = 1 << 20
	// itemBytes is the size of an item in the queue, in addition to its encoding.
	itemBytes = 128
	// doubtTime is the time before a failure in which a server may have accepted messages
	// without delivering them.
	doubtTime = 10 * time.Second
)

// outbox turns items into numbered messages.
type outbox struct {
	load congestion.Control

	mu     sync.Mutex // guards the fields below
	groups [ring.Groups]struct {
		waiting         []*meshv1.SiteItem
		number          uint64    // of the last message with items
		sent            time.Time // time of that message
		lost, uncertain bool      // for the next message
	}
	bytes int // of all items that wait
	turn  int // the group with which the next batch begins
}

// message is one message of a group.
type message struct {
	group int
	*meshv1.SiteMessage
}

// add returns false if the queue is full.
func (o *outbox) add(group int, item *meshv1.SiteItem) bool {
	size := itemBytes + proto.Size(item)
	o.mu.Lock()
	defer o.mu.Unlock()
	g := &o.groups[group]
	if o.bytes+size > maxQueued {
		g.lost = true
		return false
	}
	o.bytes += size
	o.load.Add(size)
	g.waiting = append(g.waiting, item)
	return true
}

func (o *outbox) lose(group int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.groups[group].lost = true
}

// next returns at most one message for each group.
func (o *outbox) next(now time.Time) (batch []message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	size := 0
	for i := 0; i < ring.Groups && size < maxBatch; i, o.turn = i+1, (o.turn+1)%ring.Groups {
		g, n := &o.groups[o.turn], 0
		for ; n < len(g.waiting) && size < maxBatch; n++ {
			size += itemBytes + proto.Size(g.waiting[n])
		}
		if n > 0 || g.lost { // a report of a loss can be lost as well, so it has a number
			g.number, g.sent = g.number+1, now
		} else if !g.uncertain {
			continue
		}
		batch = append(batch, message{o.turn, &meshv1.SiteMessage{Number: g.number, Items: g.waiting[:n:n], Lost: g.lost, Uncertain: g.uncertain}})
		g.lost, g.uncertain = false, false
		if g.waiting = g.waiting[n:]; len(g.waiting) == 0 {
			g.waiting = nil
		}
	}
	o.bytes -= size
	o.load.Done(size) // now, so that the next batch can gather while this one is sent
	return batch
}

// status returns a message without items. Receivers compare its number, too.
func (o *outbox) status(status *meshv1.SiteStatus) message {
	o.mu.Lock()
	defer o.mu.Unlock()
	g := &o.groups[statusGroup]
	return message{statusGroup, &meshv1.SiteMessage{Number: g.number, Uncertain: g.uncertain, Status: status}}
}

// failed records that the connection has failed, while it sent batch.
func (o *outbox) failed(batch []message, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range batch {
		o.groups[m.group].lost = true
	}
	for i := range o.groups {
		g := &o.groups[i]
		g.uncertain = g.uncertain || now.Sub(g.sent) < doubtTime
	}
}

// len returns the number of items that wait.
func (o *outbox) len() (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.groups {
		n += len(o.groups[i].waiting)
	}
	return n
}
