package transport

import (
	"fmt"
	"runtime/debug"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Intake is the state of the reading side. It only increases.
type Intake uint8

// The stages of the reading side.
const (
	// Paced: the connection is open, and the reader waits while the handler has paused.
	Paced Intake = iota
	// Moving: the client moves to another edge, and may still send. It does not repeat
	// these messages, so the reader continues for [moveExcess] beyond a pause.
	Moving
	// Remainder: the reader delivers what has already arrived, and then calls Finish.
	Remainder
	// Refused: the handler receives no further message, and the reader calls Finish.
	Refused
	// Finished: Handler.Closed was called.
	Finished
)

// The excess of a connection counts the messages that its handler must queue although it has paused, or although
// the connection has ended. These limits for it apply after decompression.
const (
	messageUnit = 256                     // bytes; each message counts as one unit more than its size, rounded down
	moveExcess  = (1 << 20) / messageUnit // once it is reached, the pause applies to a moving client
	maxExcess   = (2 << 20) / messageUnit // once it is reached, messages are dropped
)

func intakeAfter(why phx.Ending) Intake {
	switch why { //nolint:exhaustive // all other endings are alike
	case phx.EndedRestart:
		return Moving
	case phx.EndedKicked, phx.EndedInternal:
		return Refused
	}
	return Remainder
}

// advance reports whether the stage has changed. Mu is held.
func (c *Duplex) advance(to Intake) bool {
	before := c.intake
	c.intake = max(before, to)
	return to > before
}

// Intake returns the state of the reading side. Mu is held.
func (c *Duplex) Intake() Intake { return c.intake }

// EndInput records that the transport waits for no further message. Mu is held.
func (c *Duplex) EndInput() { c.advance(Remainder) }

// Handler implements the method of [Conn].
func (c *Duplex) Handler() Handler {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.handler
}

// Attach implements [Conn].
func (c *Duplex) Attach(h Handler) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.handler = h
}

// Open creates the handler. If create panics or returns nil, it closes the connection.
func (c *Duplex) Open(s *DuplexSettings, create func() Handler) {
	defer c.guard(s)
	h := create()
	if h != nil {
		c.Attach(h)
	} else {
		c.Close(phx.EndedInternal, "")
	}
}

// Pause implements the method of [Conn].
func (c *Duplex) Pause() {
	c.Mu.Lock()
	c.paused = true
	c.Mu.Unlock()
}

// Resume implements the method of [Conn].
func (c *Duplex) Resume() {
	c.Mu.Lock()
	c.paused = false
	if c.intake < Remainder {
		c.excess = 0
	}
	wake := c.Parked
	c.Mu.Unlock()

	if wake {
		c.driver.Nudge()
	}
}

// Park reports whether the reader must wait for a nudge before the next message. Mu is
// held.
func (c *Duplex) Park() bool {
	excessUsedUp := c.intake == Moving && c.excess >= moveExcess
	pauseApplies := c.intake == Paced || excessUsedUp
	c.Parked = c.paused && pauseApplies
	return c.Parked
}

// Deliver passes a message or another frame to the handler, also during a pause. taken is
// false if the handler did not receive it. parked is the result of [Duplex.Park] afterwards.
func (c *Duplex) Deliver(s *DuplexSettings, op wsframe.Opcode, data []byte) (taken, parked bool) {
	taken = c.take(s, len(data))
	if taken {
		c.call(s, op, data)
	}

	c.Mu.Lock()
	defer c.Mu.Unlock()
	return taken, c.Park()
}

// take reports whether the handler receives a message of the given size.
func (c *Duplex) take(s *DuplexSettings, size int) bool {
	c.Mu.Lock()
	refused := c.intake >= Refused
	full := c.excess >= maxExcess
	countsAsExcess := c.paused || c.intake == Remainder
	switch {
	case refused:
	case full && c.intake != Paced:
		// A connection that is ending loses all further messages. An open one loses them only until Resume, because
		// its client learns of the failure and can go on.
		c.advance(Refused)
		c.driver.Nudge()
	case !full && countsAsExcess:
		c.excess = uint16(min(int(c.excess)+1+size/messageUnit, maxExcess)) //nolint:gosec // at most maxExcess
	}
	c.Mu.Unlock()

	if full && !refused {
		s.Log.Warn("messages dropped, because the client sent much more than the edge could handle", "connection", c.driver.ID())
	}
	return !refused && !full
}

func (c *Duplex) call(s *DuplexSettings, op wsframe.Opcode, data []byte) {
	defer c.guard(s)
	if op.IsControl() || op == wsframe.Continuation {
		c.handler.Frame()
	} else {
		c.handler.Message(op, data)
	}
}

// Finish calls Handler.Closed. Only the first call has an effect and returns true.
func (c *Duplex) Finish(s *DuplexSettings) (first bool) {
	c.Mu.Lock()
	first = c.advance(Finished)
	c.Parked = false
	why := c.cause
	c.Mu.Unlock()

	if first {
		defer c.guard(s)
		c.handler.Closed(why)
	}
	return first
}

// guard must be deferred. After a panic of the handler, it closes only this connection.
func (c *Duplex) guard(s *DuplexSettings) {
	if p := recover(); p != nil { //nolint:revive // callers defer guard
		s.Log.Error("connection handler panicked", "connection", c.driver.ID(), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		c.Close(phx.EndedInternal, "")
	}
}
