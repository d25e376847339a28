package session

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/gate"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Channel is the hub's subscriber for one join of one topic on one socket.
type Channel struct {
	hub.Subscription

	// Static after construction.
	format     hub.Format // fills the word in which the subscription ends
	session    *Session
	Connection uint64 // the id of the socket
	core       *protocol.Channel

	filter *filter // nil if every broadcast passes; changed only between deliveries
}

// filter is the state of a channel that is joining, follows a history, or has its own user.
type filter struct {
	user    *string              // nil for that of the socket; changed only between deliveries
	earlier []channel.Connection // of the same client; static

	mu       sync.Mutex // guards the fields below; broadcasts without a position come from several goroutines
	gate     gate.Gate
	reserved int // bytes of the edge's budget for replays
}

var (
	_ Watcher        = (*Channel)(nil)
	_ hub.Subscriber = (*Channel)(nil)
)

func channelOf(c *protocol.Channel) *Channel {
	host, _ := c.Host.(*Channel) // subscribe sets it
	return host
}

func (s *Session) subscribe(e *protocol.Subscribe) {
	c := &Channel{
		Subscription: hub.Subscription{Resumes: e.Resumes, AwaitsHistory: e.AwaitsHistory},
		session:      s, Connection: s.conn.ID(), core: e.Channel, format: e.Format,
	}
	if e.PushOnly { // it receives nothing, so it needs no filter
		e.Channel.Host = c
		c.Subscribed(nil)
		return
	}

	c.filter = &filter{earlier: parseConnections(e.Earlier)}
	if e.User != s.socketUser() {
		c.filter.user = optional(e.User)
	}
	e.Channel.Host = c

	if e.Latest {
		s.conn.ExpectLatest()
	}

	h := s.shared.Hub
	replaced := false
	if e.Replaces != nil {
		replaced = h.Replace(c.core.Topic(), channelOf(e.Replaces), c)
	}
	if replaced {
		c.succeed(channelOf(e.Replaces))
		c.Subscribed(nil)
	} else {
		h.Join(c.core.Topic(), c)
	}
}

// succeed takes over the position of old, which receives no more deliveries.
func (c *Channel) succeed(old *Channel) {
	if old.filter == nil {
		return
	}

	c.filter.mu.Lock()
	defer c.filter.mu.Unlock()
	c.filter.gate.Succeed(&old.filter.gate)
}

// announced returns the position that the topic's owner has announced during the join of c, or zero.
func (c *Channel) announced() channel.Position {
	c.filter.mu.Lock()
	defer c.filter.mu.Unlock()
	return c.filter.gate.Announced()
}

func (s *Session) socketUser() string {
	if user := s.user.Load(); user != nil {
		return *user
	}
	return ""
}

// Session returns the session of the channel.
func (c *Channel) Session() *Session { return c.session }

// Topic returns the topic of the channel in the hub.
func (c *Channel) Topic() string { return c.core.Topic() }

// Subscribed implements [hub.Subscriber].
func (c *Channel) Subscribed(err error) {
	c.session.post(protocol.Subscribed{Channel: c.core, Err: err})
}

// Deliver implements [hub.Subscriber].
func (c *Channel) Deliver(m *hub.Message) {
	f, ok := m.Frame(c.format)
	key := m.Latest()
	switch {
	case !ok:
		c.session.shared.counts.add(protocol.Unfit)
		c.session.shared.stepFailed(steps.Delivery, protocol.Unfit.String(), c.core.Topic(), "",
			"the serializer of the client cannot encode the payload")
		key = 0
	case c.filter != nil: // The gate decides below.
	case key == 0: // most deliveries
		c.session.conn.Send(f)
		return
	default:
		(*output)(c).SendLatest(latest.Value{Key: key, Frame: f, Owner: (*output)(c)})
		return
	}

	d := gate.Delivery{Frame: f, At: m.Position(), Latest: key}
	if c.Resumes && m.Unrecorded() {
		d.At = gate.Unknown
	}
	c.receive(d)
}

// Excluded implements [hub.Subscriber].
func (c *Channel) Excluded(at channel.Position) { c.receive(gate.Delivery{At: at}) }

// Reached implements [hub.Subscriber].
func (c *Channel) Reached(at channel.Position) { c.receive(gate.Delivery{At: at, Reached: true}) }

func (c *Channel) receive(d gate.Delivery) {
	f := c.filter
	if f == nil {
		return
	}

	f.mu.Lock()
	need := f.gate.Receive((*output)(c), d)
	f.mu.Unlock()

	switch need {
	case gate.Announce:
		c.postLater(protocol.Unannounced{Channel: c.core})
	case gate.CatchUp:
		c.postLater(protocol.Gap{Channel: c.core})
	case gate.Nothing:
	}
}

// Failed implements [hub.Subscriber].
func (c *Channel) Failed() { c.postLater(protocol.TopicLost{Channel: c.core}) }

// Missed implements [hub.Subscriber].
func (c *Channel) Missed() { c.postLater(protocol.Missed{Channel: c.core}) }

// postLater posts an event from under the lock of the hub.
func (c *Channel) postLater(e protocol.Input) {
	c.session.shared.Hub.Later(func() { c.session.post(e) })
}

// Excludes implements [hub.Subscriber]. The publisher of b can exclude the socket or the user of c.
// A push of an earlier socket of the client can be published after the client has joined again.
func (c *Channel) Excludes(b *channel.Broadcast) bool {
	edge, x := c.session.shared, &b.Except
	sameNumbers := x.ID == c.Connection && x.Incarnation == edge.Incarnation
	thisSocket := sameNumbers && (x.Edge == edge.Edge || x.Edge == edge.OpaqueEdge)
	if thisSocket {
		return true
	}
	if c.filter != nil && edge.isAmong(b.Except, c.filter.earlier) {
		return true
	}

	if c.filter != nil && c.filter.user != nil {
		return b.ExceptUser == *c.filter.user
	}
	return b.ExceptUser != "" && b.ExceptUser == c.session.socketUser()
}

// Push implements [Watcher]. It bypasses the turn, so that the list stays in order with the
// broadcasts of its changes.
func (c *Channel) Push(event string, payload []byte) {
	f := c.core.Notice(event, payload)
	c.session.shared.Hub.IfSubscribed(c.core.Topic(), c, func() {
		c.session.conn.Send(f)
		if event == channel.EventPresenceState && c.core.NeedsListTwice() {
			// phoenix.js applies the diffs that it still holds after the first list, so a second one corrects that.
			c.session.conn.Send(f)
		}
	})
}

// between calls do while no broadcast is delivered. It reports whether c is subscribed.
func (c *Channel) between(do func()) bool {
	return c.session.shared.Hub.BetweenDeliveries(c.core.Topic(), c, do)
}

// identify sets the user of the channel. If that needs a new filter, its gate is open and lets everything pass.
func (c *Channel) identify(user string) {
	c.between(func() {
		if c.filter == nil {
			c.filter = new(filter)
			c.filter.gate.Open((*output)(c), gate.NoCursor, channel.Position{}, gate.Missed{})
		}
		c.filter.user = optional(user)
	})
}

// goLive sends the reply to the join and opens the gate, with no broadcast in between. The result is an error, and
// nothing is sent, if the channel is no longer subscribed or its buffer has overflowed.
func (c *Channel) goLive(e *protocol.GoLive) *protocol.Opened {
	result := &e.Result
	result.Channel, result.Err = c.core, channel.ErrUnavailable
	missed := c.missed(e.CatchUp)

	c.between(func() {
		f := c.filter
		if f.gate.Overflowed() {
			result.Err = channel.ErrOverloaded
			return
		}

		for _, frame := range e.Frames {
			c.session.conn.Send(frame)
		}
		result.Progress = f.gate.Open((*output)(c), e.Form, e.Start, missed)
		result.Err = nil
		result.Bytes = c.reserve(e.Shed)
		if f.gate.Idle() && f.user == nil {
			c.filter = nil
		}
	})
	return result
}

// release sends the buffered broadcasts of a failed join, and then the live ones.
func (c *Channel) release() {
	result := protocol.Progressed{Channel: c.core}
	subscribed := c.between(func() {
		result.Progress = c.filter.gate.Release((*output)(c))
		result.Bytes = c.reserve(false)
	})
	if subscribed {
		c.session.post(result)
	}
}

func (c *Channel) catchUp(e protocol.CatchUp) {
	result, missed := protocol.Progressed{Channel: c.core}, c.missed(e)
	subscribed := c.between(func() {
		result.Progress = c.filter.gate.CatchUp((*output)(c), missed)
		result.Bytes = c.reserve(e.Shed)
	})
	if subscribed {
		c.session.post(result)
	}
}

// reserve charges the buffered replay to the budget of the edge, and returns its size. If shed is set or the budget has
// no room, it frees the buffer and returns 0. Those broadcasts are read again later.
func (c *Channel) reserve(shed bool) int {
	f, budget := c.filter, &c.session.shared.Budget.replays

	budget.release(f.reserved)
	f.reserved = f.gate.Bytes()
	if f.reserved <= 0 {
		return f.reserved
	}

	if !shed {
		fits := budget.take(f.reserved)
		if fits {
			return f.reserved
		}
		c.session.limited(steps.ReplayMemory, c.core.Topic())
	}

	f.gate.Shed()
	f.reserved = 0
	return 0
}

func (c *Channel) announce() { c.between(func() { c.filter.gate.Announce((*output)(c)) }) }

// leave ends the deliveries, including those of values that wait.
func (c *Channel) leave() {
	c.session.shared.Hub.Leave(c.core.Topic(), c, nil)
	c.session.conn.ForgetLatest((*output)(c))
}

func (c *Channel) unsubscribe() {
	c.leave()
	if c.filter != nil {
		c.session.shared.Budget.replays.release(c.filter.reserved)
		c.filter = &filter{} // frees its buffers
	}
}

// missed returns the broadcasts of a page, without the frames that are not for this client.
func (c *Channel) missed(e protocol.CatchUp) gate.Missed {
	p := e.Page
	if p == nil {
		return gate.Missed{}
	}

	frames := e.Marked
	if n := len(p.Broadcasts) - len(frames); n > 0 {
		frames = append(slices.Clip(frames), p.Frames(n, c.format)...)
	}

	list := make([]gate.Delivery, len(frames))
	for i := range list {
		b := &p.Broadcasts[i]
		list[i].At = b.Position
		if !c.Excludes(b) {
			list[i].Frame = frames[i]
		}
	}
	return gate.Missed{Head: p.Last, Deliveries: list}
}

// isAmong reports whether c is in a list of a client, which may know only the opaque ids of edges.
func (s *Shared) isAmong(c channel.Connection, list []channel.Connection) bool {
	return slices.ContainsFunc(list, func(other channel.Connection) bool {
		if other.ID != c.ID || other.Incarnation != c.Incarnation {
			return false
		}
		if other.Edge == c.Edge {
			return true
		}
		return s.Opaque != nil && other.Edge == s.Opaque(c.Edge)
	})
}

// parseConnections reads the results of [channel.Connection.Text], and skips other texts.
func parseConnections(ids []string) []channel.Connection {
	var list []channel.Connection
	for _, text := range ids {
		rest, number := path.Split(text)
		edge, started := path.Split(strings.TrimSuffix(rest, "/"))
		id, err1 := strconv.ParseUint(number, 10, 64)
		incarnation, err2 := strconv.ParseUint(started, 36, 64)
		if err1 == nil && err2 == nil && id != 0 {
			list = append(list, channel.Connection{
				Edge: strings.TrimSuffix(edge, "/"), ID: id, Incarnation: incarnation,
			})
		}
	}
	return list
}

// output is a channel as a [gate.Outbox].
type output Channel

// Send implements [gate.Outbox].
func (o *output) Send(f wsframe.Frame) { o.session.conn.Send(f) }

// SendLatest implements [gate.Outbox].
func (o *output) SendLatest(v latest.Value) { o.session.conn.SendLatest(v) }

// Replaced implements [latest.Owner].
func (o *output) Replaced() { o.session.shared.counts.add(protocol.LatestReplaced) }

// Dropped implements [latest.Owner].
func (o *output) Dropped() {
	o.session.shared.counts.add(protocol.LatestDropped)
	o.session.limited(steps.LatestValues, o.core.Topic())
}

// SendCursor implements [gate.Outbox].
func (o *output) SendCursor(at channel.Position) { o.Send(o.core.Cursor(at, o.format.Cursor)) }

// HasRoom implements [gate.Outbox].
func (o *output) HasRoom() bool { return o.session.conn.HasRoom() }
