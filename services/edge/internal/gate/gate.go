// Package gate decides which broadcasts of a topic pass to one client, and when. A gate buffers
// them during the join. In a topic with a history, it then lets each position pass once and in
// order, and reports what the history has to supply.
//
// Deliveries reach a gate without passing the protocol of the connection, so that they need no
// lock of its session. A gate has no lock and no clock.
package gate

import (
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
)

// Form is the way in which a client receives positions.
type Form uint8

// The forms.
const (
	NoCursor       Form = iota // the client does not resume
	CursorInRef                // in the ref of a broadcast; one later event covers binary and excluded ones
	CursorVerified             // the same, but each of those gets an event at once, so no offset is skipped
	CursorInEvent              // an event follows every broadcast, and all refs are null
)

// InRef reports whether the ref of a broadcast is its position.
func (f Form) InRef() bool { return f == CursorInRef || f == CursorVerified }

// Unknown is a position that no history has.
var Unknown = channel.Position{Offset: 1} //nolint:gochecknoglobals // Go has no constants of structs

// Delivery is what the hub or the history has for a channel.
type Delivery struct {
	Frame   wsframe.Frame    // zero if the client does not receive the broadcast
	At      channel.Position // zero if it needs none, such as a change of presences; [Unknown] if it lacks one
	Latest  uint64           // key of a value of which only the latest counts; otherwise 0
	Reached bool             // there is no broadcast: the history has reached the position
}

func (d Delivery) value(o latest.Owner) latest.Value {
	return latest.Value{Key: d.Latest, Frame: d.Frame, Owner: o}
}

// Outbox is the client.
type Outbox interface {
	latest.Owner
	Send(f wsframe.Frame)
	SendLatest(v latest.Value)
	SendCursor(at channel.Position)
	// HasRoom reports whether the client can take a frame that could also wait in the gate.
	HasRoom() bool
}

// Need is what a gate needs from its owner after a delivery.
type Need uint8

// The needs.
const (
	Nothing  Need = iota
	Announce      // a call of [Gate.Announce], soon
	CatchUp       // a call of [Gate.CatchUp]
)

// Gate is the state of the deliveries to one channel. The zero value buffers them.
//
// It is in one of four states:
//
//   - It buffers until [Gate.Open].
//   - It is live while it sends broadcasts as they arrive.
//   - It replays after a gap in the positions, until the client has reached the highest known one.
//   - It is lost if the history cannot close a gap. That state is final.
type Gate struct {
	last       channel.Position // everything up to it was sent, or is not for this client; zero if positions do not matter
	buffer     *buffer          // of the join
	replay     *replay          // nil while the channel receives broadcasts as they arrive
	form       Form
	open       bool
	announcing bool // the client is owed an event with its position; see [Gate.Announce]
	lost       bool // a broadcast is missing, and nothing passes any more
	invalid    bool // if lost: the history may not show the gap, so the client must drop its cursor
}

// Overflowed reports whether the buffer of the join has dropped broadcasts.
func (g *Gate) Overflowed() bool { return g.buffer != nil && g.buffer.full }

// Announced returns the position that the topic's owner has announced during the join, or zero.
func (g *Gate) Announced() channel.Position {
	if g.buffer == nil {
		return channel.Position{}
	}

	for _, d := range g.buffer.deliveries {
		if d.Reached {
			return d.At
		}
	}
	return channel.Position{}
}

// Open ends the join. The client receives the broadcasts after start: first those of missed, then
// the buffered ones. start is zero if the join did not read the history.
func (g *Gate) Open(out Outbox, form Form, start channel.Position, missed Missed) Progress {
	buffered := g.buffer
	g.open = true
	g.form = form
	g.last = start
	g.buffer = nil

	sent := false
	if start.Epoch != 0 {
		g.replay = newReplay(start)
		sent = g.CatchUp(out, missed).Sent
	}

	if buffered != nil {
		for _, d := range buffered.deliveries {
			g.Receive(out, d)
		}
		for buffered.values.Len() > 0 && !g.lost {
			out.SendLatest(buffered.values.Pop())
		}
	}

	p := g.CatchUp(out, Missed{})
	p.Sent = p.Sent || sent
	return p
}

// Succeed notes how far the client has got in the channel that this one replaces. Only [Gate.Release] uses that.
func (g *Gate) Succeed(old *Gate) { g.last = old.last }

// Release ends a failed join. The client continues where the replaced channel has ended, which a read of the history
// can have put before or after the first buffered broadcast.
func (g *Gate) Release(out Outbox) Progress { return g.Open(out, NoCursor, g.last, Missed{}) }

// Idle reports whether the gate lets everything pass from now on, so that it can be removed.
func (g *Gate) Idle() bool { return g.open && g.last.Epoch == 0 }

// Receive sends, keeps or drops a live delivery.
func (g *Gate) Receive(out Outbox, d Delivery) Need {
	switch followsHistory := g.last.Epoch != 0; {
	case !g.open:
		if g.buffer == nil {
			g.buffer = new(buffer)
		}
		if d.Latest != 0 {
			g.buffer.values.Hold(d.value(out))
		} else {
			g.buffer.add(d)
		}
	case g.lost:
	case followsHistory && d.At == Unknown:
		// The history cannot report this gap, so the client's cursor has to. Without a
		// position, the broadcast may also repeat one that the client has.
		return g.lose(true)
	case followsHistory && d.At.Epoch != 0:
		return g.follow(out, d)
	case d.Latest != 0:
		out.SendLatest(d.value(out))
	case d.Frame.Len() > 0:
		out.Send(d.Frame)
	}
	return Nothing
}

// follow sends d if it is the next broadcast. Otherwise the channel catches up first.
func (g *Gate) follow(out Outbox, d Delivery) Need {
	switch otherEpoch := d.At.Epoch != g.last.Epoch; {
	case otherEpoch && g.form != NoCursor:
		return g.lose(!d.Reached) // the next join may read a history that lacks the broadcast
	case otherEpoch && g.replay != nil:
		return g.lose(false)
	case otherEpoch:
		return g.advance(out, d)
	case d.At.Offset <= g.last.Offset: // the client has passed this position
	case g.replay != nil:
		g.replay.addLive(d)
	case d.At.Offset == g.last.Offset+1 && !d.Reached:
		return g.advance(out, d)
	default:
		g.replay = newReplay(g.last)
		g.replay.addLive(d)
		return CatchUp
	}
	return Nothing
}

// lose enters the final state, which the next [Gate.CatchUp] reports. invalid also invalidates the client's cursor.
func (g *Gate) lose(invalid bool) Need {
	g.lost = true
	g.invalid = invalid
	g.replay = nil
	return CatchUp
}

// advance sends a broadcast and its position.
func (g *Gate) advance(out Outbox, d Delivery) Need {
	g.last = d.At
	if d.Frame.Len() > 0 {
		out.Send(d.Frame)
	}

	refHasPosition := g.form.InRef() && d.Frame.Len() > 0 && d.Frame.Op() != wsframe.Binary
	switch {
	case g.form == NoCursor, refHasPosition:
	case g.form != CursorInRef:
		out.SendCursor(g.last)
	case !g.announcing:
		g.announcing = true
		return Announce
	}
	return Nothing
}

// Announce sends the position if a broadcast did not contain it.
func (g *Gate) Announce(out Outbox) {
	if g.announcing {
		g.announcing = false
		out.SendCursor(g.last)
	}
}
