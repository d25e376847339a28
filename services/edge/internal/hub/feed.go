package hub

import (
	"time"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/pkg/channel"
)

// feed connects the follower of a topic's history with the subscribers and with the reader
// of histories. Guarded by the mutex of the shard.
type feed struct {
	*follow.Follower[channel.Broadcast]

	hub       *Hub
	shard     *shard
	topic     *topic
	delivered int // number of subscribers that have received the latest broadcast
	visits    int // deliveries since the lock was taken; above stepSize, the topic gets a backlog

	began     time.Time // when the first position arrived, if the topic was confirmed before that
	announced time.Time // when an owner last sent its position without a broadcast

	arrived   channel.Position // the latest position from a router; its broadcast may wait for a read
	held      []held           // in the order of arrival; see held.go
	heldBytes int
}

// deliverInOrder delivers a broadcast with a position, or reads the missing ones before it.
// A broadcast without an event only contains the latest position of the topic.
func (h *Hub) deliverInOrder(b channel.Broadcast) (subscribers int) {
	sh := h.shard(b.Topic)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	t := sh.topics[b.Topic]
	if t == nil {
		h.counts.dropped[reasonNoSubscriber].Add(1)
		return 0
	}

	if t.feed == nil {
		t.feed = &feed{hub: h, shard: sh, topic: t}
		t.feed.Follower = follow.New(channel.Position{}, t.feed)
		if t.confirmed {
			t.feed.began = time.Now()
		}
		if b.Event == "" {
			h.beginAt(sh, t, b.Position)
		}
		defer h.beginHistory(sh, t, b.Position.Epoch) // after b
	}
	if b.Event == "" {
		t.feed.announced = time.Now()
	}

	t.feed.delivered, t.feed.visits = 0, 0
	if !reaches(t.feed.arrived, b.Position) {
		t.feed.arrived = b.Position
	}
	t.feed.Add(entryOf(b))
	t.feed.readMissing()
	return t.feed.delivered
}

// beginHistory handles the first position of a topic. Subscribers that have waited for a history fail, so that their
// clients join again and get a cursor. If the epoch differs from that of a feed whose read has failed, all subscribers
// may have missed the end of the old history, and learn of that gap.
func (h *Hub) beginHistory(sh *shard, t *topic, epoch uint64) {
	switch replaced := t.lastEpoch != 0 && t.lastEpoch != epoch; {
	case replaced:
		h.tell(sh, t, wantsCursor)
	case t.confirmed:
		h.endInTurns(sh, t, awaitsHistory)
	}
	t.lastEpoch = 0
}

// beginAt passes the first position of the topic to the subscribers that resume. Their joins
// may have read an earlier one.
func (h *Hub) beginAt(sh *shard, t *topic, at channel.Position) {
	h.each(sh, t, pass{visit: func(s Subscriber) {
		if s.subscription().Resumes {
			s.Reached(at)
		}
	}})
}

func entryOf(b channel.Broadcast) follow.Entry[channel.Broadcast] {
	return follow.Entry[channel.Broadcast]{
		At: b.Position, Announcement: b.Event == "", Message: b, Bytes: len(b.Payload),
	}
}

// readMissing starts a read if the follower needs one.
func (f *feed) readMissing() {
	after, ok := f.BeginRead()
	if ok {
		f.hub.counts.repairs.Add(1)
		f.hub.histories.Read(f.topic.name, after, f.handlePage)
	}
}

// handlePage receives the result of a read. After an error, the topic loses its feed until the next position arrives,
// subscribers with a cursor fail, and the others are warned.
func (f *feed) handlePage(p *Page, err error) {
	defer f.hub.later.run()
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()

	if f.shard.topics[f.topic.name] != f.topic {
		return
	}

	f.visits = 0
	if err != nil {
		f.topic.feed = nil
		f.topic.lastEpoch = f.Last().Epoch
		f.hub.tell(f.shard, f.topic, resumes)
		f.release(len(f.held))
		return
	}

	entries := make([]follow.Entry[channel.Broadcast], len(p.Broadcasts))
	for i, b := range p.Broadcasts {
		entries[i] = entryOf(b)
	}
	f.EndRead(entries, p.Last)

	f.readMissing()
	if !f.Reading() {
		f.release(len(f.held))
	}
}

// Deliver implements [follow.Sink].
func (f *feed) Deliver(b channel.Broadcast) {
	f.releaseUpTo(channel.Position{Epoch: b.Position.Epoch, Offset: b.Position.Offset - 1})
	f.delivered = f.send(b)
	f.releaseUpTo(b.Position)
}

// send delivers one of a series of broadcasts. A read can release so many that even a small topic needs a backlog.
func (f *feed) send(b channel.Broadcast) (subscribers int) {
	f.visits += len(f.topic.members)
	if f.visits > stepSize {
		f.hub.beginBacklog(f.shard, f.topic)
	}
	return f.hub.send(f.shard, f.topic, b)
}

// Stray implements [follow.Sink]. Subscribers that resume notice the position.
func (f *feed) Stray(b channel.Broadcast) { f.Deliver(b) }

// Lost implements [follow.Sink]. Even if no broadcast was visibly skipped, an owner ends an epoch because the history
// may lack one. So the subscribers without a cursor learn of it too.
func (f *feed) Lost(bool) { f.hub.tell(f.shard, f.topic, wantsCursor) }
