package hub

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Format is the encoding of the frames of a subscriber.
type Format struct {
	Version phx.Version
	Deflate bool // frames may be compressed
	Cursor  bool // the ref of a broadcast is its position

	// Supabase selects the dialect of Supabase. It is the same for all subscribers of a topic.
	Supabase bool
}

// Message is a broadcast for the subscribers of this edge. Only the goroutine that
// delivers it may use it.
type Message struct {
	broadcast channel.Broadcast
	plain     variant                // the most frequent format: V2, not compressed
	others    *[otherFormats]variant // created for the first subscriber with another format
}

const (
	socketFormats = 4 * int(phx.Versions) // Each version exists with and without Deflate and Cursor.
	formats       = socketFormats + 2     // Streams exist with and without Cursor, and are never compressed.
	otherFormats  = formats - 1           // The zero format is Message.plain.
)

// variant is the frame in one format.
type variant struct {
	frame wsframe.Frame
	state encoding
}

type encoding uint8

const (
	pending encoding = iota
	encoded
	unfit // the serializer cannot encode it
)

// Frame returns the broadcast in a format. It returns false if the serializer cannot
// encode it, such as binary payloads in V1. The first call for a format encodes the
// frame, and all subscribers share it.
func (m *Message) Frame(f Format) (wsframe.Frame, bool) {
	v := &m.plain
	if f != (Format{}) {
		v = m.other(f)
	}
	if v.state == pending {
		*v = m.encode(f)
	}
	return v.frame, v.state == encoded
}

// other returns the variant of a format that is not the zero one. The formats of sockets are numbered from 0, and the
// two of streams follow them. Number 0 is plain, so the index in others is the number minus 1.
func (m *Message) other(f Format) *variant {
	if m.others == nil {
		m.others = new([otherFormats]variant)
	}

	if f.Version == phx.Stream {
		if f.Cursor {
			return &m.others[socketFormats]
		}
		return &m.others[socketFormats-1]
	}

	i := int(f.Version)
	if f.Deflate {
		i += int(phx.Versions)
	}
	if f.Cursor {
		i += 2 * int(phx.Versions)
	}
	return &m.others[i-1]
}

func (m *Message) encode(f Format) variant {
	if f.Deflate {
		f.Deflate = false
		frame, ok := m.Frame(f)
		switch {
		case !ok:
			return variant{state: unfit}
		case len(frame.Payload()) >= wsframe.DeflateMin:
			frame = wsframe.Deflate(frame)
		}
		return variant{frame, encoded}
	}

	encode := f.Version.Broadcast
	if f.Cursor {
		encode = f.Version.BroadcastAt
	}
	if f.Supabase {
		encode = f.Version.SupabaseBroadcast
	}

	frame, err := encode(m.broadcast)
	if err != nil {
		return variant{state: unfit}
	}
	return variant{frame, encoded}
}

// Deliver sends b to every subscriber of its topic, except for the excluded connection,
// and returns their number. It never blocks, because a socket with a slow client closes
// itself. The subscribers of a large topic receive b later, and are all counted; see [Hub.AwaitRoom].
func (h *Hub) Deliver(b channel.Broadcast) (subscribers int) {
	defer h.later.run()

	// Without an event, a broadcast is a notice of the router: the latest position, or a gap.
	if b.Position.Epoch != 0 && b.Event == "" {
		return h.deliverInOrder(b)
	}
	if b.SkipHistory && b.Event == "" {
		h.gap(b.Topic)
		return 0
	}

	if b.Validate() != nil {
		h.counts.dropped[reasonInvalid].Add(1)
		return 0
	}
	if b.Position.Epoch != 0 {
		return h.deliverInOrder(b)
	}

	sh := h.shard(b.Topic)
	sh.mu.RLock()
	t := sh.topics[b.Topic]
	mustWait := t != nil && t.confirmed && (!t.fitsOneStep() || t.feed != nil && t.feed.behind())
	if mustWait {
		sh.mu.RUnlock()
		return h.deliverBehind(sh, b)
	}
	defer sh.mu.RUnlock()

	if t == nil || !t.confirmed || len(t.members) == 0 {
		h.counts.dropped[reasonNoSubscriber].Add(1)
		return 0
	}
	return h.send(sh, t, b)
}

// send delivers b to all subscribers except for the excluded connection. The caller needs the exclusive lock of the
// shard, unless the topic fits one step.
func (h *Hub) send(sh *shard, t *topic, b channel.Broadcast) int {
	m := &Message{broadcast: b}
	if !t.fitsOneStep() {
		h.sendLater(sh, t, m)
		return len(t.members)
	}

	var n uint64
	for _, s := range t.members {
		n += m.deliverTo(s)
	}
	h.counts.delivered.Add(n)
	return int(n)
}

func (h *Hub) sendLater(sh *shard, t *topic, m *Message) {
	var n uint64
	h.enqueue(sh, t, pass{
		visit:  func(s Subscriber) { n += m.deliverTo(s) },
		finish: func() { h.counts.delivered.Add(n) },
		bytes:  len(m.broadcast.Event) + len(m.broadcast.Payload),
	})
}

// Position returns the position of the broadcast in the history of its topic.
func (m *Message) Position() channel.Position { return m.broadcast.Position }

// Latest returns the key of a broadcast of which only the latest value counts, and otherwise 0.
func (m *Message) Latest() uint64 { return m.broadcast.Latest }

// Unrecorded reports whether the broadcast lacks a position although a history would store it.
// This happens if the owner of the topic has a configuration without that history.
func (m *Message) Unrecorded() bool {
	b := &m.broadcast
	return b.Position.Epoch == 0 && !b.SkipHistory && !channel.ServerOwns(b.Event, false)
}

// deliverTo returns the number of deliveries, which is 0 for an excluded subscriber.
func (m *Message) deliverTo(s Subscriber) uint64 {
	excludesNobody := m.broadcast.Except.ID == 0 && m.broadcast.ExceptUser == ""
	if excludesNobody || !s.Excludes(&m.broadcast) {
		s.Deliver(m)
		return 1
	}

	if s.subscription().Resumes && m.Position().Epoch != 0 {
		s.Excluded(m.Position())
	}
	return 0
}
