// Package sse serves channels as server-sent events.
//
// A [Stream] stands between a connection and its session, and does what phoenix.js would do: it
// joins the topics of the request, and follows their cursors. So the session treats it like every
// client. The serializer [phx.Stream] encodes each broadcast once for all streams, and package
// socket writes it. This package adds the HTTP response and the ids.
package sse

import (
	"net/http"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
	"github.com/skein-mesh/skein/services/edge/internal/userlimit"
)

// Events of the edge.
const (
	eventJoined       = "skein:joined"        // has the reply to the join
	eventGap          = "skein:gap"           // broadcasts of the topic may be missing
	eventClosed       = "skein:closed"        // the topic has ended
	eventTokenExpired = "skein:token_expired" //nolint:gosec // a name
	eventDisconnected = "skein:disconnected"  // the stream ends, and EventSource connects again
	eventRefused      = "skein:refused"       // the same after a rejection
)

const (
	// maxHeld limits the events of joined topics that wait for the other joins. Their size is
	// limited to one request of a backend.
	maxHeld = 4096
	// maxCopied is the size up to which an event is copied to add its id. Streams share larger ones.
	maxCopied = 1 << 10
)

// heartbeat is a comment. No empty line follows it, which @microsoft/fetch-event-source would report
// as a message without data.
const heartbeat = ":\n"

// moveComment announces a paced move. It is no event, because streams cannot ask for it, and so all libraries get it.
const moveComment = ": " + rights.EventMove + "\n"

// Conn is a connection that sends frames of [wsframe.Raw], and nothing of its own.
type Conn interface {
	transport.Conn
	// SendBoth queues two frames, with no value of a latest event between them.
	SendBoth(first, second wsframe.Frame)
	// UseChunks makes [LastChunk] the last frame of the connection, unless frames were dropped.
	UseChunks()
}

var (
	_ transport.Conn    = (*Stream)(nil)
	_ transport.Handler = (*Stream)(nil)
)

// Stream is the [transport.Conn] of a session, and the [transport.Handler] of a [Conn].
//
// While it is opening, it holds all events, because a join can still change the status of the response. After the
// last reply, it responds and passes events on. It can end in either state, and sends nothing afterwards.
type Stream struct {
	Conn

	// mu guards the fields below, and keeps the ids in the order of the send queue. It is taken under
	// locks of the hub, so the session is never called while it is held.
	mu      sync.Mutex
	session transport.Handler
	topics  topics
	params  []byte      // of its joins, as from [Request.encodeParams]
	opening *opening    // nil after the response has begun
	timer   *time.Timer // for the joins, and then for the expiry of the token; nil for none
	warned  bool        // the client knows that the token has expired
	ended   bool
	framing framing // static after construction
}

// New returns the stream of a request that [Request.Parse] has accepted.
func New(conn Conn, r *Request) *Stream {
	o := &opening{Request: r, waiting: r.topics.open()}
	return &Stream{Conn: conn, session: transport.NoHandler{}, topics: r.topics, opening: o, framing: r.framing}
}

// Attach implements [transport.Conn].
func (s *Stream) Attach(session transport.Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.session = session
}

// Handler returns the session.
func (s *Stream) Handler() transport.Handler {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session
}

// HasRoom implements [transport.Conn]. Replays wait for the response.
func (s *Stream) HasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.opening == nil && s.Conn.HasRoom()
}

// Send translates a frame of the session.
func (s *Stream) Send(f wsframe.Frame) {
	e := phx.ParseStreamEvent(f)
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.topics.find(e.Topic)
	if t == nil && string(e.Event) == `"`+rights.EventUser+`"` { // of the connection
		s.write(notice(phx.Null, rights.EventUser, e.Payload()))
	}
	if s.ended || t == nil || t.closed {
		return
	}

	onlyForClient := phx.Term(e.JoinRef) != phx.Null || string(e.Event) == `"`+channel.EventReply+`"`
	if onlyForClient {
		s.control(t, e)
		return
	}
	// The ref of a broadcast carries its cursor. An event without a cursor needs no id.
	if phx.Term(e.Ref) == phx.Null {
		s.send(s.framing.shared(f, e))
		return
	}

	// skein:cursor is passed on too, because several libraries ignore an id without data.
	t.at = cursorOf(e.Ref)
	if len(e.Text) <= maxCopied {
		s.writeWithID(e.Text)
		return
	}

	start, rest := s.framing.extend(s.framing.shared(f, e), s.topics.appendID(nil))
	if s.opening == nil {
		s.SendBoth(wsframe.Raw(start), wsframe.Raw(rest))
		return
	}
	s.send(start)
	s.send(rest)
}

// SendLatest implements [latest.Outbox]. A value has no position, and so needs no id.
func (s *Stream) SendLatest(v latest.Value) {
	v.Frame = wsframe.Raw(s.framing.shared(v.Frame, phx.ParseStreamEvent(v.Frame)))

	s.mu.Lock()
	defer s.mu.Unlock()
	switch o := s.opening; {
	case s.ended:
	case o == nil:
		s.Conn.SendLatest(v)
	default:
		o.values.Hold(v)
	}
}

// ForgetLatest implements [latest.Outbox].
func (s *Stream) ForgetLatest(o latest.Owner) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening != nil {
		s.opening.values.Forget(o)
	}
	s.Conn.ForgetLatest(o)
}

// control handles a frame that is only for this client. The caller holds mu, as for the other unexported methods below.
func (s *Stream) control(t *topic, e phx.StreamEvent) {
	switch event, _ := phx.Term(e.Event).Text(); event {
	case channel.EventReply:
		s.replied(t, e.Payload())
	case channel.EventError:
		s.failed(t, reasonIn(e.Payload()))
	case channel.EventClose, eventClosed:
		s.closeTopic(t, reasonIn(e.Payload()))
		s.endIfEmpty()
	case eventTokenExpired:
		s.warnOfExpiry()
	default:
		s.write(e.Text)
	}
}

// failed handles phx_error. After a gap, the stream joins the topic again, so that it misses nothing further.
// Otherwise it ends, and the next request joins again.
func (s *Stream) failed(t *topic, reason string) {
	switch {
	case reason != rights.ReasonGap:
		s.end(http.StatusServiceUnavailable, t.name, reason)
	case s.opening != nil:
		s.end(http.StatusServiceUnavailable, t.name, channel.ErrUnavailable.Error())
	default:
		go s.join(t, false) // the session must not be called while it sends
	}
}

func (s *Stream) closeTopic(t *topic, reason string) {
	t.closed = true
	s.writeWithID(notice(t.name, eventClosed, because(reason)))
}

func (s *Stream) warnOfExpiry() {
	if !s.warned {
		s.warned = true
		s.write(notice(phx.Null, eventTokenExpired, because(grant.ErrExpired.Error())))
	}
}

func (s *Stream) endIfEmpty() {
	if s.topics.open() == 0 {
		s.ended = true
		s.Conn.Close(wsframe.CodeGoingAway, "")
	}
}

// writeWithID sends an event with the current cursors. The id is its last field, so that no client
// has the id of an event that was cut off.
func (s *Stream) writeWithID(text []byte) {
	const entry = 32 // usual size of a cursor in the id
	// The slice drops the empty line that ends the event. appendID adds it again, after the id.
	part := append(newPart(len(text)+entry*len(s.topics)), text[:len(text)-1]...)
	s.send(s.framing.seal(s.topics.appendID(part)))
}

func (s *Stream) write(text []byte) { s.send(s.framing.copyOf(text)) }

// send sends bytes of the response as they are, or holds them until the response begins.
func (s *Stream) send(part []byte) {
	switch o := s.opening; {
	case s.ended:
	case o == nil:
		s.Conn.Send(wsframe.Raw(part))
	case len(o.held) == maxHeld || o.bytes > limits.Request:
		s.overloaded(phx.Null, backoff.Soon())
	default:
		fits := o.claim.Grow(len(part))
		if !fits {
			s.overloaded(phx.Null, backoff.Soon())
			return
		}

		o.held = append(o.held, wsframe.Raw(part))
		o.bytes += len(part)
	}
}

// Beat sends a comment, so that proxies and clients can tell an idle stream from a lost edge, and the
// kernel notices a lost client.
func (s *Stream) Beat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening == nil {
		s.write([]byte(heartbeat))
	}
}

// Close implements [transport.Conn]. The client receives the reason.
func (s *Stream) Close(code wsframe.Code, reason string) bool {
	status := http.StatusServiceUnavailable // a socket would reconnect, too
	if code == wsframe.CodePolicy {
		status = http.StatusTooManyRequests
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening != nil && reason == userlimit.ReasonTooMany {
		s.opening.retryAfter = backoff.Soon()
	}
	s.sendEnd(code, status, phx.Null, reason)
	return s.Conn.Close(code, reason)
}

// CloseAnnounced implements [transport.Conn]. A comment in the last event takes the place of the notice.
func (s *Stream) CloseAnnounced(_ wsframe.Frame, reason string) bool {
	s.mu.Lock()
	if s.opening == nil && !s.ended {
		s.write(append([]byte(moveComment), moveEvent(reason)...))
		s.ended = true
	}
	s.mu.Unlock()

	return s.Close(wsframe.CodeRestart, reason)
}

// moveEvent returns the last event of a stream whose client should connect to another edge.
func moveEvent(reason string) []byte {
	return append(retry(retryAfterMove), notice(phx.Null, eventDisconnected, because(reason))...)
}

// end closes the stream because of a topic or its joins. status applies if there is no response yet.
func (s *Stream) end(status int, name phx.Term, reason string) {
	code := wsframe.CodeRestart
	if status < http.StatusInternalServerError || reason == grant.ErrExpired.Error() {
		code = wsframe.CodePolicy
	}
	s.sendEnd(code, status, name, reason)
	s.Conn.Close(code, reason)
}

// sendEnd sends the end of the response: a refusal with status if it has not begun, and otherwise a last event.
func (s *Stream) sendEnd(code wsframe.Code, status int, name phx.Term, reason string) {
	switch {
	case s.ended:
	case s.opening != nil:
		s.opening.drop()
		refusal := backoff.Refusal{Status: status, Body: reason, RetryAfter: s.opening.retryAfter}
		s.Conn.Send(wsframe.Raw(s.opening.refuse(refusal, name)))
	case code == wsframe.CodeRestart && name == phx.Null:
		s.write(moveEvent(reason))
	default:
		s.write(notice(name, eventDisconnected, because(reason)))
	}
	s.ended = true
}

// Message implements [transport.Handler]. The client of a stream sends nothing.
func (*Stream) Message(wsframe.Opcode, []byte) {}

// Frame implements [transport.Handler].
func (*Stream) Frame() {}

// TokenExpires implements [transport.Handler].
func (s *Stream) TokenExpires() (time.Time, bool) { return s.Handler().TokenExpires() }

// Closed implements [transport.Handler].
func (s *Stream) Closed(why phx.Ending) {
	s.mu.Lock()
	s.ended = true
	if s.opening != nil {
		s.opening.drop()
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.mu.Unlock()

	s.Handler().Closed(why)
}

// notice returns the text of an event of the edge.
func notice(name phx.Term, event string, payload []byte) []byte {
	f, _ := phx.Stream.Push(phx.Push{Topic: name, Event: event, Payload: payload}) // never fails for text
	return phx.ParseStreamEvent(f).Text
}

func because(reason string) []byte { return phx.WithMember(nil, "reason", []byte(phx.Text(reason))) }

func reasonIn(payload []byte) string {
	reason, _ := phx.Term(phx.Members(payload, "reason")[0]).Text()
	return reason
}

// cursorOf returns the position in a JSON string, or zero.
func cursorOf(term []byte) channel.Position {
	text, _ := phx.Term(term).Text()
	at, _ := channel.ParsePosition(text)
	return at
}
