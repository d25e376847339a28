// Package session connects the protocol of one client to the edge. It passes everything that
// happens to the client to a state machine as an event, and executes the effects.
//
// # Goroutines
//
// A session has one lock and one timer (turn.go). A step of the state machine runs under the lock,
// on the goroutine that has the event. Its effects run without the lock, in order, on the one
// goroutine that has the turn. Broadcasts pass neither: the hub delivers them to a [Channel].
package session

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// Conn is the client's connection. All methods may be called from any goroutine. They
// do nothing after the connection has closed.
type Conn interface {
	latest.Outbox

	// ID is unique among the connections of this edge. The first is 1.
	ID() uint64
	// Send queues a frame and never blocks: a client that reads too slowly is
	// closed.
	Send(f wsframe.Frame)
	// HasRoom reports whether the send queue can take a frame that could also wait elsewhere. Replays enter the queue
	// as the client reads.
	HasRoom() bool
	// Close starts to close the connection and reports whether this call was the first.
	// It does not call methods of the session.
	Close(code wsframe.Code, reason string) bool
	// CloseAnnounced is Close with [wsframe.CodeRestart], but the notice is the last frame that the client receives.
	CloseAnnounced(notice wsframe.Frame, reason string) bool
	// Pause stops the delivery of messages after the current one, until Resume. Calls
	// do not nest: one Resume ends any number of Pauses. Neither calls methods of the session.
	Pause()
	Resume()
}

// Session is the channel protocol of one connection.
type Session struct {
	// Static after construction.
	conn      Conn
	shared    *Shared
	admission any

	user atomic.Pointer[string] // of the socket, for deliveries; nil if it is unknown

	// mu guards the fields below.
	mu      sync.Mutex
	client  protocol.Client
	turn    *turn // nil while the session has nothing to do and no deadline
	listing listing
}

// New returns the session of a new connection.
func New(conn Conn, shared *Shared, client protocol.Hello) *Session {
	s := &Session{conn: conn, shared: shared, admission: client.Admission, client: protocol.NewClient(client)}
	s.user.Store(optional(s.client.User()))
	if shared.Occupants != nil {
		shared.Occupants.Enter(s, s.client.User(), "")
	}

	if client.Expected != nil {
		s.post(protocol.Greet{})
	}
	if client.Expires() {
		s.post(protocol.Tick{})
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.relist()
	return s
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	p := new(string)
	*p = text
	return p
}

// Message handles one message of the client. data is not kept.
func (s *Session) Message(op wsframe.Opcode, data []byte) {
	version := s.client.Version()
	if version == phx.V2 && s.shared.rules().supabase {
		version = phx.Supabase // understands all of V2
	}

	m, err := version.Decode(data, op == wsframe.Binary)
	if err != nil {
		s.post(protocol.Malformed{})
		return
	}

	e := protocol.Frame{Message: m}
	if m.Event == `"`+channel.EventJoin+`"` {
		topic, _ := m.Topic.Text()
		e.Known = s.shared.Hub.Name(strings.Clone(topic))
	}
	s.postFrame(e)
}

// Frame counts a frame that is not a message, such as a ping, for [protocol.Limits.Rate].
func (s *Session) Frame() { s.post(protocol.Control{}) }

// NoPending reports whether the client waits for nothing: all pushes have a reply, and no
// join or leave is in progress. It may be called by any goroutine. The result can change
// immediately.
func (s *Session) NoPending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client.NoPending() && (s.turn == nil || !s.turn.taken)
}

// Move closes the connection with 1012, so that the client reconnects to another edge.
// Presence shows the client as online while it reconnects. Move reports whether it
// closed the connection. It may be called by any goroutine.
func (s *Session) Move(reason string) bool {
	return s.move(func() bool { return s.Close(wsframe.CodeRestart, reason) })
}

// MovePaced is [Session.Move] for a caller that spreads its moves over time. It also tells the clients of
// Skein's packages that they need no random pause before they return.
func (s *Session) MovePaced(reason string) bool {
	s.mu.Lock()
	notice, wanted := s.client.MoveNotice(reason)
	s.mu.Unlock()

	if !wanted {
		return s.Move(reason)
	}
	return s.move(func() bool {
		s.noteClose(wsframe.CodeRestart, reason)
		return s.conn.CloseAnnounced(notice, reason)
	})
}

func (s *Session) move(closeConn func() bool) bool {
	first := false
	s.run(func() {
		first = !s.client.Moving()
		s.step(protocol.Move{}) // before Close, because Closed may run before Close returns
	})

	moved := closeConn()
	if first && !moved { // the connection is closing for another reason
		s.post(protocol.Move{Undo: true})
	}
	return moved
}

// Disconnect ends the channels in a topic with phx_close, or the socket with 1001 if topic is
// empty. A topic that ends with * is a prefix. It does so only if the client or one of its channels
// belongs to the given user; an empty user matches every client. The client receives the reason,
// and its waiting messages are not handled. It may be called by any goroutine. It reports whether
// the socket is being closed, and how many channels ended. A join that learns its user later needs
// [Directory.KeepKick].
func (s *Session) Disconnect(user, topic, reason string) (closed bool, channels int) {
	kick := protocol.Kick{User: user, Topic: topic, Reason: reason}
	s.expedite(kick.Covers)

	var bans []protocol.Banned
	s.run(func() {
		var few [2]string
		users := s.users(few[:0]) // before the kick ends the channels that name them
		fx := s.step(kick)
		for _, effect := range fx {
			if ban, ok := effect.(protocol.Banned); ok {
				bans = append(bans, ban)
				if ban.Channel == nil {
					s.noteClosure(closure{phx.EndedKicked, reason, slices.Clone(users)})
				}
			}
		}
	})

	// Another goroutine may have the turn, but no broadcast may follow the return.
	for _, ban := range bans {
		if ban.Channel == nil {
			s.conn.Close(wsframe.CodeGoingAway, reason)
			return true, 0
		}
		if ban.Live {
			channelOf(ban.Channel).leave()
		}
	}
	return false, len(bans)
}

// expedite sends the client the broadcasts that wait for it in the backlogs of the selected channels. That keeps
// the next reply or close behind them, however long the other subscribers need.
func (s *Session) expedite(selects func(*protocol.Channel) bool) {
	if !s.shared.Hub.HasBacklogs() {
		return
	}

	s.mu.Lock()
	selected := slices.DeleteFunc(slices.Collect(s.client.Receiving), func(c *protocol.Channel) bool { return !selects(c) })
	s.mu.Unlock()

	for _, c := range selected {
		s.shared.Hub.Expedite(c.Topic(), channelOf(c))
	}
}

// Info is the state of a session.
type Info struct {
	User       string   // of the socket, or else of its first channel with one; empty if unknown
	Topics     []string // joined topics, in the order of their joins
	Unanswered int      // messages of the client that wait or have no reply
}

// Info returns the state of the session. It may be called by any goroutine.
func (s *Session) Info() Info {
	s.mu.Lock()
	defer s.mu.Unlock()

	l := Info{User: s.client.User(), Unanswered: s.client.Pending()}
	for topic, user := range s.client.Joined {
		l.User = cmp.Or(l.User, user)
		l.Topics = append(l.Topics, topic)
	}
	return l
}

// Has reports whether the user has joined the topic in this session. An empty user or
// topic matches every one. A channel can have a token of another user than its socket.
// It may be called by any goroutine.
func (s *Session) Has(user, topic string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := user == "" || user == s.client.User()
	for t, u := range s.client.Joined {
		topicMatches := topic == "" || topic == t
		userMatches := own || user == u
		if topicMatches && userMatches {
			return true
		}
	}
	return own && topic == ""
}

// TokenExpires returns the end of the socket's token, which is zero for never, and whether the
// socket has a token. It may be called by any goroutine.
func (s *Session) TokenExpires() (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client.TokenExpires(), s.client.HasToken()
}

// Open reports whether the connection has not ended. It may be called by any goroutine.
func (s *Session) Open() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.client.Closed()
}

// Conn returns the connection that was passed to [New].
func (s *Session) Conn() Conn { return s.conn }

// ConnectionID returns [Conn.ID], also after the connection has closed.
func (s *Session) ConnectionID() uint64 { return s.conn.ID() }

// connection identifies the client in the fleet.
func (s *Session) connection() channel.Connection {
	return channel.Connection{Edge: s.shared.Edge, Incarnation: s.shared.Incarnation, ID: s.conn.ID()}
}
