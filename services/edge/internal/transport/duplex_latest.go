package transport

import (
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/backlog"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
)

// values is the state of a connection that has received values of latest events.
type values struct {
	*latest.Pacer

	settings *DuplexSettings // of the latest value
	timer    *time.Timer     // nil unless it runs
	reported bool            // the connection was reported as slow since it has been behind
}

// greeting is the state of [latest.Greeting], the first ping, which shows whether a client answers pings. It needs no
// [values], so that idle clients cost nothing.
type greeting uint8

const (
	noPings    greeting = iota // the transport has no pings
	notGreeted                 // the ping has not been sent
	greeted                    // it is sent, and has no pong yet
	answered                   // its pong has arrived
)

// UsePings declares that the transport writes ping frames, and passes pongs to [Duplex.Pong]. Call it
// after [Duplex.Init].
func (c *Duplex) UsePings() { c.greeting = notGreeted }

// ExpectLatest implements the method of [latest.Outbox]. Without its ping, a client that stalls at the
// first value would look like one that answers no pings.
func (c *Duplex) ExpectLatest() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.phase == Open && c.greeting == notGreeted {
		c.greeting = greeted
		c.Out.PushLast(latest.Greeting())
		c.Schedule()
	}
}

// SendLatest implements the method of [latest.Outbox]. slow reports that the client has just fallen behind.
func (c *Duplex) SendLatest(s *DuplexSettings, value latest.Value) (slow bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.phase != Open {
		return false
	}

	now := s.Backlog.Now()
	if c.values == nil {
		c.values = &values{Pacer: latest.NewPacer(&c.Out)}
		if c.greeting != noPings {
			c.values.Measure(now, c.greeting == answered)
		}
	}

	v := c.values
	v.settings = s
	v.Add(now, value, s.Backlog)
	c.followValues()

	slow = v.Behind() && !v.reported
	v.reported = v.Behind()
	return slow
}

// ForgetLatest implements the method of [latest.Outbox].
func (c *Duplex) ForgetLatest(o latest.Owner) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.values != nil {
		c.values.Forget(o)
	}
}

// Pong reports whether a pong answers a ping of this connection. Such a pong is no activity of the
// client: browsers also send it for frozen pages, and it must not use up the client's rate limit.
func (c *Duplex) Pong(payload []byte) (expected bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()

	v := c.values
	switch {
	case c.greeting == greeted && latest.AnswersGreeting(payload):
		c.greeting = answered
		if v != nil {
			v.Greeted()
		}
	case v != nil:
		matched := v.Pong(v.settings.Backlog.Now(), payload)
		if !matched {
			return false
		}
		c.releaseValues()
	default:
		return false
	}
	return true
}

// limits returns the limits for frames that are no values. Mu is held.
func (c *Duplex) limits(s *DuplexSettings) backlog.Limits {
	l := s.Backlog
	if c.values != nil {
		l.Bytes += c.values.Queued()
	}
	return l
}

// releaseValues sends the waiting values that may pass now. Mu is held.
func (c *Duplex) releaseValues() {
	l := c.values.settings.Backlog
	c.values.Release(l.Now(), l)
	c.followValues()
}

// followValues notifies the writer, and runs the timer while values wait. Mu is held.
func (c *Duplex) followValues() {
	if c.Out.Len() > 0 {
		c.Schedule()
	}

	v := c.values
	if v.Waiting() == 0 {
		v.reported = false
	} else if v.timer == nil {
		v.timer = time.AfterFunc(latest.Tick, c.tick)
	}
}

func (c *Duplex) tick() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.values != nil {
		c.values.timer = nil
		c.releaseValues()
	}
}

// endValues frees the values of a connection that is no longer open. A client that moves to another
// edge receives them first, because nobody repeats them. Mu is held.
func (c *Duplex) endValues(moves bool) {
	v := c.values
	if v == nil {
		return
	}

	c.values = nil
	if moves {
		v.Finish(v.settings.Backlog)
	}
	if v.timer != nil {
		v.timer.Stop()
	}
}
