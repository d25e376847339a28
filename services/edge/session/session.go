// Package session implements the server side of the Phoenix Channels protocol for one
// client: the replies to heartbeats, joins, leaves and pushes.
//
// # Goroutines
//
// Only the goroutine that reads the connection calls [Session.Message] and
// [Session.Closed]. One goroutine at a time has the turn, handles messages and changes the
// list of channels: the reader, or one that ends a hold. All other goroutines (of the hub,
// the mesh, handlers and timers) work on a [Channel]. The goroutine that changes the
// atomic state of a channel from joining to another state replies to the join. The
// goroutine that removes the channel from the hub ends the channel. So each of these
// happens once, even while the reader is paused, and without the session's lock. This
// lock protects the list of channels while other goroutines search it, and the identity
// of the client.
//
// # Waiting
//
// A join waits for token, mesh, handler and history, and a leave for the replies to earlier
// pushes. Later messages for the same topic wait in [holds]; other topics and heartbeats
// continue. Pushes to a handler wait in the [mailbox] of their channel. If too much waits, the
// connection is paused, and the client's later messages stay in the kernel.
//
// # Order
//
// Functions without side effects decide about joins and pushes. Their effects are
// executed in one place: see join.go and push.go.
//
// All messages to a channel are sent while the hub has it in its topic: nothing
// precedes the reply to its join or follows its phx_close or phx_error. Broadcasts that
// arrive before the reply to a join are sent after it, see [Channel.accept]. The edge
// replies to a push when the mesh has acknowledged it. The mesh delivers the broadcast
// before the acknowledgement.
package session

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Conn is the client's connection. All methods may be called from any goroutine. They
// do nothing after the connection has closed.
type Conn interface {
	// ID is unique among the connections of this edge. The first is 1.
	ID() uint64
	// Send queues a frame and never blocks: a client that reads too slowly is
	// closed.
	Send(f wsframe.Frame)
	// Close starts to close the connection and reports whether this call was the first.
	// It does not call methods of the session.
	Close(code wsframe.Code, reason string) bool
	// Pause stops the delivery of messages after the current one, until Resume. Calls
	// do not nest: one Resume ends any number of Pauses.
	Pause()
	Resume()
}

// The topic and event of heartbeats.
const (
	topicPhoenix   = "phoenix"
	eventHeartbeat = "heartbeat"
)

// Session is the channel protocol of one connection.
type Session struct {
	// Static after construction.
	conn   Conn
	shared *Shared
	format socketFormat

	// Owned by the connection's reader.
	ended     bool
	readPause readPause // used by all goroutines; here it needs no further memory
	due       int64     // time at which the client could have sent its messages at the limited rate, in the shared time

	turn sync.Mutex // held while a message is handled; deliveries never take it

	// mu guards the fields below. Only the goroutine with the turn changes channels, so it
	// reads them without the lock.
	mu       sync.Mutex
	channels []*Channel // a slice, because a map needs more memory and there are few channels
	identity *identity  // nil if nothing is known

	// Used by all goroutines.
	holds      atomic.Pointer[holds] // changed under mu; nil for none
	unanswered atomic.Int32          // pushes of all channels
	waiting    atomic.Int32          // bytes of those for handlers
	throttled  atomic.Bool           // the connection is paused because of them
	moving     atomic.Bool           // the client is moving to another edge
}

// socketFormat is the part of the format of frames that all channels of a socket share.
type socketFormat struct {
	Version phx.Version
	Deflate bool
}

// Client describes the client of a socket.
type Client struct {
	Version  phx.Version
	Deflate  bool         // frames may be compressed
	User     string       // from the handler's Connect
	Grant    *grant.Grant // of the token it connected with; nil for none
	Assigns  []byte       // JSON object that the handler's Connect set, for its later calls; nil for none
	Rejected string       // reason for rejecting the client,
	Trace    []byte       // context of the trace of its joins and pushes; nil for none
}

// New returns the session of a new connection.
func New(conn Conn, shared *Shared, client Client) *Session {
	s := &Session{
		conn:     conn,
		shared:   shared,
		format:   socketFormat{Version: client.Version, Deflate: client.Deflate},
		identity: newIdentity(client),
	}
	if shared.Occupants != nil {
		shared.Occupants.Enter(s, s.user(nil), "")
	}
	return s
}

// Message handles one message of the client. data is not kept.
func (s *Session) Message(op wsframe.Opcode, data []byte) {
	if s.ended {
		return
	}
	version := s.format.Version
	if version == phx.V2 && s.shared.supabase {
		version = phx.Supabase // understands all of V2
	}
	m, err := version.Decode(data, op == wsframe.Binary)
	if err != nil {
		s.ended = true
		s.shared.counts.add(malformed)
		s.conn.Close(wsframe.CodeInternal, "")
		return
	}
	s.admit(m)
	s.continueReleased()
	s.pace()
}

// admit handles a message now, or after the join or leave of its topic.
func (s *Session) admit(m phx.Message) {
	s.turn.Lock()
	defer s.turn.Unlock()
	if !s.postpone(m) {
		s.handle(m)
	}
}

// Frame counts a frame that is not a message, such as a ping, for [Limits.Rate].
func (s *Session) Frame() {
	if !s.ended {
		s.pace()
	}
}

func (s *Session) handle(m phx.Message) {
	topic, _ := m.Topic.Text()
	event, _ := m.Event.Text()
	if topic == topicPhoenix && event == eventHeartbeat {
		s.conn.Send(s.format.Version.OK(phx.Null, m.Ref, m.Topic))
		return
	}
	if event == channel.EventJoin && s.moving.Load() {
		return // the client joins on its next edge: it gets no reply here
	}
	if c := s.find(topic); c != nil {
		s.toChannel(c, event, m)
		return
	}
	switch event {
	case channel.EventJoin:
		s.firstJoin(topic, m)
	case channel.EventLeave:
		s.conn.Send(s.format.Version.OK(m.JoinRef, m.Ref, m.Topic))
	default:
		s.unmatched(m, unmatchedTopic)
	}
}

// toChannel handles a message for a joined topic.
func (s *Session) toChannel(c *Channel, event string, m phx.Message) {
	switch {
	case event == channel.EventJoin:
		s.open(c.ns, c.name(), m, c)
	case c.extra != nil && c.extra.leaving || m.JoinRef != phx.Null && m.JoinRef != c.ref:
		s.shared.counts.add(staleRef)
	case event == channel.EventLeave:
		s.leave(c, m)
	case event == eventToken || event == eventAccessToken:
		s.refresh(c, event, m)
	case event == eventConnection:
		c.replyConnectionID(m)
	default:
		s.push(c, event, m)
	}
}

func (s *Session) unmatched(m phx.Message, counted outcome) {
	s.shared.counts.add(counted)
	s.conn.Send(s.format.Version.Refusal(phx.Null, m.Ref, m.Topic, "unmatched topic"))
}

func (s *Session) firstJoin(topic string, m phx.Message) {
	ns := s.shared.Namespaces.Of(topic)
	if ns == nil || channel.ValidateTopic(topic) != nil { // "" if it is no string
		s.shared.rejected(topic, s.user(nil), "unmatched topic")
		s.unmatched(m, joinUnmatched)
		return
	}
	if s.alive() >= s.shared.limits.Channels {
		s.shared.counts.add(tooManyChannels)
		s.shared.rejected(topic, s.user(nil), "too many channels joined")
		s.conn.Send(s.format.Version.Refusal(m.JoinRef, m.Ref, m.Topic, "too many channels joined"))
		return
	}
	s.open(ns, topic, m, nil)
}

// open creates the channel for a join. It replaces old unless old is nil.
func (s *Session) open(ns *namespace.Namespace, name string, m phx.Message, old *Channel) {
	topic := name
	if ns.Dialect == namespace.DialectSupabase {
		var err error
		if topic, err = supabaseTopic(ns, name, m.Payload); err != nil {
			s.shared.counts.add(joinRefused)
			s.shared.rejected(name, s.user(nil), err.Error())
			s.conn.Send(s.format.Version.Refusal(m.JoinRef, m.Ref, m.Topic, err.Error()))
			return
		}
	}
	s.join(newChannel(s, ns, s.shared.Hub.Name(strings.Clone(topic)), m), old)
}

func (s *Session) leave(c *Channel, m phx.Message) {
	v := s.format.Version
	s.finish(c, func() bool {
		return c.end(LeftByClient, v.OK(c.ref, m.Ref, m.Topic), v.Close(c.joinRef(), m.Topic, ""))
	}, func() {
		s.conn.Send(v.OK(m.JoinRef, m.Ref, m.Topic))
	})
}

// crash handles a message that raises an exception in a Phoenix channel.
func (s *Session) crash(c *Channel, m phx.Message) {
	s.finish(c, func() bool { return c.crash(m.Topic) }, func() { s.unmatched(m, unmatchedTopic) })
}

// finish ends c after the replies to its earlier pushes. If c has already ended, it
// calls otherwise. The next message for the topic waits for that, unless pushes go to a
// handler. In this case, the edge ignores further messages for this channel. As in
// Phoenix, there is then no reply to the message that ends the channel if it has
// already ended.
func (s *Session) finish(c *Channel, end func() bool, otherwise func()) {
	if c.handlerDecides() {
		c.extra.leaving = true
		c.afterPendingPushes(func() {
			if !end() {
				s.shared.counts.add(unreplied)
			}
		})
		return
	}
	s.remove(c)
	s.hold(c.name())
	c.afterPendingPushes(func() {
		if !end() {
			otherwise()
		}
		s.release(c.name())
	})
}

// Closed ends the session. It must be called once, after the last Message.
func (s *Session) Closed() {
	s.ended = true
	s.turn.Lock()
	defer s.turn.Unlock()
	for s.hasReleased() {
		s.handleReleased()
	}
	if o := s.shared.Occupants; o != nil {
		o.Leave(s, s.moving.Load())
	}
	s.mu.Lock()
	s.holds.Store(nil)
	channels := s.channels
	s.channels = nil
	s.stopTimer()
	s.mu.Unlock()
	for _, c := range channels {
		switch {
		case c.abandon():
		case s.moving.Load() && c.handlerDecides(): // the client does not repeat the pushes that wait for the handler
			c.startReplaceTimeout()
			c.afterPendingPushes(func() { c.end(LeftClosed) })
		default:
			c.end(LeftClosed)
		}
	}
}

// NoPending reports whether the client waits for nothing: all pushes have a reply, and no
// join or leave is in progress. All mailboxes are then empty, because they contain only
// pushes without a reply and functions that wait for these. NoPending may be called by any
// goroutine. The result can change immediately.
func (s *Session) NoPending() bool {
	return s.holds.Load() == nil && s.unanswered.Load() == 0 && !s.readPause.busy()
}

// Move closes the connection with 1012, so that the client reconnects to another edge.
// Presence shows the client as online while it reconnects. Move reports whether it
// closed the connection. It may be called by any goroutine.
func (s *Session) Move(reason string) bool {
	s.moving.Store(true) // set before Close, because Closed may run before Close returns
	moved := s.conn.Close(wsframe.CodeRestart, reason)
	if !moved {
		s.moving.Store(false) // the connection is closing for another reason
	}
	return moved
}

// snapshot returns the channels, for goroutines other than the reader.
func (s *Session) snapshot() []*Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.channels)
}

// find returns the channel of a topic, and removes it if it has failed.
func (s *Session) find(topic string) *Channel {
	for _, c := range s.channels {
		if c.name() != topic {
			continue
		}
		if c.state.Load() != gone {
			return c
		}
		// The last frames of c are sent under the hub's lock. No reply may overtake them.
		s.shared.Hub.BetweenDeliveries(c.topic, c, func() {})
		s.remove(c)
		return nil
	}
	return nil
}

// alive removes failed channels and returns the number of the others.
func (s *Session) alive() int {
	if len(s.channels) >= s.shared.limits.Channels {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.channels = slices.DeleteFunc(s.channels, func(c *Channel) bool { return c.state.Load() == gone })
	}
	return len(s.channels)
}

// list adds c, and replaces old unless it is nil.
func (s *Session) list(c, old *Channel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old == nil {
		s.channels = append(s.channels, c)
	} else {
		s.channels[slices.Index(s.channels, old)] = c
	}
}

func (s *Session) remove(c *Channel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.channels, c)
	s.channels = slices.Delete(s.channels, i, i+1)
}
