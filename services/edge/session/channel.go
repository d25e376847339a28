package session

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// state of a channel. It only increases, and from joined on, it changes only under the
// hub's lock.
const (
	joining uint32 = iota
	joined
	gone // rejected, ended, replaced, or
)

// Channel is one join of one topic on one socket. It is the hub's subscriber.
type Channel struct {
	hub.Subscription
	encoder // static after construction

	// Static after construction.
	session *Session
	ns      *namespace.Namespace
	extra   *extra // nil if the namespace has relayed pushes, and neither tokens nor presence

	then func()       // called by the last release; set by
	join *pendingJoin // nil after the reply to the join; belongs

	closePending atomic.Pointer[string] // the reason of a backend that closes the channel; the goroutine that clears this ends the channel
	state        atomic.Uint32
	users        atomic.Int32 // relayed pushes without a reply, and 1 for the channel itself
}

// extra is the state of channels with a handler, tokens or presence.
type extra struct {
	grant           atomic.Pointer[grant.Grant] // grant of the client's join, or its
	admitted        atomic.Bool                 // the handler accepted the join or decides about pushes, so it has
	replaceTimedOut atomic.Bool                 // the next join has waited too long, so the handler receives no more pushes
	entered         atomic.Bool                 // the client receives the presence list; set while the hub has the channel in its topic
	leaving         bool                        // the end of the channel is in its mailbox; owned by the goroutine with the turn
	user            atomic.Pointer[string]      // that the handler returned for the join; nil for none
	entry           atomic.Pointer[Presence]    // in the presence list, if the client can change it
	expiry          *time.Timer                 // ends the channel when the decision of the handler expires; nil for never
	warned          *grant.Grant                // expired grant that the client was warned about
	assigns         []byte                      // of the handler; owned by the join, then by the mailbox
	realtime        realtime                    // in the dialect of Supabase
	position        *position                   // nil if the join did not read the history
	mailbox         mailbox
}

func newChannel(s *Session, ns *namespace.Namespace, topic string, m phx.Message) *Channel {
	c := &Channel{
		Subscription: hub.Subscription{Connection: s.conn.ID()},
		encoder:      encoder{topic: topic, ref: m.JoinRef, format: hub.Format{Version: s.format.Version, Deflate: s.format.Deflate}, anonymous: m.JoinRef == phx.Null},
		session:      s,
		ns:           ns,
	}
	if c.anonymous {
		c.ref = m.Ref
	}
	c.ref = phx.Term(strings.Clone(string(c.ref))) // copied, to release the memory of the message
	c.join = &pendingJoin{joinState: joinState{encoder: &c.encoder, ns: ns, messageRef: m.Ref, messageTopic: m.Topic}}
	supabase := ns.Dialect == namespace.DialectSupabase
	c.format.Supabase = supabase
	switch {
	case !ns.History.Enabled() || m.Binary:
	case supabase:
		c.join.history = newSupabaseResumption(m.Payload, ns.Replay)
	default:
		r := newResumption(m.Payload, ns.Replay)
		if r.form == cursorVerified {
			r.connection = s.connectionID()
		}
		c.join.history, c.Resumes, c.format.Cursor = r, r.resumes(), r.resumes() && r.form != cursorInEvent
	}
	if supabase && s.format.Version == phx.V2 {
		c.format.Version = phx.Supabase
	}
	if supabase || c.rules().usesClaims() || ns.Presence.Enabled() || c.join.history.needed() {
		c.extra = new(extra)
		c.join.params = Payload{bytes.Clone(m.Payload), m.Binary}
		c.join.verifies = s.shared.Tokens != nil && c.rules().usesClaims()
	}
	if supabase {
		c.extra.realtime = newRealtime(c.join.params.json())
		c.join.presenceKey = c.extra.realtime.key
	}
	c.users.Store(1)
	return c
}

// handlerDecides reports whether a handler decides about pushes.
func (c *Channel) handlerDecides() bool { return c.ns.Push == namespace.PushHandler }

// Deliver implements [hub.Subscriber].
func (c *Channel) Deliver(m *hub.Message) {
	f, ok := m.Frame(c.format)
	if ok && c.extra == nil && c.state.Load() == joined { // most deliveries
		c.session.conn.Send(f)
		return
	}
	if !ok {
		c.session.shared.counts.add(unfit)
	}
	d := delivery{frame: f, at: m.Position()}
	if c.Resumes && m.Unrecorded() {
		d.at = unknown
	}
	c.receive(d)
}

// Push implements [Watcher].
func (c *Channel) Push(event string, payload []byte) {
	f, err := c.version().Push(phx.Push{JoinRef: c.ref, Topic: phx.Text(c.name()), Event: event, Payload: payload})
	if err == nil { // never fails for text
		c.send(f)
	}
}

// Failed implements [hub.Subscriber]. A join in progress fails when it is accepted.
func (c *Channel) Failed() {
	if c.state.Load() == joined {
		c.session.shared.counts.add(failed)
		c.state.Store(gone)
		c.session.conn.Send(c.errorFrame(reason(channel.ErrUnavailable)))
		c.notifyEnded(LeftLost)
		c.reconnect(LeftLost)
	}
}

// send sends frames, unless the channel has ended. It reports whether it sent them.
func (c *Channel) send(frames ...wsframe.Frame) bool {
	return c.session.shared.Hub.IfSubscribed(c.topic, c, func() { c.post(frames) })
}

func (c *Channel) post(frames []wsframe.Frame) {
	for _, f := range frames {
		if f.Len() > 0 { // otherwise the serializer cannot encode it
			c.session.conn.Send(f)
		}
	}
}

// end removes a joined channel from its topic, after it has sent the last frames. It
// returns false if the channel had already ended, because then the client was already
// notified.
func (c *Channel) end(why LeaveReason, last ...wsframe.Frame) bool {
	ended := c.session.shared.Hub.Leave(c.topic, c, func() {
		c.state.Store(gone) // first, because the client can react to the frames immediately
		c.post(last)
	})
	if ended {
		c.notifyEnded(why)
	}
	return ended
}

// fail is end for frames after which the client should join again.
func (c *Channel) fail(why LeaveReason, last ...wsframe.Frame) bool {
	ended := c.end(why, last...)
	if ended {
		c.reconnect(why)
	}
	return ended
}

func (c *Channel) errorFrame(why string) wsframe.Frame {
	return c.version().Error(c.joinRef(), phx.Text(c.name()), why)
}

// reconnect closes the socket after the error of a channel, for clients that join again only
// after a reconnect. Several clients of Supabase are of this kind.
func (c *Channel) reconnect(why LeaveReason) {
	if c.session.shared.CloseOnError || c.format.Supabase && why == LeftLost {
		c.session.conn.Close(wsframe.CodeRestart, channel.ErrUnavailable.Error())
	}
}

// eventClosed has the reason of the phx_close that follows it.
const eventClosed = "skein:closed"

// closeFrames returns the frames that end the channel without a rejoin. The reason may be empty.
func (c *Channel) closeFrames(topic phx.Term, why string) []wsframe.Frame {
	if why == "" || !c.session.shared.CloseReasonEvent {
		return []wsframe.Frame{c.version().Close(c.joinRef(), topic, why)}
	}
	payload := phx.WithMember(nil, "reason", []byte(phx.Text(why)))
	event, _ := c.version().Push(phx.Push{JoinRef: c.ref, Topic: topic, Event: eventClosed, Payload: payload}) // never fails for text
	return []wsframe.Frame{event, c.version().Close(c.joinRef(), topic, "")}
}

// crash ends the channel as Phoenix does when its process dies.
func (c *Channel) crash(topic phx.Term) bool {
	c.session.shared.counts.add(crashed)
	return c.fail(LeftCrashed, c.version().Error(c.joinRef(), topic, "channel_crash"))
}

// kick ends the channel for a backend. If the join is in progress, the channel ends
// after the reply. It reports whether this call ends the channel.
func (c *Channel) kick(reason string) bool {
	c.closePending.Store(&reason)
	switch c.state.Load() {
	case joining:
		return true // accept ends the channel
	case joined:
		return c.closePending.Swap(nil) == nil || c.end(LeftKicked, c.closeFrames(phx.Text(c.name()), reason)...)
	}
	return false
}

// notifyEnded reports the end of a channel to presence and to its handler. Only the
// first call has an effect for each of them. The caller may hold a lock of the hub.
func (c *Channel) notifyEnded(why LeaveReason) {
	if o := c.session.shared.Occupants; o != nil {
		o.Leave(c, why == LeftLost || c.session.moving.Load())
	}
	if c.extra != nil && c.extra.entered.Swap(false) {
		c.session.shared.Presence.Leave(c.topic, c, why == LeftClosed && c.session.moving.Load())
	}
	if c.extra != nil && c.extra.expiry != nil {
		c.extra.expiry.Stop()
	}
	c.leaveHandler(why)
}

func (c *Channel) leaveHandler(why LeaveReason) {
	if c.extra != nil && c.extra.admitted.Swap(false) {
		c.extra.mailbox.last(func() { c.session.shared.Backend.Leave(c.ns, c.caller(), why) })
	}
}

// afterPendingPushes calls do after the replies to all earlier pushes.
func (c *Channel) afterPendingPushes(do func()) {
	switch {
	case c.handlerDecides():
		c.extra.mailbox.add(func() {
			do()
			c.extra.mailbox.done()
		})
	case c.users.Load() == 1:
		do()
	default:
		c.then = do
		c.release()
	}
}

// replaceWait is the maximum time that a join waits for the replies to the pushes of
// the channel that it replaces. Phoenix has the same timeout.
const replaceWait = 5 * time.Second

// startReplaceTimeout drops the pushes that still wait for the handler after replaceWait.
func (c *Channel) startReplaceTimeout() {
	if c.handlerDecides() && c.state.Load() == joined {
		time.AfterFunc(replaceWait, func() { c.extra.replaceTimedOut.Store(true) })
	}
}

func (c *Channel) retain() { c.users.Add(1) }

func (c *Channel) release() {
	if c.users.Add(-1) == 0 {
		c.then()
	}
}

// reason returns the text of an error for clients. The error itself may contain
// internal details.
func reason(err error) string {
	if rule, ok := errors.AsType[ruleError](err); ok {
		return rule.Error()
	}
	for _, e := range []error{
		channel.ErrOverloaded, channel.ErrHistoryBytes, channel.ErrTimeout, grant.ErrMissing, grant.ErrInvalid, grant.ErrExpired, grant.ErrTopic,
	} {
		if errors.Is(err, e) {
			return e.Error()
		}
	}
	return channel.ErrUnavailable.Error()
}

// Limits for the buffer of one join. An outbox that receives the whole buffer in one
// step does not count as too slow.
const (
	maxBufferedFrames = 1024
	maxBufferedBytes  = 256 << 10
)

// joinBuffer buffers the broadcasts of a topic during a join. The zero value is ready.
type joinBuffer struct {
	mu     sync.Mutex // guards the fields below; broadcasts come from several goroutines
	frames []delivery
	bytes  int
	large  int // bytes of large frames, which have their own room as in the outbox
	full   bool
}

// add buffers a frame. If the buffer is full, the join fails and the client joins
// again. Otherwise it would miss messages without knowing it.
func (b *joinBuffer) add(d delivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := d.frame.Len(); n > limits.LargeFrame && b.large+n <= limits.Request {
		b.large += n
	} else {
		b.bytes += n
	}
	b.full = b.full || b.bytes > maxBufferedBytes || len(b.frames) == maxBufferedFrames
	if b.full {
		b.frames = nil
		return
	}
	b.frames = append(b.frames, d)
}

// take removes and returns all frames in order. It returns [channel.ErrOverloaded] if the
// buffer was full.
func (b *joinBuffer) take() ([]delivery, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	frames := b.frames
	b.frames = nil
	if b.full {
		return nil, channel.ErrOverloaded
	}
	return frames, nil
}
