package protocol

import (
	"cmp"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// Settings are the same for all clients of a mount.
type Settings struct {
	Namespaces *namespace.Set
	Dialects   map[namespace.Dialect]Dialect
	Limits     Limits
	Connect    Connect
	Volatile   *rights.Volatile
	Claims     *steps.Claims // which needed claims clients have had so far; only read, and may be nil
	Start      time.Time     // not after the time of any step

	// RefetchDelay takes a turn for a client that must refetch its state, and returns the time until then. It may be nil.
	RefetchDelay func(now time.Time) time.Duration

	Tokens           bool // the edge can verify tokens
	Presence         bool // the edge has presence lists
	Traced           bool // the edge records spans
	CloseOnError     bool // the socket is closed after each phx_error
	CloseReasonEvent bool // phx_close is always empty, and an event before it has the reason
}

// MountOptions are the part of the [Settings] that operators configure for a mount.
type MountOptions struct {
	Namespaces                     *namespace.Set
	Limits                         Limits
	CloseOnError, CloseReasonEvent bool
	Connect                        Connect
	Volatile                       *rights.Volatile
}

// Env is what a step needs to know besides its event.
type Env struct {
	*Settings
	Now        time.Time
	Crowded    bool // the edge is above [Limits.AllWaiting]
	Tight      bool // it is above half of that, and keeps the rest for clients without a backlog
	Connection channel.Connection
	Kicks      Kicks
	OpaqueEdge string // name of the edge in the connection ids that clients receive
	PublicEdge string // id of the edge, if clients may read it
}

// Client is the state of one connection. It has no lock, so only one goroutine at a time may use it.
//
// A client is open at first. It becomes broken after an invalid or oversized message, banned when a kick or the end of
// its token ends the whole socket, and closed when its socket has ended. These states can overlap, and in each of them
// it ignores new frames. Unless it is banned, a closed client still handles the messages that it has read. It is
// finished when nothing is pending. These four flags are never cleared.
//
// Between two steps, channels has at most one channel for each name, so the messages for a topic share one queue.
type Client struct {
	channels []*Channel // a slice, because a map needs more memory and there are few channels
	identity *identity  // nil if nothing is known

	// The next two times count from Settings.Start.

	// bucketEmptyAt is when the leaky bucket of the rate limit is empty.
	bucketEmptyAt time.Duration
	// waitUntil ends a timed pause. Once the socket has closed, it ends [FinishTime] instead. It is 0 for neither.
	waitUntil time.Duration

	pending      int32 // messages that wait, and pushes without a result
	pendingBytes int32 // This is the size of the waiting messages, the joins in progress and the pushes at handlers.

	version      phx.Version
	deflate      bool
	backpressure backpressure
	moving       bool // the client reconnects to another edge
	broken       bool // it has sent an invalid message, so that later ones are ignored
	banned       bool // no further message is handled, not even one that waits
	closed       bool // the socket has ended
	finished     bool // [Finished] has been reported
}

// identity is the state that an idle client without a login does not need.
type identity struct {
	user    string // as the handler's Connect returned it; empty leaves it to the token
	assigns []byte
	trace   []byte
	token   *rights.Token // of the socket, not of a join
	login   *rights.Login // applies to every token of the socket and its channels

	connectToken *rights.Token // The right to be connected rests on this token; see [Connect].
	unchecked    string        // the token that the client connected with, while the edge has no keys for it

	expected *rights.Expectation

	// Pointers keep the struct in its size class.
	departures *departures
	pauses     *pauses
	restsSince *time.Time // when a reload made the socket rest on a token that had expired long before
}

// Hello is what the edge knows about a new connection.
type Hello struct {
	Version  phx.Version
	Deflate  bool         // frames may be compressed
	User     string       // from the handler's Connect
	Grant    *grant.Grant // of the token it connected with; nil for none
	Assigns  []byte       // JSON object that the handler's Connect set, for its later calls; nil for none
	Rejected string       // reason for rejecting the client, if it gets a socket only to learn that
	Trace    []byte       // context of the trace of its joins and pushes; nil for none

	Admission any    // what the edge needs to review the right to connect under other rules
	Unchecked string // the token it connected with, if the edge has no keys for it yet

	Login *rights.Login // from the handler's Connect

	Expected *rights.Expectation // which user the client expects to be; if set, the first event must be [Greet]
}

// Expires reports whether the client's token or login has an end. The client then needs a first [Tick].
func (h Hello) Expires() bool {
	tokenExpires := h.Grant != nil && !h.Grant.Expires.IsZero()
	return tokenExpires || !h.Login.Ends().IsZero()
}

// NewClient returns the state of a new connection.
func NewClient(h Hello) Client {
	c := Client{version: h.Version, deflate: h.Deflate}
	if !worthKeeping(h.Unchecked) {
		h.Unchecked = ""
	}

	hasCredentials := h.User != "" || h.Grant != nil || h.Login != nil || h.Unchecked != ""
	hasContext := h.Assigns != nil || h.Trace != nil || h.Expected != nil
	if hasCredentials || hasContext {
		c.identity = &identity{
			user:         h.User,
			assigns:      h.Assigns,
			trace:        h.Trace,
			login:        h.Login,
			unchecked:    strings.Clone(h.Unchecked),
			connectToken: h.Login.Over(h.Grant),
			expected:     h.Expected,
		}
		c.identity.token = cmp.Or(c.identity.connectToken, h.Login.Token())
	}
	return c
}

// Step changes the state for one event, and adds its effects to fx.
func (c *Client) Step(env Env, e Input, fx *Effects) {
	wasPaused := c.paused()
	s := &fx.step
	*s = step{Client: c, Env: env, fx: fx}
	defer func() { *s = step{} }()

	fx.Relist = !routine(e)
	e.apply(s)
	s.throttle()

	// The connection learns only the net change, however often the step has changed the reasons for a pause.
	fx.Pause = !wasPaused && c.paused()
	fx.Resume = wasPaused && !c.paused()
	pauseChanged := fx.Pause || fx.Resume
	if pauseChanged && s.Traced {
		s.notePause()
	}

	if c.closed && !c.finished && c.NoPending() {
		c.finished = true
		s.changeReach()
		s.do(Finished{})
	}
}

// Version returns the serializer of the connection. It never changes.
func (c *Client) Version() phx.Version { return c.version }

// Closed reports whether the connection has ended.
func (c *Client) Closed() bool { return c.closed }

// Finished reports whether the connection has ended, and all its messages are handled.
func (c *Client) Finished() bool { return c.finished }

// Moving reports whether the latest [Move] was not undone.
func (c *Client) Moving() bool { return c.moving }

// TokenExpires returns the end of the socket's token; zero for never.
func (c *Client) TokenExpires() time.Time { return c.who().token.Expires() }

// Joined yields the topic and the user of each joined channel.
func (c *Client) Joined(yield func(topic, user string) bool) {
	for _, ch := range c.channels {
		if ch.phase.receives() && !yield(ch.topic, c.userOf(ch)) {
			return
		}
	}
}

// Receiving yields the channels whose broadcasts the client receives.
func (c *Client) Receiving(yield func(*Channel) bool) {
	for _, ch := range c.channels {
		if ch.phase.receives() && !yield(ch) {
			return
		}
	}
}

// Pending returns the number of messages that wait or have no result yet.
func (c *Client) Pending() int { return int(c.pending) }

// NoPending reports whether the client waits for nothing.
func (c *Client) NoPending() bool {
	for _, ch := range c.channels {
		if ch.work.busy() {
			return false
		}
	}
	return c.pending == 0 && !c.paused()
}

// Backlog returns the approximate memory of the messages that wait, in bytes.
func (c *Client) Backlog() (bytes int) {
	for _, ch := range c.channels {
		for _, m := range ch.waiting() {
			bytes += messageOverhead + int(sizeOf(m.Message))
		}
	}
	return bytes
}

func (c *Client) paused() bool {
	if c.closed {
		return false
	}
	return c.backpressure == throttled || c.backpressure == blocked || c.waitUntil != 0
}

// gone reports whether the client receives nothing any more.
func (c *Client) gone() bool { return c.closed || c.banned }

// who returns the identity, which is zero if the client has none. Readers thus need no check for nil. Nothing may be
// written through the result.
func (c *Client) who() *identity {
	if c.identity == nil {
		return &nobody
	}
	return c.identity
}

func (c *Client) ensureIdentity() *identity {
	if c.identity == nil {
		c.identity = new(identity)
	}
	return c.identity
}

var nobody identity //nolint:gochecknoglobals // never changes

// step is a client during one event, together with the time, the settings and the effects so far. It is cleared when
// [Client.Step] returns, so nothing may keep it.
type step struct {
	*Client
	Env
	fx          *Effects
	sharedTopic string // see [Frame]
}

// do queues an effect. The edge executes it after the step.
func (s *step) do(e Effect) { s.fx.Queue = append(s.fx.Queue, e) }

func (s *step) send(frames ...wsframe.Frame) {
	for _, f := range frames {
		s.sendResult(f, nil)
	}
}

// sendResult sends a frame that reports the failure err, unless that is nil. If the client is gone, the frame is
// dropped, but the executor still learns of the failure.
func (s *step) sendResult(f wsframe.Frame, err error) {
	if s.gone() {
		f = wsframe.Frame{}
	}
	if f.Len() > 0 || err != nil {
		s.do(Send{f, err})
	}
}

// reachedOrWake reports whether a deadline has come. Otherwise it requests a tick. The zero time never
// comes.
func (s *step) reachedOrWake(deadline time.Time) bool {
	switch {
	case deadline.IsZero():
		return false
	case !s.Now.Before(deadline):
		return true
	case s.fx.WakeAt.IsZero() || deadline.Before(s.fx.WakeAt):
		s.fx.WakeAt = deadline
	}
	return false
}

// wakeAfter returns a new deadline, and requests a tick for it.
func (s *step) wakeAfter(d time.Duration) time.Time {
	deadline := s.Now.Add(d)
	s.reachedOrWake(deadline)
	return deadline
}

func (s *step) dialect(ns *namespace.Namespace) Dialect { return s.Dialects[ns.Dialect] }

// connectionID is the connection as the client receives it.
func (s *step) connectionID() string {
	id := s.Connection
	id.Edge = s.OpaqueEdge
	return id.Text()
}

// eachChannel calls visit for all channels, and then continues their queues.
func (s *step) eachChannel(visit func(c *Channel)) {
	// The loops need a copy, because advancing a queue can remove or replace a channel.
	all := append([]*Channel(nil), s.channels...)
	for _, c := range all {
		visit(c)
	}
	for _, c := range all {
		s.advance(c)
	}
}

func (s *step) advanceAll() { s.eachChannel(func(*Channel) {}) }

// apply handles the deadlines that have come, and requests a tick for the earliest of the remaining ones.
func (Tick) apply(s *step) {
	if s.waitUntil != 0 && s.reachedOrWake(s.Start.Add(s.waitUntil)) {
		s.waitUntil = 0
		if s.closed {
			s.dropBacklog(channel.ErrTimeout)
		}
	}

	s.eachChannel(func(c *Channel) {
		if j := c.pendingJoin(); j != nil {
			j.tick(s)
			return
		}
		c.checkRights(s)
		c.checkCursor(s)
		c.checkWarning(s)
	})

	s.checkSocket()
}
