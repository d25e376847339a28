// Package sse serves channels as server-sent events.
//
// A [Stream] stands between a connection and its session, and does what phoenix.js would do: it
// joins the topics of the request, and follows their cursors. So the session treats it like every
// client. The serializer [phx.Stream] encodes each broadcast once for all streams, and package
// socket writes it. This package adds the HTTP response and the ids.
package sse

import (
	"cmp"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/userlimit"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// Events of the edge.
const (
	eventJoined       = "skein:joined"        // has the reply to the join
	eventGap          = "skein:gap"           // broadcasts of the topic may be missing
	eventClosed       = "skein:closed"        // the topic has ended
	eventTokenExpired = "skein:token_expired" //nolint:gosec // a name
	eventDisconnected = "skein:disconnected"  // the stream ends, and EventSource connects again
	eventCursor       = "skein:cursor"        // only changes the id
)

const (
	// joinTimeout limits the time until the response. Proxies wait 60 s.
	joinTimeout = 45 * time.Second
	// repeatTime limits the time in which a stream repeats joins for which a handler had no room.
	repeatTime = 20 * time.Second
	// maxHeld limits the events of joined topics that wait for the other joins. Their size is
	// limited to one request of a backend.
	maxHeld = 4096
	// maxCopied is the size up to which an event is copied to add its id. Streams share larger ones.
	maxCopied = 1 << 10
)

var heartbeat = wsframe.Raw([]byte(":\n\n")) //nolint:gochecknoglobals // Go has no constants of structs

// Conn is a connection that sends frames of [wsframe.Raw], and nothing of its own.
type Conn interface {
	transport.Conn
	transport.Outbox
	latest.Outbox
	// SendBoth queues two frames, with no value of a latest event between them.
	SendBoth(first, second wsframe.Frame)
}

// Stream is the [transport.Conn] of a session, and the [transport.Handler] of a [Conn].
type Stream struct {
	Conn

	// mu guards the fields below, and keeps the ids in the order of the outbox. It is taken under
	// locks of the hub, so the session is never called while it is held.
	mu      sync.Mutex
	session transport.Handler
	topics  topics
	opening *opening    // nil after the response has begun
	timer   *time.Timer // for the joins, and then for the expiry of the token; nil for none
	warned  bool        // the client knows that the token has expired
	ended   bool
}

// opening is the state of a stream whose status is not known yet.
type opening struct {
	*Request
	waiting int // joins without a reply
	expires time.Time
	held    []wsframe.Frame
	bytes   int // of held
	values  latest.Queue
	claim   backoff.Claim // for the request and held
	routed  bool          // the edge reached a router when the stream began

	began      time.Time
	joinParams []byte
	postponed  int           // joins that wait to be repeated
	retryAfter time.Duration // for the refusal; 0 if it is not known
}

// drop frees the events of a stream that ends without them.
func (o *opening) drop() {
	o.held = nil
	o.claim.Release()
}

// New returns the stream of a request that [Request.Parse] has accepted.
func New(conn Conn, r *Request) *Stream {
	return &Stream{Conn: conn, session: transport.NoHandler{}, topics: r.topics, opening: &opening{Request: r, waiting: r.topics.open()}}
}

// Reserve counts the stream in a budget until its response. If there is no room, it refuses the
// request and returns false. routed says whether the edge reaches a router.
func (s *Stream) Reserve(budget *backoff.Budget, routed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.opening
	o.claim.Of, o.routed = budget, routed
	if !s.ended && !o.claim.Grow(o.size()) {
		s.overloaded(phx.Null, backoff.Soon())
	}
	return !s.ended
}

// overloaded refuses the request, and says when to try again.
func (s *Stream) overloaded(name phx.Term, wait time.Duration) {
	s.opening.retryAfter = wait
	s.end(http.StatusTooManyRequests, name, channel.ErrOverloaded.Error())
}

// Open creates the session and joins the topics. The response follows the last reply.
func (s *Stream) Open(create func(transport.Conn) transport.Handler) {
	session := create(s)
	expires, hasToken := time.Time{}, false
	if t, ok := session.(interface{ TokenExpires() (time.Time, bool) }); ok {
		expires, hasToken = t.TokenExpires()
	}
	s.Attach(session)
	s.begin(expires, hasToken)
	for i := range s.topics { // one at a time, because each has a copy of the parameters
		s.join(&s.topics[i], false)
	}
}

func (s *Stream) begin(expires time.Time, hasToken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		o := s.opening
		o.expires, o.began, o.joinParams = expires, time.Now(), o.encodeParams(hasToken)
		s.timer = time.AfterFunc(joinTimeout, s.timeOut)
	}
}

// join sends the join of a topic, unless the topic or the stream has ended.
func (s *Stream) join(t *topic, postponed bool) {
	var join []byte
	s.mu.Lock()
	if !s.ended && !t.closed {
		join = t.join(s.opening.joinParams)
		if postponed {
			s.opening.postponed--
		}
	}
	session := s.session
	s.mu.Unlock()
	if join != nil {
		session.Message(wsframe.Text, join)
	}
}

func (s *Stream) timeOut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening != nil {
		s.end(http.StatusGatewayTimeout, phx.Null, channel.ErrTimeout.Error())
	}
}

// Attach implements [transport.Attacher].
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

// HasRoom implements [transport.Outbox]. Replays wait for the response.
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
	if s.ended || t == nil || t.closed {
		return
	}
	if phx.Term(e.JoinRef) != phx.Null || string(e.Event) == `"`+channel.EventReply+`"` {
		s.control(t, e)
		return
	}
	if phx.Term(e.Ref) == phx.Null {
		s.write(e.Text)
		return
	}
	t.at = cursorOf(e.Ref)
	if string(e.Event) == `"`+eventCursor+`"` {
		s.write(s.topics.appendID(nil))
	} else {
		s.writeWithID(e.Text)
	}
}

// SendLatest implements [latest.Outbox]. A value has no position, and so needs no id.
func (s *Stream) SendLatest(v latest.Value) {
	v.Frame = wsframe.Raw(phx.ParseStreamEvent(v.Frame).Text)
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

// control handles a frame that is only for this client.
func (s *Stream) control(t *topic, e phx.StreamEvent) {
	switch event, _ := phx.Term(e.Event).Text(); event {
	case channel.EventReply:
		s.replied(t, e.Payload())
	case channel.EventError:
		reason := reasonIn(e.Payload())
		s.end(http.StatusServiceUnavailable, t.name, reason) // the next request joins again
	case channel.EventClose, eventClosed:
		t.closed = true
		s.writeWithID(notice(t.name, eventClosed, because(reasonIn(e.Payload()))))
		s.endIfEmpty()
	case eventTokenExpired:
		s.warn()
	default:
		s.write(e.Text)
	}
}

// replied handles the reply to a join.
func (s *Stream) replied(t *topic, payload []byte) {
	o, reply := s.opening, phx.Members(payload, "status", "response")
	if phx.Term(reply[0]) != phx.Text(phx.StatusOK) {
		reason := reasonIn(reply[1])
		if reason == grant.ErrMissing.Error() && strings.HasPrefix(o.headers.Get("Authorization"), "Bearer ") {
			reason = "token invalid or expired" // a mount that needs no token has ignored it
		}
		if reason == channel.ErrOverloaded.Error() {
			s.postpone(t, cmp.Or(backoff.WaitIn(reply[1]), backoff.Soon()))
		} else {
			s.end(o.statusOf(reason), t.name, reason)
		}
		return
	}
	response, resumed := reply[1], phx.Members(phx.Members(reply[1], "_skein")[0], "cursor", "recovered")
	complete := t.at.Epoch != 0 && string(resumed[1]) == "true"
	if t.at = cursorOf(resumed[0]); t.at.Epoch != 0 {
		response = phx.WithMember(response, "_skein", nil)
	}
	if o.id != nil && !complete { // first, because a later id hides the gap from the next request
		s.writeWithID(notice(t.name, eventGap, []byte("{}")))
	}
	s.writeWithID(notice(t.name, eventJoined, response))
	if o.waiting--; o.waiting == 0 && !s.ended {
		s.respond()
	}
}

// postpone handles a join for which the handler had no room. A new request would repeat the connect
// and the joins that have succeeded, so the stream itself repeats this join while it has others.
func (s *Stream) postpone(t *topic, wait time.Duration) {
	o := s.opening
	o.postponed++
	if o.postponed >= s.topics.open() || time.Since(o.began)+wait > repeatTime {
		s.overloaded(t.name, wait)
		return
	}
	time.AfterFunc(wait, func() { s.join(t, true) })
}

// respond begins the response.
func (s *Stream) respond() {
	o := s.opening
	s.opening = nil
	o.claim.Release()
	s.write(o.accept(0))
	for _, f := range o.held {
		s.Conn.Send(f)
	}
	for o.values.Len() > 0 {
		s.Conn.SendLatest(o.values.Pop())
	}
	s.timer.Stop()
	s.timer = nil
	if !o.expires.IsZero() {
		// Also if no topic needs the token, because the next request can.
		s.timer = time.AfterFunc(time.Until(o.expires), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.warn()
		})
	}
}

func (s *Stream) warn() {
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
	switch text = text[:len(text)-1]; {
	case len(text) <= maxCopied:
		s.write(s.topics.appendID(append(make([]byte, 0, len(text)+entry*len(s.topics)), text...)))
	case s.opening != nil:
		s.write(text)
		s.write(s.topics.appendID(nil))
	default:
		s.SendBoth(wsframe.Raw(text), wsframe.Raw(s.topics.appendID(nil)))
	}
}

func (s *Stream) write(text []byte) {
	switch o := s.opening; {
	case s.ended:
	case o == nil:
		s.Conn.Send(wsframe.Raw(text))
	case len(o.held) == maxHeld || o.bytes > limits.Request || !o.claim.Grow(len(text)):
		s.overloaded(phx.Null, backoff.Soon())
	default:
		o.held, o.bytes = append(o.held, wsframe.Raw(text)), o.bytes+len(text)
	}
}

// Beat sends a comment, so that proxies keep the connection, and the kernel notices a lost client.
func (s *Stream) Beat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening == nil {
		s.Conn.Send(heartbeat)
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
	s.last(code, status, phx.Null, reason)
	return s.Conn.Close(code, reason)
}

// end closes the stream because of a topic or its joins. status applies if there is no response yet.
func (s *Stream) end(status int, name phx.Term, reason string) {
	code := wsframe.CodeRestart
	if status < http.StatusInternalServerError || reason == grant.ErrExpired.Error() {
		code = wsframe.CodePolicy
	}
	s.last(code, status, name, reason)
	s.Conn.Close(code, reason)
}

// last sends the end of the response.
func (s *Stream) last(code wsframe.Code, status int, name phx.Term, reason string) {
	switch {
	case s.ended:
	case s.opening != nil:
		s.opening.drop()
		no := handshake.Refusal{Status: status, Body: reason, RetryAfter: s.opening.retryAfter}
		s.Conn.Send(wsframe.Raw(s.opening.refuse(no, name)))
	case code == wsframe.CodeRestart && name == phx.Null:
		s.write(append(retry(retryAfterMove), notice(name, eventDisconnected, because(reason))...))
	default:
		s.write(notice(name, eventDisconnected, because(reason)))
	}
	s.ended = true
}

// Message implements [transport.Handler]. The client of a stream sends nothing.
func (*Stream) Message(wsframe.Opcode, []byte) {}

// Frame implements [transport.Handler].
func (*Stream) Frame() {}

// Closed implements [transport.Handler].
func (s *Stream) Closed() { s.Ended(phx.EndedLost) }

// Ended implements [transport.EndHandler].
func (s *Stream) Ended(why phx.Ending) {
	s.mu.Lock()
	s.ended = true
	if s.opening != nil {
		s.opening.drop()
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.mu.Unlock()
	if session, ok := s.Handler().(transport.EndHandler); ok {
		session.Ended(why)
	} else {
		s.Handler().Closed()
	}
}

// statusOf returns the status for the reason of a rejected join. Load balancers repeat status 503 at
// other edges, which would call the same handler. So only a fault of this edge has it.
func (o *opening) statusOf(reason string) int {
	switch reason {
	case channel.ErrUnavailable.Error():
		if o.routed {
			return http.StatusBadGateway
		}
		return http.StatusServiceUnavailable
	case channel.ErrTimeout.Error():
		return http.StatusGatewayTimeout
	case "join crashed":
		return http.StatusBadGateway
	case "unmatched topic":
		return http.StatusNotFound
	case "too many channels joined":
		return http.StatusBadRequest
	}
	return http.StatusForbidden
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
