package uplink

import (
	"maps"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/tally"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// A disconnect succeeds without an edge that no router has attached. This file finds out whether that has happened to
// this edge. docs/decisions/0061-a-ban-holds.md has the reasons.

// Lapse says which disconnects an edge has missed. A higher value concerns more clients.
type Lapse int

// The kinds of lapses.
const (
	noLapse Lapse = iota
	// MissedUsers means that each missed disconnect has named a user.
	MissedUsers
	// MissedUnknown means that the edge was away, and a router is lost before it has responded again. So its last
	// tally may be lost too.
	MissedUnknown
	// MissedGuests means that a missed disconnect has named a connection, or all users of a topic.
	MissedGuests
)

// awayTime is the silence after which routers may leave this edge out. It must not exceed KeepTime of the router's
// package fanout.
const awayTime = 6 * time.Second

// lapses compares the tallies of routers with the disconnects that have arrived, and follows whether the edge is away.
// The edge is away from the time at which no router has been heard for [awayTime], until one of them has answered it.
// Heartbeats do not end that state, because they may have waited in a buffer during a pause.
type lapses struct {
	started time.Time
	tallies tally.List

	// handling is held from the comparison until the clients are suspended. Another stream could otherwise deliver in
	// between, because its copy of the tally is no news any more.
	handling sync.Mutex

	mu       sync.Mutex             // guards the fields below
	received map[ring.Member]uint64 // the highest number of each router that has arrived, or has caused a lapse
	count    uint64                 // of the lapses so far

	heard   time.Time                 // when the last heartbeat or first view arrived
	recent  map[ring.Member]time.Time // the same for each router, unless the edge has seen it end
	owing   map[ring.Member]time.Time // those that were recent before a silence, and have not responded since
	away    bool
	absence uint64 // counts the silences
}

func newLapses(now time.Time) *lapses {
	return &lapses{
		started: now, heard: now, received: map[ring.Member]uint64{},
		recent: map[ring.Member]time.Time{}, owing: map[ring.Member]time.Time{},
	}
}

// elapsed also counts the time in which the machine was suspended, which only the wall clock does.
func elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

// arrived records the number of a disconnect that the edge is about to execute.
func (l *lapses) arrived(call *meshv1.Tally) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.received) >= 2*tally.Max {
		maps.DeleteFunc(l.received, func(router ring.Member, _ uint64) bool { return !l.tallies.Has(router) })
	}
	router := tally.Process(call)
	l.received[router] = max(l.received[router], call.GetLatest())
}

// compare adopts the tallies of a router, and returns what the edge has missed.
func (l *lapses) compare(tallies []*meshv1.Tally, now time.Time) (lapse Lapse) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, t := range tallies {
		changed := l.tallies.Merge(t, now)
		if !changed {
			continue
		}

		router := tally.Process(t)
		received := l.received[router]
		l.received[router] = max(received, t.GetLatest())
		switch {
		case t.GetAge().AsDuration() > elapsed(l.started, now): // all clients have connected after it
		case t.GetLatestWithoutUser() > received:
			lapse = MissedGuests
		case t.GetLatest() > received:
			lapse = max(lapse, MissedUsers)
		}
	}
	return lapse
}

// review handles a view. A router that owes a response, and that its peers have lost, may have ended before it could
// pass its tally on. A peer lists such a router as joining until gossip drops it.
func (l *lapses) review(members []member, now time.Time) (lapse Lapse) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.noteSilence(now)
	for router := range l.owing {
		state := stateOf(members, router.ID, router.Incarnation)
		if state != cluster.StateReady && state != cluster.StateLeaving {
			delete(l.owing, router)
			lapse = MissedUnknown
		}
	}
	return lapse
}

// met records the first view of a new stream, which has all tallies of its router.
func (l *lapses) met(router ring.Member, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteSilence(now)
	delete(l.owing, router)
}

// hear records a sign of a router. It returns the number of the absence if that needs a response of this router, and
// otherwise 0.
func (l *lapses) hear(router ring.Member, now time.Time) (absence uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.noteSilence(now)
	l.heard = now
	l.recent[router] = now

	// The edge has outlived the loss of these routers in touch with another one, which passes their tallies on.
	maps.DeleteFunc(l.recent, func(_ ring.Member, at time.Time) bool { return now.Sub(at) >= awayTime })

	if _, owes := l.owing[router]; owes || l.away {
		return l.absence
	}
	return 0
}

// answered records that a router has acknowledged a step that the edge has sent after a silence.
func (l *lapses) answered(router ring.Member, absence uint64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.noteSilence(now)
	if absence == l.absence {
		l.away = false
		delete(l.owing, router)
	}
}

// closed records that the other side has closed a stream. Unless a silence has preceded that, the edge has seen the
// router end before the router could leave it out.
func (l *lapses) closed(router ring.Member, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteSilence(now)
	delete(l.recent, router)
}

// noteSilence begins an absence if one is due. After a pause, any event can be the first, so each of them calls it.
func (l *lapses) noteSilence(now time.Time) {
	if elapsed(l.heard, now) < awayTime {
		return
	}

	l.away = true
	l.absence++
	l.heard = now
	maps.Copy(l.owing, l.recent)
	clear(l.recent)
}

func (l *lapses) add() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
}

// Lapses returns how often the edge has missed disconnects. known is false while it is away, and cannot know.
func (u *Uplink) Lapses() (count uint64, known bool) {
	l := u.lapses
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteSilence(time.Now())
	return l.count, !l.away
}

// question is an empty interest step whose acknowledgement ends an absence. The zero value is none.
type question struct{ absence, seq uint64 }

// checkLapse precedes the view and the deliveries of a batch, so that the clients of a missed disconnect receive none
// of these deliveries, and their waiting publishes are not sent.
func (r *receiver) checkLapse(m *meshv1.AttachResponse) {
	view := m.GetView()
	if len(m.GetTallies()) == 0 && view == nil {
		return
	}

	// A suspension visits every client, and reports its own steps to the watchdog.
	r.watch.End()
	defer r.watch.Begin()

	u, now := r.link.uplink, time.Now()
	u.lapses.handling.Lock()
	defer u.lapses.handling.Unlock()

	lapse := u.lapses.compare(m.GetTallies(), now)
	if view != nil {
		if r.stream.view == nil {
			u.lapses.met(r.stream.router(), now)
		}
		lapse = max(lapse, u.lapses.review(cluster.DecodeMember(view.GetMembers()), now))
	}
	if lapse == noLapse {
		return
	}

	if u.deps.Suspend != nil {
		u.deps.Suspend(lapse)
	}
	u.lapses.add()
	u.core.failPublishes(&r.fx)
}

// keepInTouch follows the view of a batch. After a silence, it asks the router for a fresh response.
func (r *receiver) keepInTouch(m *meshv1.AttachResponse) {
	u := r.link.uplink
	if r.question.seq != 0 && m.GetInterestAck().GetSeq() >= r.question.seq {
		u.lapses.answered(r.stream.router(), r.question.absence, time.Now())
		r.question = question{}
	}

	isSign := m.GetHeartbeat() || m.GetView() != nil
	if !isSign || r.stream.view == nil {
		return
	}
	absence := u.lapses.hear(r.stream.router(), time.Now())
	if absence != 0 && absence != r.question.absence && !r.stream.bootstrap {
		r.question = question{absence, u.core.ping(r.stream)}
	}
}

func (c *core) ping(stream *routerStream) (seq uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return stream.ping(c.fleet.adopted)
}

// failPublishes fails all publishes without a result, because they do not say which client has sent them. Those in
// flight are included, or the end of their stream could send them again.
func (c *core) failPublishes(fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.publisher.expire(c.clock.now, fx)
}
