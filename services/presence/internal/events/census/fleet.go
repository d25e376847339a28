package census

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

const (
	// listTime is how long a router's list of edges is valid.
	listTime = 3 * time.Second
	// attachTime is how long events wait for a listed edge without a stream.
	attachTime = 5 * time.Second
	// relayTime is how long the events of an edge that has ended may need from their previous
	// owner, through another edge, to this instance.
	relayTime = 500 * time.Millisecond
	// minLossTime is the minimum time until an edge without a stream expires. A running edge reconnects in a second.
	minLossTime = 1500 * time.Millisecond
)

// Port is the stream of an edge.
type Port interface {
	// Store queues a last event for the edge. It must not block.
	Store(m *meshv1.Occupancy)
}

// edge is one process of an edge.
type edge struct {
	id          string
	incarnation uint64
	grace       time.Duration
	port        Port      // nil without a stream
	alive       time.Time // when it last had a stream here, or at a router
	round       uint64    // number of registrations
	registered  bool      // it has reported all its keys, under view
	view        uint64
	keys        map[*entry]*share
}

// register begins a registration, which outdates all earlier reports.
func (e *edge) register() {
	e.round++
	e.registered = false
}

// fleet decides which edges exist, and whether all of them have reported. A router is the
// source for both: without one, an instance that is cut off would report every user as offline.
type fleet struct {
	self ring.Member
	view ring.Ring

	edges    map[string]*edge // the latest process of each id
	streams  map[Port]*edge
	detached map[*edge]struct{} // processes that have keys, but no stream
	keepers  []*edge            // processes with a stream that store events

	listed    map[string]time.Time // edges of a router, and how long to wait for their streams
	listedAt  time.Time
	recovered time.Time // when a router responded after an outage
	shrunk    time.Time // when an edge last disappeared from this list
}

func newFleet(self ring.Member) fleet {
	return fleet{self: self, edges: map[string]*edge{}, streams: map[Port]*edge{}, detached: map[*edge]struct{}{}}
}

// adopt sets the view, and reports whether it has changed.
func (f *fleet) adopt(view ring.Ring) bool {
	changed := view.Hash() != f.view.Hash()
	f.view = view
	return changed
}

func (f *fleet) serves() bool { return slices.Contains(f.view.Members(), f.self) }

func (f *fleet) owns(key occupancy.Key) bool { return f.view.Owner(key.Name) == f.self.ID }

// attach adds a stream. An earlier process with the same id keeps its keys until it expires.
func (f *fleet) attach(hello *meshv1.TrackHello, port Port) {
	e := f.edges[hello.GetEdge()]
	if e == nil || e.incarnation != hello.GetIncarnation() {
		e = &edge{
			id: hello.GetEdge(), incarnation: hello.GetIncarnation(), keys: map[*entry]*share{},
			grace: time.Duration(hello.GetEventsGraceMs()) * time.Millisecond,
		}
		f.edges[e.id] = e
	}

	if e.port == nil && hello.EventsGraceMs != nil { // only an edge that has events sets this field
		f.keepers = append(f.keepers, e)
	}
	delete(f.streams, e.port)
	delete(f.detached, e)
	e.port, f.streams[port] = port, e
	e.register()
}

// detach removes a stream and returns its edge, or nil if a later stream has replaced it.
func (f *fleet) detach(port Port, now time.Time) *edge {
	e := f.streams[port]
	if e == nil {
		return nil
	}

	delete(f.streams, port)
	f.keepers = slices.DeleteFunc(f.keepers, func(other *edge) bool { return other == e })
	e.port, e.alive = nil, now
	f.detached[e] = struct{}{}
	if len(e.keys) == 0 {
		f.remove(e)
	}
	return e
}

func (f *fleet) remove(e *edge) {
	delete(f.detached, e)
	if f.edges[e.id] == e {
		delete(f.edges, e.id)
	}
}

// list records the edges that a router has. Events wait up to attachTime for a listed edge without a stream, counted
// from when it was first listed or last had a stream.
func (f *fleet) list(ids []string, now time.Time) {
	before := f.listed
	if before != nil && now.Sub(f.listedAt) > listTime { // this is the first list after an outage
		before, f.recovered = nil, now
	}

	f.listed, f.listedAt = make(map[string]time.Time, len(ids)), now
	for _, id := range ids {
		e := f.edges[id]
		if e != nil {
			e.alive = now
		}

		until, known := before[id]
		attached := e != nil && e.port != nil
		if !known || attached {
			until = now.Add(attachTime)
		}
		f.listed[id] = until
	}

	for id := range before {
		if _, stays := f.listed[id]; !stays {
			f.shrunk = now
		}
	}
}

// recovers reports whether edges and clients may still be reconnecting after an outage.
func (f *fleet) recovers(now time.Time) bool { return now.Sub(f.recovered) < occupancy.ReturnTime }

var (
	errNotReady = errors.New("this instance is not ready")
	errNoRouter = errors.New("no router has listed its edges")
)

func (f *fleet) complete(now time.Time) error {
	switch {
	case !f.serves():
		return errNotReady
	case now.Sub(f.listedAt) > listTime:
		return errNoRouter
	}

	for id, until := range f.listed {
		switch e := f.edges[id]; {
		case e == nil || e.port == nil:
			if now.Before(until) {
				return fmt.Errorf("edge %s is not connected", id)
			}
		case !e.registered || e.view != f.view.Hash():
			return fmt.Errorf("edge %s has another list of presence instances", id)
		}
	}
	return nil
}

// expire removes and returns the edges that have had no stream for their grace time, and that the latest list of a
// router lacks too.
func (f *fleet) expire(now time.Time) (lost []*edge) {
	for e := range f.detached {
		if f.listedAt.After(e.alive) && now.Sub(e.alive) >= max(e.grace, minLossTime) {
			f.remove(e)
			lost = append(lost, e)
		}
	}
	return lost
}
