package session

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// Mesh publishes the pushes of clients.
type Mesh interface {
	// Publish publishes b. done is called exactly once, by any goroutine, possibly
	// before Publish returns. The caller of done must not hold a lock that
	// [hub.Interest] needs. The error is nil when the owner of the topic has ordered b,
	// and all earlier deliveries of the owner to this edge are in the hub. Otherwise it
	// is [channel.ErrUnavailable], [channel.ErrOverloaded] or [channel.ErrHistoryBytes].
	Publish(b channel.Broadcast, done func(error))
}

// Tokens verifies the tokens in joins and refresh events.
type Tokens interface {
	// Verify calls done exactly once, from any goroutine, possibly before it returns,
	// with the grant, or with an error of package grant or [channel.ErrUnavailable].
	Verify(token string, done func(*grant.Grant, error))
}

// Tracer records spans of joins and pushes.
type Tracer interface {
	// Begin starts a span for a topic. within is the context of the parent trace; nil for none. It
	// returns the context of the new span and a function that ends it. Both are nil if
	// the span is not recorded. end is called once, from any goroutine.
	Begin(within []byte, topic, name string) (context []byte, end func(failed error))
}

// Names of spans.
const (
	spanJoin = "edge join"
	spanPush = "edge push"
)

// span is an optional span: the zero value is not recorded.
type span struct {
	context []byte
	end     func(failed error)
}

// begin starts a span for a join of a topic or a push to it.
func (s *Session) begin(topic, name string) span {
	if s.shared.Tracer == nil {
		return span{}
	}
	context, end := s.shared.Tracer.Begin(s.who().trace, topic, name)
	return span{context, end}
}

// ends completes the span with the reason of a failure, or nil. It must be called once.
func (s span) ends(failed error) {
	if s.end != nil {
		s.end(failed)
	}
}

// Deps are the dependencies of sessions.
type Deps struct {
	Hub        *hub.Hub
	Mesh       Mesh
	Histories  hub.Histories // may be nil if no namespace has a history
	Edge       string        // for broadcasts that exclude
	Mount      string        // path of the sockets, an attribute of their metrics; may be empty
	Namespaces *namespace.Set
	Backend    Backend         // may be nil if no namespace has a handler
	Tokens     Tokens          // may be nil if no namespace needs a token
	Presence   PresenceTracker // may be nil if no namespace has presence
	Occupants  Occupants       // nil if no backend receives events
	Tracer     Tracer          // may be nil
	Meter      metric.Meter
	// Rejected is called for each rejected join, so that operators can see the reason;
	// nil for none. It must not keep the topic.
	Rejected func(topic, user, reason string)

	Incarnation uint64                   // of the edge
	OpaqueEdge  string                   // name of the edge in the connection ids that clients receive
	Opaque      func(edge string) string // returns this name for any edge; nil if it is the id

	CloseOnError     bool // the socket is closed after each phx_error
	CloseReasonEvent bool // phx_close is always empty, and an event before it has the reason
}

// validate returns an error for each missing dependency that a namespace needs.
func (d *Deps) validate() error {
	var errs []error
	for _, ns := range d.Namespaces.All() {
		check := func(ok bool, what string) {
			if !ok {
				errs = append(errs, fmt.Errorf("namespace %q needs %s", ns.Topics, what))
			}
		}
		check(d.Backend != nil || !ns.CallsHandler(), "a backend to ask")
		check(d.Tokens != nil || ns.Join != namespace.JoinToken, "keys to check tokens with")
		check(d.Histories != nil || !ns.History.Enabled(), "a reader for histories")
		check(d.Presence != nil || !ns.Presence.Enabled(), "a list of people")
	}
	return errors.Join(errs...)
}

// Shared contains the common data of all sessions of a mount. It is safe for concurrent
// use.
type Shared struct {
	Deps

	limits    Limits
	supabase  bool // a namespace supports Supabase clients
	startTime time.Time
	counts    counts
}

// NewShared returns the common data of the sessions of a mount.
func NewShared(deps Deps, limits Limits) (*Shared, error) {
	if err := errors.Join(limits.Validate(), deps.validate()); err != nil {
		return nil, err
	}
	s := &Shared{Deps: deps, limits: limits, startTime: time.Now()}
	for _, ns := range deps.Namespaces.All() {
		s.supabase = s.supabase || ns.Dialect == namespace.DialectSupabase
	}
	return s, s.counts.observe(deps.Meter, deps.Mount)
}

// rejected reports a join that was rejected to operators.
func (s *Shared) rejected(topic, user, why string) {
	if s.Rejected != nil {
		s.Rejected(topic, user, why)
	}
}

// outcome is the result of a message or a channel of a client. The set is closed.
type outcome int

const (
	joinedOK         outcome = iota // join with reply ok
	joinFailed                      // join: the mesh did not confirm the topic
	joinRefused                     // join: rejected by the handler, or ended by a backend during the join
	joinUnauthorized                // join: not allowed by the token
	joinUnmatched                   // join: the topic is in no namespace
	pushed                          // push relayed, or sent to a
	pushDenied                      // push: not allowed by the namespace or the token
	pushFailed                      // push: not accepted by the mesh, or without a response from the handler
	unreplied                       // push whose channel ended before the reply
	broadcastFailed                 // broadcast of a handler that the mesh did not accept
	unmatchedTopic                  // message for a topic that is not joined
	tooManyChannels                 // join above the limit
	staleRef                        // dropped without a reply: the message is for an earlier channel, or for one that is leaving
	crashed                         // push that is invalid, or whose handler failed: the channel was closed
	failed                          // channel ended because the mesh lost its topic
	stopped                         // channel ended by its handler
	kicked                          // channel or socket ended by a backend
	refreshed                       // token replaced by a newer one
	notRefreshed                    // token that did not replace the earlier one
	expired                         // channel ended because its token did, or because the new one does not allow it
	unfit                           // binary broadcast that the client's serializer cannot encode
	paced                           // pause of a client that sends more than the limit
	malformed                       // invalid message: the socket was closed
	outcomes
)

func (o outcome) String() string {
	return [outcomes]string{
		"joined", "join_failed", "join_refused", "join_unauthorized", "join_unmatched", "pushed", "push_denied", "push_failed", "unreplied", "broadcast_failed",
		"unmatched_topic", "too_many_channels", "stale_join_ref", "channel_crash", "channel_failed", "channel_stopped",
		"disconnected", "token_refreshed", "token_not_refreshed", "token_expired", "binary_unfit", "rate_limited", "malformed",
	}[o]
}

// RejectedJoins yields the number of rejected joins since the start for each reason, as in
// the metric skein.edge.protocol.
func (s *Shared) RejectedJoins(yield func(reason string, count uint64) bool) {
	for _, o := range [...]outcome{joinFailed, joinRefused, joinUnauthorized, joinUnmatched, tooManyChannels} {
		if !yield(o.String(), s.counts[o].Load()) {
			return
		}
	}
}

type counts [outcomes]atomic.Uint64

func (c *counts) add(o outcome) { c[o].Add(1) }

// observe reports the counters when they are collected.
func (c *counts) observe(meter metric.Meter, mount string) error {
	all := metrics.New(meter)
	messages := all.Counter("skein.edge.protocol", "{event}", "What became of clients' messages and channels, by reason.")
	var at []string
	if mount != "" {
		at = []string{"mount", mount}
	}
	return all.Observe(func(o metric.Observer) {
		for i := range outcomes {
			metrics.Int(o, messages, c[i].Load(), append(at, "reason", i.String())...)
		}
	})
}
