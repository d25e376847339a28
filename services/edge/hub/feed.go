package hub

import (
	"slices"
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
	delivered int // subscribers of the latest broadcast

	arrived   channel.Position // the latest one, which may wait for a read
	held      []held           // in the order of arrival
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
		if b.Event == "" {
			t.beginAt(b.Position)
		}
		defer t.feed.end(func(s *Subscription) bool { return s.AwaitsHistory }) // after b
	}

	t.feed.delivered = 0
	if !reaches(t.feed.arrived, b.Position) {
		t.feed.arrived = b.Position
	}
	t.feed.Add(entryOf(b))
	t.feed.readMissing()
	return t.feed.delivered
}

// beginAt passes the first position of the topic to the subscribers that resume. Their joins
// may have read an earlier one.
func (t *topic) beginAt(at channel.Position) {
	for _, s := range t.members {
		if client, ok := s.(Follower); ok && s.subscription().Resumes {
			client.Reached(at)
		}
	}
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

func (f *feed) handlePage(p *Page, err error) {
	defer f.hub.later.run()
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()

	if f.shard.topics[f.topic.name] != f.topic {
		return
	}
	if err != nil {
		f.topic.feed = nil
		if f.topic.confirmed {
			f.hub.fail(f.shard, f.topic)
		}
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
	f.delivered = f.hub.send(f.topic, b)
	f.releaseUpTo(b.Position)
}

// Stray implements [follow.Sink]. Subscribers that resume notice the position.
func (f *feed) Stray(b channel.Broadcast) { f.Deliver(b) }

// Lost implements [follow.Sink]. It ends the channels that resume, and all others too if
// they missed a broadcast. Their clients join again.
func (f *feed) Lost(missed bool) {
	f.end(func(s *Subscription) bool { return missed || s.Resumes || s.AwaitsHistory })
}

// end ends the matching channels one after the other.
func (f *feed) end(matches func(*Subscription) bool) {
	t := f.topic
	if !t.confirmed { // no join is complete, so no subscriber has missed anything
		return
	}

	var after time.Duration
	for _, s := range slices.Backward(t.members) { // remove changes the list after s only
		if !matches(s.subscription()) {
			continue
		}
		t.remove(s)
		f.hub.counts.members.Add(-1)
		turn := f.hub.failTurns.take()
		f.hub.failAfter(max(after, turn), f.shard, s)
		after += failInterval
	}

	if after > 0 && len(t.members) == 0 {
		f.hub.vacate(f.shard, t)
	}
}
