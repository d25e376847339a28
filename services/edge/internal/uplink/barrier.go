package uplink

import (
	"slices"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// barriers has the barriers that wait. Those of one router complete in the order in which they were added, and each
// of them completes once. No list in waiting is empty.
type barriers struct {
	clock *clock
	fleet *fleet

	waiting map[string][]*barrier // by router id
}

func newBarriers(clock *clock, fleet *fleet) *barriers {
	return &barriers{clock: clock, fleet: fleet, waiting: map[string][]*barrier{}}
}

// barrier waits until the hub has the deliveries that one router has queued for this edge. This keeps a handler's
// reply behind the broadcasts that the router has published for it. A barrier is in one of three states:
//   - stream is nil: it waits for a stream to the router.
//   - stream is set and seq is 0: it waits for the delivery whose number the caller has supplied.
//   - seq is set: it waits for the acknowledgement of a ping.
//
// A new stream puts all barriers of its router into the last state.
type barrier struct {
	stream *routerStream // that it waits for; nil before the router has one
	seq    uint64        // of the ping; 0 if none was sent
	number uint64        // of the delivery that it waits for while seq is 0
	since  time.Time
	done   func()
}

func (b *barrier) reached() bool {
	if b.seq == 0 {
		return b.stream != nil && b.number <= b.stream.delivered
	}
	return b.seq <= b.stream.ackedStep
}

// add adds a barrier. If it returns false, there is nothing to wait for, and done is not called.
func (bs *barriers) add(id string, last *meshv1.Position, done func()) bool {
	stream := bs.fleet.streams[id]
	// Sessions are random numbers, so an equal session shows that last belongs to this router.
	numbered := stream != nil && stream.session != 0 && stream.session == last.GetSession()
	alreadyDelivered := numbered && last.GetNumber() <= stream.delivered
	if !bs.mayStillDeliver(id) || alreadyDelivered {
		return false
	}

	b := &barrier{since: bs.clock.now, done: done}
	bs.waiting[id] = append(bs.waiting[id], b)
	if numbered {
		b.stream = stream
		b.number = last.GetNumber()
	} else if stream != nil {
		bs.ping(stream, b)
	}
	return true
}

// mayStillDeliver reports whether deliveries of a router can still arrive. The next stream to an owner
// continues after the last delivery.
func (bs *barriers) mayStillDeliver(id string) bool {
	return bs.fleet.streams[id] != nil || bs.fleet.adopted.ring.Has(id)
}

// attach lets the barriers of a router wait on its new regular stream.
func (bs *barriers) attach(stream *routerStream) { bs.ping(stream, bs.waiting[stream.id]...) }

// ping sends one ping, and lets the barriers wait for its acknowledgement.
func (bs *barriers) ping(stream *routerStream, list ...*barrier) {
	if len(list) == 0 {
		return
	}
	seq := stream.ping(bs.fleet.adopted)
	for _, b := range list {
		b.stream = stream
		b.seq = seq
	}
}

// complete ends the barriers of a router that are reached, have timed out, or can no longer be reached. It
// stops at the first one that still waits, so that they complete in their order.
func (bs *barriers) complete(id string, fx *effects) {
	list := bs.waiting[id]
	mayDeliver := bs.mayStillDeliver(id)

	n := 0
	for _, b := range list {
		stillWaits := !b.reached() && mayDeliver && !bs.clock.timedOut(b.since)
		if stillWaits {
			break
		}
		fx.flushed = append(fx.flushed, b.done)
		n++
	}

	if n == len(list) {
		delete(bs.waiting, id)
	} else if n > 0 {
		bs.waiting[id] = slices.Delete(list, 0, n)
	}
}

func (bs *barriers) completeAll(fx *effects) {
	for id := range bs.waiting {
		bs.complete(id, fx)
	}
}

// close ends all barriers, whether or not they are reached.
func (bs *barriers) close(fx *effects) {
	for _, list := range bs.waiting {
		for _, b := range list {
			fx.flushed = append(fx.flushed, b.done)
		}
	}
	clear(bs.waiting)
}
