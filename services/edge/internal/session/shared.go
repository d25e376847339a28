package session

import (
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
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
	// Revoked reports whether the token of a grant would be rejected now, apart from its expiry.
	Revoked(g *grant.Grant) bool
}

// Histories reads the histories of topics for joins and replays.
type Histories interface {
	// ReadForClient reads the latest broadcasts if latest is positive, and otherwise those after a position. With the
	// zero position, it reads only that of the latest broadcast. trace is the context of a span, or nil. It does not
	// block, and calls done once, from another goroutine. The page belongs to several callers.
	ReadForClient(trace []byte, topic string, after channel.Position, latest int, done func(*hub.Page, error))
}

// Deps are the dependencies of sessions.
type Deps struct {
	Hub        *hub.Hub
	Mesh       Mesh
	Histories  Histories // may be nil if no namespace has a history
	Edge       string    // id of the edge, for broadcasts that exclude their sender
	Mount      string    // path of the sockets, an attribute of their metrics; may be empty
	Namespaces *namespace.Set
	Backend    Backend           // may be nil if no namespace has a handler
	Tokens     Tokens            // may be nil if no namespace needs a token
	Presence   PresenceTracker   // may be nil if no namespace has presence
	Occupants  Occupants         // nil if no backend receives events
	Tracer     protocol.Recorder // may be nil
	Meter      metric.Meter
	// Rejected is called for each rejected join, so that operators can see the reason;
	// nil for none. It must not keep the topic.
	Rejected func(topic, user, reason string)
	// Dropped is called when messages of a closed socket are not handled; nil for none.
	Dropped func(user string, messages int, why error)
	// Endings receives rejected joins, ended channels and closed sockets; nil for none.
	Endings Endings
	// Steps counts joins, pushes and failed deliveries; nil for none.
	Steps *steps.Recent
	// Budget is shared by all mounts of an edge; nil gives this mount its own.
	Budget *Budget
	// Directory is shared likewise.
	Directory *Directory
	// RefetchDelay spreads the refetches of clients that return together; nil for none. See [protocol.Settings].
	RefetchDelay func(now time.Time) time.Duration

	Incarnation uint64                   // of the edge
	OpaqueEdge  string                   // name of the edge in the connection ids that clients receive
	Opaque      func(edge string) string // returns this name for any edge; nil if it is the id
	PublicEdge  string                   // id of the edge, if clients may read it

	CloseOnError     bool // the socket is closed after each phx_error
	CloseReasonEvent bool // phx_close is always empty, and an event before it has the reason
}

// validate returns an error for each missing dependency that a namespace needs.
func (d *Deps) validate(names *namespace.Set) error {
	var problems conf.Problems
	for _, ns := range names.All() {
		problems.Check(d.Backend != nil || !ns.CallsHandler(),
			"namespace %q needs a connection to its handler", ns.Topics)
		problems.Check(d.Tokens != nil || ns.Join != namespace.JoinToken,
			"namespace %q needs keys to verify tokens", ns.Topics)
		problems.Check(d.Histories != nil || !ns.History.Enabled(),
			"namespace %q needs a reader for histories", ns.Topics)
		problems.Check(d.Presence != nil || !ns.Presence.Enabled(),
			"namespace %q needs a presence tracker", ns.Topics)
	}
	return problems.Err()
}

// Shared contains the common data of all sessions of a mount. It is safe for concurrent
// use.
type Shared struct {
	Deps

	rules     live.Value[Rules]
	start     time.Time
	counts    counts
	pushes    failedPushes
	recovered atomic.Uint64 // joins with a cursor that missed nothing
	gaps      atomic.Uint64 // the other joins with a cursor
	finishing finishing
	closures  sync.Map // the [closure] of each *Session that is closing

	rejectedJoiners atomic.Int64
}

// NewShared returns the common data of the sessions of a mount.
func NewShared(deps Deps, limits protocol.Limits) (*Shared, error) {
	if deps.Budget == nil {
		deps.Budget = NewBudget(DefaultReplayBytes)
	}
	if deps.Directory == nil {
		deps.Directory = NewDirectory(deps.Hub)
	}
	s := &Shared{Deps: deps, start: time.Now()}

	rules, err := s.NewRules(protocol.MountOptions{
		Namespaces: deps.Namespaces, Limits: limits,
		CloseOnError: deps.CloseOnError, CloseReasonEvent: deps.CloseReasonEvent,
	})
	if err != nil {
		return nil, err
	}
	s.rules = live.Fixed(*rules)
	return s, s.observe()
}

// RejectedJoins yields the number of rejected joins since the start for each reason, as in
// the metric skein.edge.protocol.
func (s *Shared) RejectedJoins(yield func(reason string, count uint64) bool) {
	for _, o := range [...]protocol.ResultCode{
		protocol.JoinFailed, protocol.JoinRefused, protocol.JoinUnauthorized, protocol.JoinUnmatched,
		protocol.TooManyChannels,
	} {
		if !yield(o.String(), s.counts[o].Load()) {
			return
		}
	}
}

type counts [protocol.ResultCodes]atomic.Uint64

func (c *counts) add(o protocol.ResultCode) { c[o].Add(1) }

// observe reports the counters when they are collected.
func (s *Shared) observe() error {
	all := metrics.New(s.Meter)
	messages := all.Counter("skein.edge.protocol", "{event}", "What became of clients' messages and channels, by reason.")
	resumes := all.Counter("skein.edge.resumes", "{join}",
		"Joins of clients and streams with a cursor, by result: recovered, or gap if messages are lost.")

	var at []string
	if s.Mount != "" {
		at = []string{"mount", s.Mount}
	}
	return all.Observe(func(o metric.Observer) {
		for i := range protocol.ResultCodes {
			metrics.Int(o, messages, s.counts[i].Load(), append(at, "reason", i.String())...)
		}
		metrics.Int(o, resumes, s.recovered.Load(), append(at, "result", "recovered")...)
		metrics.Int(o, resumes, s.gaps.Load(), append(at, "result", "gap")...)
	})
}
