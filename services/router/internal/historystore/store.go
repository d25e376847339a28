// Package historystore tells a router what its history store can do, how healthy it is, and who else writes to it.
package historystore

import (
	"context"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// Store lists everything that a router needs from its store. [history.Store] cannot do that, because programs
// implement its five methods. Only AppendGathering and Invalidator may be nil.
type Store struct {
	history.Store

	// AppendGathering is like Append, but accepts further publishes while it waits in a queue. It calls joined once,
	// from any goroutine, when it leaves the queue, and appends these too. An append that fails need not call it.
	//
	// Otherwise the first publish of a burst would travel alone, and the others would wait for a second round trip.
	// Subscribers would also receive the burst in two parts, each of which costs a write to their sockets.
	AppendGathering func(
		topic string, limits namespace.History, publishes []*meshv1.Publish,
		joined func() []*meshv1.Publish, done func([]history.Appended, error),
	)
	// Clear removes all messages of a topic, and returns its head. Their idempotency keys stay. It keeps its order
	// with the appends of the topic, and calls done once, from another goroutine.
	Clear func(topic string, limits namespace.History, done func(channel.Position, error))
	// Identity is that of [history.Identified].
	Identity func() string
	// Without an Invalidator, all sites must share the store.
	Invalidator Invalidator
	Failover    Failover
	Writers     *Writers

	// Reach returns how many of the store's primaries respond to this router. It does not wait.
	Reach func() (reached, primaries int)
	// SetupFindings describes unsafe settings of the store for skein doctor.
	SetupFindings func() []*adminv1.Finding
	// Certificates describes the certificate files with which the store connects.
	Certificates func() []tlsfiles.Expiry
}

// Invalidator is a store that can record that its histories lack messages.
type Invalidator interface {
	history.Identified
	// Invalidate ends the recovery of all existing cursors of some topics.
	Invalidate(ctx context.Context, match func(topic string) bool) error
}

// Failover is implemented by stores that can lose their latest messages.
type Failover interface {
	// Generation changes when heads may have changed without an append.
	Generation() uint64
	// Forget discards what the store knows about the heads of some topics.
	Forget(matches func(topic string) bool)
}

// Adapt completes the store of a program with defaults. It returns nil for nil, and a [*Store] as it is.
//
// It looks only for the methods that [history.Store] documents. A program may embed the store for Redis and replace
// Append or Problem, which the inherited AppendGathering and Reach would bypass.
func Adapt(given history.Store) *Store {
	if s, ok := given.(*Store); ok || given == nil {
		return s
	}

	d := defaults{given}
	s := &Store{
		Store: given, Clear: d.clear, Identity: d.identity, Failover: d, Writers: NewWriters(""),
		Reach: d.reach, SetupFindings: d.findings, Certificates: d.certificates,
	}

	s.Invalidator, _ = given.(Invalidator)
	if i, ok := given.(history.Identified); ok {
		s.Identity = i.Identity
	}
	if f, ok := given.(Failover); ok {
		s.Failover = f
	}
	if c, ok := given.(interface{ Certificates() []tlsfiles.Expiry }); ok {
		s.Certificates = c.Certificates
	}
	return s
}

// defaults treats a store as one server that loses nothing.
type defaults struct{ store history.Store }

// Generation implements [Failover].
func (defaults) Generation() uint64 { return 0 }

// Forget implements [Failover].
func (defaults) Forget(func(string) bool) {}

func (defaults) identity() string                { return "" }
func (defaults) findings() []*adminv1.Finding    { return nil }
func (defaults) certificates() []tlsfiles.Expiry { return nil }

// clear marks a gap, which is the only way in which [history.Store] removes messages. So all subscribers refetch.
func (d defaults) clear(topic string, limits namespace.History, done func(channel.Position, error)) {
	limits.Size = 0
	gap := []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{Topic: topic}}}
	d.store.Append(topic, limits, gap, func(results []history.Appended, err error) {
		if err != nil {
			done(channel.Position{}, err)
			return
		}
		done(results[0].Position, nil)
	})
}

func (d defaults) reach() (reached, primaries int) {
	if d.store.Problem() != "" {
		return 0, 1
	}
	return 1, 1
}
