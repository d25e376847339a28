package store

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/ordered"
	"github.com/skein-mesh/skein/internal/stepwise"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Timeouts and intervals.
const (
	// ReturnTime is how long the presences of an edge are kept after its stream broke.
	ReturnTime = 2 * time.Second
	// MoveTime is how long the presence of a moving client is held.
	MoveTime = 10 * time.Second
	// SyncTimeout is how long a new topic waits for edges that have not reported
	// everything, and have fallen silent.
	SyncTimeout = 2 * time.Second
	// ReleaseTime is how long a topic waits for the remaining edges after one edge
	// released it.
	ReleaseTime = 10 * time.Second
	// CountInterval is the minimum time between two counts of a topic.
	CountInterval = time.Second
	// RelistDelay is how long a counted topic must stay within its limit, if it is close
	// to it, until edges receive its list again.
	RelistDelay = 10 * time.Second
	// TickInterval is the time between two calls of [Store.Tick].
	TickInterval = 100 * time.Millisecond
)

// MaxEdges is the maximum number of edges.
const MaxEdges = 10_000

// Port sends updates to one edge. It must not block.
type Port interface {
	// Send queues u, which must not be changed afterwards.
	Send(u *meshv1.TrackUpdate)
}

// Reasons to reject an edge.
var (
	ErrNoEdge             = errors.New("the edge has no valid id or no incarnation")
	ErrEarlierIncarnation = errors.New("a later incarnation of this edge is attached")
	ErrFull               = errors.New("maximum number of edges reached")
)

// Store contains the online users in the topics of one instance.
//
// The map online counts the entries of all topics, so only [Store.add] and [Store.drop] add and remove an entry.
// Everything that waits for a timeout is in detached, unsynced, counting, fitting or moving, so a tick needs no other
// search. What concerns all topics of an edge or a site is in tasks.
type Store struct {
	limits   Limits
	timeout  *failure.Timeout
	topics   map[string]*topic
	edges    map[string]*Edge
	sites    map[string]*Edge            // other sites
	remote   Sites                       // nil if there is only one site
	online   map[string]int              // presences of each verified key in all topics
	detached map[*Edge]struct{}          // edges without a stream
	removed  map[process]*Edge           // edges whose presences a task is still removing
	unsynced ordered.Index[int64, topic] // topics that are not synced, by their deadline
	counting map[*topic]struct{}         // topics with a pending count
	fitting  map[*topic]time.Time        // counted topics within their limit, and since when
	moving   []*entry                    // moving presences, in the order of their timeouts; some may have been replaced
	tasks    stepwise.Tasks
	budget   stepwise.Budget // what is left of the step that [Store.Awake] has begun
	agreed   bool            // all edges have reported everything under the same view
	takeover bool            // a takeover is in progress, see "Owner changes" in doc.go
	differs  time.Time       // time when agreed became false
	fresh    time.Time       // until then, some edges may not have attached yet
	now      time.Time       // for the tasks that run
	heard    time.Time       // when a part of a report last arrived in a takeover
	called   time.Time       // last call of [Store.Awake]
	stats    Stats
}

// Edge is one process of an edge that attached. It is attached while it has a port, and otherwise detached until it
// returns or [ReturnTime] has passed. Each stream is a new round, which distinguishes the presences that the edge
// has reported again from those that have ended meanwhile.
type Edge struct {
	id          string
	site        bool // it is another site
	incarnation uint64
	port        Port              // of the current stream, or nil
	since       time.Time         // time when the last stream ended
	round       uint64            // number of streams so far
	swept       uint64            // presences from before this round have ended, or a task ends them
	released    uint64            // shares from before this round are released, or a task releases them
	repeats     bool              // its previous stream ended before it had reported everything
	complete    bool              // it has reported everything on this stream, under view
	view        uint64            // hash of its view of the presence instances
	entries     int               // number of presences in all topics
	shares      map[*topic]*share // by topic
}

// process identifies an [Edge].
type process struct {
	id          string
	incarnation uint64
}

// share is the state of an edge in a topic with its presences or its watch. The topic and the edge both refer to it.
type share struct {
	edge    *Edge
	round   uint64 // stream number of the last change
	watch   uint64 // number that the edge chose for its watch; 0 without a watch
	watched uint64 // stream number of the watch, which ends with that stream
	current bool   // it has received the state, and receives changes
	writer  string // instance of another site that has written the presences last
	entries int

	reported list // its entries, in the order of their rounds
}

// watches reports whether the current stream of the edge watches the topic.
func (s *share) watches() bool {
	return s.watch != 0 && s.watched == s.edge.round && s.edge.port != nil
}

// follows reports whether the edge receives the changes of the topic.
func (s *share) follows() bool { return s.current && s.watches() }

// New returns an empty store.
func New(limits Limits, now time.Time) *Store {
	return &Store{
		limits: limits, topics: map[string]*topic{}, edges: map[string]*Edge{}, sites: map[string]*Edge{},
		online: map[string]int{}, removed: map[process]*Edge{},
		detached: map[*Edge]struct{}{}, counting: map[*topic]struct{}{},
		fitting: map[*topic]time.Time{},
		agreed:  true, fresh: now.Add(SyncTimeout), called: now, budget: stepwise.Step,
	}
}

// ID returns the id of the edge.
func (e *Edge) ID() string { return e.id }

// Topics returns the number of topics in which the edge has presences or a watch.
func (e *Edge) Topics() int { return len(e.shares) }

// Attach starts a stream of an edge. It returns the port of the previous stream, or nil.
// It ends an earlier incarnation of the edge, and a later one that has no stream.
func (l *Store) Attach(hello *meshv1.TrackHello, port Port, now time.Time) (e *Edge, replaced Port, _ error) {
	id, incarnation := hello.GetEdge(), hello.GetIncarnation()
	if cluster.CheckID(id) != nil || incarnation == 0 {
		return nil, nil, ErrNoEdge
	}

	e = l.edges[id]
	switch {
	case e == nil && len(l.edges) >= MaxEdges:
		return nil, nil, ErrFull
	case e != nil && e.incarnation > incarnation && e.port != nil:
		return nil, nil, ErrEarlierIncarnation
	case e != nil && e.incarnation != incarnation: // it is smaller if the clock was set back
		replaced = e.port
		l.remove(e)
		l.agree(now)
		e = nil
	}

	if len(l.edges) == len(l.detached) { // the first edge of all: other edges will attach soon
		l.fresh = now.Add(SyncTimeout)
	}
	if e == nil {
		e = l.admit(process{id, incarnation})
	} else if e.port != nil {
		replaced = e.port
		e.repeats = !e.complete
	}

	delete(l.detached, e)
	e.port, e.complete = port, false
	e.round++
	l.agree(now)
	return e, replaced, nil
}

// admit adds an edge. One that returns during its removal continues, because its remaining presences have the refs
// that it will report again.
func (l *Store) admit(p process) *Edge {
	e := l.removed[p]
	if e == nil {
		e = &Edge{id: p.id, incarnation: p.incarnation, swept: 1, released: 1, shares: map[*topic]*share{}}
	}

	delete(l.removed, p)
	l.edges[p.id] = e
	return e
}

// Detach ends the stream of port, unless a later stream has replaced it.
func (l *Store) Detach(e *Edge, port Port, now time.Time) {
	if e.port != port || l.edges[e.id] != e {
		return
	}

	e.repeats = !e.complete
	e.port, e.since, e.complete = nil, now, false
	l.detached[e] = struct{}{}
	l.agree(now)
}

// Current reports whether port belongs to the current stream of the edge.
func (l *Store) Current(e *Edge, port Port) bool { return e.port == port && l.edges[e.id] == e }

// Announcing is called when the edge starts to report its topics under another view.
func (l *Store) Announcing(e *Edge, now time.Time) {
	e.complete, l.takeover = false, true
	l.agree(now)
}

// Announced is called when the edge has reported everything under the view with this
// hash. Presences from earlier streams that it did not report again have ended. If the
// view has changed since then, the edge may have reported them to another instance, so
// they are released instead.
func (l *Store) Announced(e *Edge, view uint64, now time.Time) {
	if view != e.view {
		e.released = e.round
		l.takeover = l.takeover || e.view != 0 // the view has changed while it had no stream
	}
	l.sweep(e)

	e.complete, e.view, e.repeats = true, view, false
	l.agree(now)
}

// sweep begins to remove the presences and watches that an edge has not reported again on its current stream.
func (l *Store) sweep(e *Edge) {
	round := e.round
	if e.swept == round {
		return
	}
	e.swept = round

	l.tasks.Add(stepwise.Each(e.shares, func(t *topic, s *share) (done bool) {
		switch {
		case t.shares[e] != s:
			return true
		case s.round < e.released:
			return l.continueRelease(t, s, l.now)
		}

		d := delta{by: e, leaves: l.dropSome(t, s, round)}
		done = !s.outdated(round)
		if done && s.round < round {
			l.leave(t, s)
		}
		l.changed(t, &d, l.now)
		return done
	}))
}

// remove removes an edge, and begins to remove its presences.
func (l *Store) remove(e *Edge) {
	delete(l.edges, e.id)
	delete(l.detached, e)
	e.port = nil
	e.round++ // makes all its presences outdated
	l.sweep(e)

	p, round := process{e.id, e.incarnation}, e.round
	l.removed[p] = e
	l.tasks.Add(func(*stepwise.Budget) bool {
		if e.round == round { // it has not returned
			delete(l.removed, p)
		}
		return true
	})
}

// leave removes an edge without presences from a topic.
func (l *Store) leave(t *topic, s *share) {
	l.budget.Spend(stepwise.Change)
	delete(t.shares, s.edge)
	delete(s.edge.shares, t)
	if s.edge.site {
		t.sites.shares--
	}
}

// agree checks whether all edges have reported everything under the same view. If so, all
// topics are synced, in this step or the next ones.
func (l *Store) agree(now time.Time) {
	agreed := len(l.detached) == 0
	reporting := 0
	var first *Edge
	for _, e := range l.edges {
		if first == nil {
			first = e
		}
		agreed = agreed && e.complete && e.view == first.view
		if e.port != nil && !e.complete {
			reporting++
		}
	}

	// In a takeover, edges may show users that the store lacks, so an early state would make these users leave. One
	// edge that attaches to a running instance is no takeover, because the others show only those of its users that the
	// store has. Two such edges may still show each other's users.
	l.takeover = !agreed && (l.takeover || now.Before(l.fresh) || reporting > 1)

	if l.agreed && !agreed {
		l.differs = now
	}
	l.agreed = agreed
	l.proceed(now)
}
