package exchange

import (
	"errors"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Errors of [Exchange.Attach].
var (
	// ErrEarlierIncarnation rejects a process if a later process with the same id is known.
	// For an edge, that process must be connected.
	ErrEarlierIncarnation = errors.New("another process has the same id and started later; give each process its own id")
	// ErrAttached rejects a bootstrap stream, which an edge opens only to learn the view, if the edge has a regular
	// one. The edge would close the newer stream and miss messages until the older one is restored.
	ErrAttached = errors.New("this edge already has a regular stream; a bootstrap stream cannot replace it")
)

// Attach adds an edge. If the edge had an earlier stream, Attach detaches this stream and
// returns it as replaced.
func (x *Exchange) Attach(hello *meshv1.Hello, stream EdgeStream) (e *Edge, replaced EdgeStream, err error) {
	x.begin()
	defer x.commit()

	var continued EdgeStream
	if old := x.audience.Edges.Get(hello.GetId()); old != nil {
		replaced, _ = old.Stream.(EdgeStream)
		earlierProcess := hello.GetIncarnation() < old.Hello.GetIncarnation()
		sameProcess := hello.GetIncarnation() == old.Hello.GetIncarnation()
		bootstrapOverRegular := hello.GetBootstrap() && !old.Hello.GetBootstrap()

		switch {
		case earlierProcess && old.Lost.IsZero():
			// Only a connected process keeps its id. Any other may have restarted after its clock was set back.
			return nil, nil, ErrEarlierIncarnation
		case sameProcess && bootstrapOverRegular && !old.YieldsToBootstrap(x.opts.Now()):
			// The first such attempt after the regular stream broke has started the wait of [fanout.BootstrapTime].
			return nil, nil, ErrAttached
		case sameProcess && x.audience.Edges.MissedAnOwner(old):
			// A router has owned topics and left again while the edge was disconnected. The stream does not continue
			// the old one, so that the edge notifies its clients of the possible loss.
		case sameProcess:
			continued = replaced
		case !old.Stopping:
			// The old process has vanished. Its host may have restarted before the stream timed out.
			x.absence.EdgeLost(x.opts.Now())
		}
	}

	stream.Continue(continued)
	stream.View(x.members.View())
	edge := x.audience.Edges.Attach(hello, stream)
	return &Edge{locks: x.locks, edge: edge, edges: x.audience.Edges, owners: x.owners, logs: x.logs}, replaced, nil
}

// SlowEdges returns the edges for which the start or the stop of this router waits.
func (x *Exchange) SlowEdges() fanout.Slow {
	x.mu.RLock()
	defer x.mu.RUnlock()

	slow := x.audience.Edges.Slow()
	slow.Missing, slow.Unreported = x.members.Lacking(x.audience.Edges.Acquainted())
	return slow
}

// Edge receives the events of one stream of an attached edge. Only a change of whether the edge is synced, a fence and
// the end of the stream stop all groups of topics.
type Edge struct {
	*locks
	edge   *fanout.Edge
	edges  *fanout.Edges
	owners *ownership.Owners
	logs   *topiclog.Logs
}

// ID returns the id of the edge.
func (e *Edge) ID() string { return e.edge.Hello.GetId() }

// StreamLost reports that the stream of e broke. The edge still counts as attached for
// [fanout.KeepTime]. Its deliveries are buffered for [fanout.AwayTime], and its next stream sends them.
func (e *Edge) StreamLost() {
	e.begin()
	defer e.commit()
	e.edge.StreamLost(e.now())
	e.wake()
}

// StreamSilent precedes [Edge.StreamLost] if the edge has not closed its stream, and so may only be paused.
func (e *Edge) StreamSilent() {
	e.exclusively(func() { e.edge.Silent = true })
}

// Interest applies one change to the topics of an edge. It returns the hash of a view
// that this router had after it had applied the complete change.
func (e *Edge) Interest(change *meshv1.Interest) (view uint64) {
	if change.GetStopping() {
		e.begin()
		e.edges.Stop(e.edge)
		e.commit()
	}

	// The edge starts to register its topics under a view, which can delete its earlier interests in all groups.
	if fanout.Begins(change) {
		e.begin()
		e.edges.Begin(e.edge, change)
		e.commit()
		e.wake()
	}

	for _, topic := range change.GetAdd() {
		group := ring.Group(topic)
		e.inGroup(group, func() {
			added := e.edges.Interests.Add(topic, e.edge)
			if !added {
				return
			}

			e.groups[group].registered++
			if head, known := e.logs.Head(topic); known {
				e.edge.Announce(topic, head)
			}
		})
	}
	for _, topic := range change.GetRemove() {
		e.inGroup(ring.Group(topic), func() { e.edges.Interests.Remove(topic, e.edge) })
	}

	// Only a change that affects whether the edge is synced needs the exclusive lock. An ordinary join or leave must
	// not stop the other groups.
	e.mu.RLock()
	view = e.owners.Ring.Hash()
	advances := e.edge.Advances(change)
	e.mu.RUnlock()
	if !advances {
		return view
	}

	e.begin()
	defer e.commit()
	e.edge.Advance(change)
	return e.owners.Ring.Hash()
}

// Fenced reports that an edge has returned a fence.
func (e *Edge) Fenced(number uint64) {
	e.begin()
	defer e.commit()
	e.edge.Fenced(number)
}
