package sse

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

const (
	// joinTimeout limits the time until the response. The supplied proxies, follow and
	// event-source-polyfill give up after 45 s of silence.
	joinTimeout = 40 * time.Second
	// repeatTime limits the time in which a stream repeats joins for which a handler had no room.
	repeatTime = 20 * time.Second
	// maxRetries limits how often a stream repeats the join that follows a gap.
	maxRetries = 3
)

// refetchAfter is the member of _skein, and of the event skein:gap, with the delay of a refetch.
const refetchAfter = "refetch_after_ms"

// opening is the state of a stream until its joins have their replies, which decide the HTTP status.
type opening struct {
	*Request
	waiting int             // joins without a reply
	expires time.Time       // of the token; zero for never
	held    []wsframe.Frame // events that wait for the response
	bytes   int             // of held
	values  latest.Queue
	claim   backoff.Claim // for the request and held
	routed  bool          // the edge reached a router when the stream began

	began      time.Time
	postponed  int           // joins that wait to be repeated
	retryAfter time.Duration // for the refusal; 0 if it is not known
}

// drop frees the events of a stream that ends without them.
func (o *opening) drop() {
	o.held = nil
	o.claim.Release()
}

// Reserve counts the stream in a budget until its response. If there is no room, it refuses the
// request and returns false. routed says whether the edge reaches a router.
func (s *Stream) Reserve(budget *backoff.Budget, routed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	o := s.opening
	o.claim.Of = budget
	o.routed = routed
	if s.ended {
		return false
	}

	fits := o.claim.Grow(o.size())
	if !fits {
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
	expires, hasToken := session.TokenExpires()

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
		o.expires = expires
		o.began = time.Now()
		s.params = o.encodeParams(hasToken)
		s.timer = time.AfterFunc(joinTimeout, s.timeOut)
	}
}

// join sends the join of a topic, unless the topic or the stream has ended.
func (s *Stream) join(t *topic, postponed bool) {
	var join []byte
	s.mu.Lock()
	if !s.ended && !t.closed {
		join = t.join(s.params)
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

// replied handles the reply to a join.
func (s *Stream) replied(t *topic, payload []byte) {
	reply := phx.Members(payload, "status", "response")
	accepted := phx.Term(reply[0]) == phx.Text(phx.StatusOK)
	followsGap := s.opening == nil
	switch {
	case accepted:
	case followsGap:
		s.rejoinRejected(t, reasonIn(reply[1]), backoff.WaitIn(reply[1]))
		return
	default:
		s.rejected(t, reasonIn(reply[1]), backoff.WaitIn(reply[1]))
		return
	}

	response := reply[1]
	resumed := phx.Members(phx.Members(reply[1], "_skein")[0], "cursor", "recovered", refetchAfter)
	cursor, recovered, delay := resumed[0], resumed[1], resumed[2]
	missedNothing := t.at.Epoch != 0 && string(recovered) == "true"
	t.at = cursorOf(cursor)
	if t.at.Epoch != 0 || delay != nil {
		response = phx.WithMember(response, "_skein", nil)
	}

	// The gap is reported first. A client that had the new id without that event would never learn of the gap.
	if followsGap || (s.opening.resumes && !missedNothing) {
		s.writeWithID(notice(t.name, eventGap, phx.WithMember([]byte("{}"), refetchAfter, delay)))
	}
	s.writeWithID(notice(t.name, eventJoined, response))
	t.retries = 0
	if !followsGap {
		s.settled()
	}
}

// rejoinRejected handles the error of a join after a gap. The session keeps delivering after a temporary error, so the
// stream tries again. Otherwise it ends, and the next request learns of the gap.
func (s *Stream) rejoinRejected(t *topic, reason string, wait time.Duration) {
	pause := max(wait, backoff.Soon())
	temporary := reason == channel.ErrUnavailable.Error() ||
		reason == channel.ErrOverloaded.Error() ||
		reason == channel.ErrTimeout.Error()
	if !temporary || pause > backoff.Patience || t.retries == maxRetries {
		s.end(http.StatusServiceUnavailable, t.name, reason)
		return
	}

	t.retries++
	time.AfterFunc(pause, func() { s.join(t, false) })
}

// rejected handles the error of a join. wait is the time that the error names, or 0.
func (s *Stream) rejected(t *topic, reason string, wait time.Duration) {
	o := s.opening
	if reason == grant.ErrMissing.Error() && strings.HasPrefix(o.headers.Get("Authorization"), "Bearer ") {
		reason = "token invalid or expired" // a mount that needs no token has ignored it
	}

	switch status := o.statusOf(reason, wait); {
	case reason == channel.ErrOverloaded.Error():
		s.postpone(t, cmp.Or(wait, backoff.Soon()))
	case t.optional && !backoff.Temporary(status) && s.topics.open() > 1:
		s.closeTopic(t, reason)
		s.settled()
	default:
		o.retryAfter = wait
		s.end(status, t.name, reason)
	}
}

// settled counts a join that needs no further reply.
func (s *Stream) settled() {
	s.opening.waiting--
	if s.opening.waiting == 0 && !s.ended {
		s.respond()
	}
}

// postpone handles a join for which the handler had no room. A new request would repeat the connect
// and the joins that have succeeded, so the stream itself repeats this join while it has others.
func (s *Stream) postpone(t *topic, wait time.Duration) {
	o := s.opening
	o.postponed++
	allPostponed := o.postponed >= s.topics.open()
	if allPostponed || time.Since(o.began)+wait > repeatTime {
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

	s.send(o.accept())
	if s.framing.chunked {
		s.UseChunks()
	}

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
			s.warnOfExpiry()
		})
	}
}

// statusOf returns the status for the reason of a rejected join. Load balancers retry a request with status 503 at
// other edges, which would call the same handler. So only a fault of this edge results in 503.
func (o *opening) statusOf(reason string, wait time.Duration) int {
	switch reason {
	case channel.ErrUnavailable.Error():
		if o.routed {
			return http.StatusBadGateway
		}
		return http.StatusServiceUnavailable
	case channel.ErrTimeout.Error():
		return http.StatusGatewayTimeout
	case rights.ErrRulesChanged.Error():
		return http.StatusServiceUnavailable
	case "join crashed", rights.ErrDecisionExpired.Error():
		return http.StatusBadGateway
	case "unmatched topic":
		return http.StatusNotFound
	case "too many channels joined":
		return http.StatusBadRequest
	}
	if wait > 0 { // the handler has its own reason, and expects the client to return
		return http.StatusTooManyRequests
	}
	return http.StatusForbidden
}
