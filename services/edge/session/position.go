package session

import (
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

const (
	eventCursor = "skein:cursor"
	// cursorInterval is the maximum delay of this event with [cursorInRef].
	cursorInterval = 100 * time.Millisecond
)

// cursorForm is the way in which a client receives positions.
type cursorForm uint8

const (
	noCursor       cursorForm = iota // the client does not resume
	cursorInRef                      // one later event covers binary and excluded broadcasts, which have no ref
	cursorVerified                   // the same with an immediate event for each, so that the client sees every offset
	cursorInEvent                    // an event follows every broadcast, and all refs are null
)

// position is the progress of a channel that has read the history. It is guarded by the
// hub's lock for deliveries.
type position struct {
	last       channel.Position // everything up to it was sent, or is not for this client
	replay     *replay          // nil while the channel receives broadcasts as they arrive
	reserved   atomic.Int32     // bytes that replay may keep; the other channels of the socket read it
	form       cursorForm
	announcing bool // a skein:cursor event follows soon
	lost       bool // a broadcast is missing, and the channel ends
}

// delivery is what the hub or the history has for a channel.
type delivery struct {
	frame   wsframe.Frame    // zero if the client does not receive the broadcast
	at      channel.Position // zero if it needs none, such as a change of presences; [unknown] if it lacks one
	reached bool             // there is no broadcast: the history has reached the position
}

// Excluded implements [hub.Subscriber].
func (c *Channel) Excluded(at channel.Position) { c.receive(delivery{at: at}) }

// Reached is called by the hub with the position after which its deliveries begin.
func (c *Channel) Reached(at channel.Position) { c.receive(delivery{at: at, reached: true}) }

// receive buffers d until the join is accepted. If the join is rejected, the client does not
// receive it.
func (c *Channel) receive(d delivery) {
	switch c.state.Load() {
	case joining:
		c.join.buffer.add(d)
	case joined:
		c.forward(d)
	}
}

func (c *Channel) forward(d delivery) {
	follows := c.extra != nil && c.extra.position != nil
	switch {
	case follows && d.at == unknown:
		// The history cannot report this gap, so the client's cursor has to. Without a
		// position, the broadcast may also repeat one that the client has.
		c.lose(c.cursorFrame(unknown))
	case follows && d.at.Epoch != 0:
		c.follow(d)
	case d.frame.Len() > 0:
		c.session.conn.Send(d.frame)
	}
}

// follow sends d if it is the next broadcast. Otherwise the channel catches up first.
func (c *Channel) follow(d delivery) {
	p := c.extra.position
	switch {
	case p.lost:
	case d.at.Epoch != p.last.Epoch:
		c.followOtherEpoch(d)
	case d.at.Offset <= p.last.Offset:
	case p.replay != nil:
		p.replay.addLive(d)
	case d.at.Offset == p.last.Offset+1 && !d.reached:
		c.advance(d)
	default:
		p.replay = newReplay(p.last, nil)
		p.replay.addLive(d)
		c.catchUp()
	}
}

func (c *Channel) followOtherEpoch(d delivery) {
	switch {
	case c.Resumes && !d.reached: // the next join may read a history that lacks the broadcast
		c.lose(c.cursorFrame(unknown))
	case c.Resumes || c.extra.position.replay != nil:
		c.lose()
	default:
		c.advance(d)
	}
}

// advance sends a broadcast and its position.
func (c *Channel) advance(d delivery) {
	p := c.extra.position
	p.last = d.at
	if d.frame.Len() > 0 {
		c.session.conn.Send(d.frame)
	}
	switch {
	case p.form == noCursor, c.format.Cursor && d.frame.Len() > 0 && d.frame.Op() != wsframe.Binary:
	case p.form != cursorInRef:
		c.session.conn.Send(c.cursorFrame(p.last))
	case !p.announcing:
		p.announcing = true
		time.AfterFunc(cursorInterval, func() { c.session.shared.Hub.BetweenDeliveries(c.topic, c, c.announce) })
	}
}

// announce sends the position if a broadcast did not contain it.
func (c *Channel) announce() {
	if p := c.extra.position; p.announcing {
		p.announcing = false
		c.session.conn.Send(c.cursorFrame(p.last))
	}
}

func (c *Channel) cursorFrame(at channel.Position) wsframe.Frame {
	b := channel.Broadcast{Topic: c.name(), Event: eventCursor, Payload: []byte(`{"cursor":"` + at.String() + `"}`)}
	if c.format.Cursor {
		b.Position = at
	}
	f, _ := c.version().BroadcastAt(b) // never fails for text
	return f
}

// lose stops the deliveries and ends the channel. The client joins again, and receives the
// missing broadcasts or learns that they are lost.
func (c *Channel) lose(last ...wsframe.Frame) {
	c.extra.position.lost = true
	c.failSoon(last...)
}

// failSoon ends the channel when the hub has released its lock.
func (c *Channel) failSoon(last ...wsframe.Frame) {
	time.AfterFunc(0, func() {
		if c.fail(LeftLost, append(last, c.errorFrame(reason(channel.ErrUnavailable)))...) {
			c.session.shared.counts.add(failed)
		}
	})
}
