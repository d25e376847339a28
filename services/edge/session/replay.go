package session

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
)

const (
	// maxReplayQueue is the size from which live broadcasts do not wait behind a replay. The
	// channel reads them from the history later.
	maxReplayQueue = 4 << 20
	// maxSocketReplays is the size of the replays of a socket from which further channels keep
	// nothing, and read the history when it is their turn.
	maxSocketReplays = 8 << 20
	// replayTimeout ends a channel whose client reads nothing of its replay, to free the memory.
	replayTimeout = 30 * time.Second
	// A replay checks a full outbox again after a time between these two. A signal from the
	// writer would cost every socket memory.
	minReplayWait, maxReplayWait = 2 * time.Millisecond, 200 * time.Millisecond
)

// replay has the broadcasts of a channel that is behind its topic. They enter the outbox as
// the client reads, so that they neither overflow it nor delay other channels.
type replay struct {
	queue    []delivery // consecutive
	bytes    int        // of queue
	queued   uint64     // offset of the last broadcast that entered queue
	head     uint64     // highest offset that is known to exist
	earlier  []string   // see [resumption]
	progress time.Time
}

func newReplay(after channel.Position, earlier []string) *replay {
	return &replay{queued: after.Offset, head: after.Offset, earlier: earlier, progress: time.Now()}
}

func (d delivery) size() int {
	const overhead = 64
	return overhead + d.frame.Len()
}

// add queues the deliveries that continue the queue.
func (r *replay) add(head channel.Position, list ...delivery) {
	r.head = max(r.head, head.Offset)
	for _, d := range list {
		if d.at.Offset == r.queued+1 {
			r.queue = append(r.queue, d)
			r.bytes += d.size()
			r.queued++
		}
	}
}

func (r *replay) addLive(d delivery) {
	if d.reached || r.bytes >= maxReplayQueue {
		r.add(d.at)
	} else {
		r.add(d.at, d)
	}
}

func (r *replay) pop() delivery {
	d := r.queue[0]
	r.queue[0] = delivery{}
	r.queue = r.queue[1:]
	r.bytes -= d.size()
	r.progress = time.Now()
	return d
}

// startAt returns the position of a channel whose join has read the history.
func (c *Channel) startAt(from *resumption) *position {
	r := newReplay(from.start, from.earlier)
	r.add(from.page.Last, c.deliveries(from.page, from.frames, from.earlier)...)
	return &position{last: from.start, form: from.form, replay: r}
}

// deliveries adds the positions to the last frames of a page, and removes the frames that are
// not for this client.
func (c *Channel) deliveries(p *hub.Page, frames []wsframe.Frame, earlier []string) []delivery {
	list := make([]delivery, len(frames))
	for i, b := range p.Broadcasts[len(p.Broadcasts)-len(frames):] {
		list[i].at = b.Position
		if !c.Excludes(&b) && !c.session.shared.isAmong(b.Except, earlier) {
			list[i].frame = frames[i]
		}
	}
	return list
}

// isAmong reports whether a connection has one of the ids that clients receive.
func (s *Shared) isAmong(c channel.Connection, ids []string) bool {
	if c.ID == 0 || len(ids) == 0 {
		return false
	}
	hidden := c
	if s.Opaque != nil {
		hidden.Edge = s.Opaque(c.Edge)
	}
	return slices.Contains(ids, c.Text()) || slices.Contains(ids, hidden.Text())
}

// catchUp sends as much of the replay as the outbox takes, and arranges for its own next call.
// The caller holds the hub's lock for deliveries.
func (c *Channel) catchUp() {
	p := c.extra.position
	r := p.replay
	outbox, limited := c.session.conn.(interface{ HasRoom() bool })
	for len(r.queue) > 0 && (!limited || outbox.HasRoom()) {
		c.advance(r.pop())
	}
	p.reserved.Store(0)
	if p.last.Offset == r.head {
		p.replay = nil
		c.announce()
		return
	}
	idle, crowded := time.Since(r.progress), c.session.replayBytes() >= maxSocketReplays
	switch {
	case idle >= replayTimeout, crowded && c.format.Supabase: // only its join marks frames as replayed
		p.replay = nil
		c.lose()
		return
	case crowded:
		r.queue, r.bytes, r.queued = nil, 0, p.last.Offset
	case len(r.queue) == 0:
		p.reserved.Store(maxReplayQueue)
		c.readNextPage(r, p.last)
		return
	}
	p.reserved.Store(int32(r.bytes)) //nolint:gosec // of one page
	time.AfterFunc(min(max(idle/2, minReplayWait), maxReplayWait), func() {
		c.session.shared.Hub.BetweenDeliveries(c.topic, c, c.catchUp)
	})
}

func (s *Session) replayBytes() (total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.channels {
		if c.state.Load() == joined && c.extra != nil && c.extra.position != nil {
			total += int(c.extra.position.reserved.Load())
		}
	}
	return total
}

func (c *Channel) readNextPage(r *replay, after channel.Position) {
	shared, head := c.session.shared, r.head
	shared.Histories.Read(c.topic, after, func(p *hub.Page, err error) {
		if err != nil || !p.Recovers(after) || p.Last.Offset < head {
			c.failSoon()
			return
		}
		list := c.deliveries(p, p.Frames(len(p.Broadcasts), c.format), r.earlier)
		shared.Hub.BetweenDeliveries(c.topic, c, func() {
			r.add(p.Last, list...)
			c.catchUp()
		})
	})
}
