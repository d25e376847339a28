package uplink

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/tally"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// A backend's disconnect succeeds even if it does not reach an edge to which no router has a stream. This file finds
// out whether this edge has missed one. Each router numbers its disconnects, and the latest number is its tally.
// docs/decisions/0061-a-ban-holds.md has the reasons.

// Missed says which disconnects an edge has missed. A higher value concerns more clients.
type Missed int

// The kinds of missed disconnects.
const (
	missedNone Missed = iota
	// MissedUsers means that each missed disconnect has named a user.
	MissedUsers
	// MissedUnknown means that the edge was away, and a router is lost before it has responded again. So its last
	// tally may be lost too.
	MissedUnknown
	// MissedGuests means that a missed disconnect has named a connection, or all users of a topic.
	MissedGuests
)

// awayTime is the silence after which routers may complete a disconnect without this edge. It must not exceed KeepTime
// of the router's package fanout.
const awayTime = 6 * time.Second

// disconnectTracker compares the tallies of routers with the disconnects that have arrived, and follows whether the edge is away.
// The edge is away from the time at which no router has been heard for [awayTime], until one of them has answered it.
// Heartbeats do not end that state, because they may have waited in a buffer during a pause.
type disconnectTracker struct {
	started time.Time
	tallies tally.List
	count   atomic.Uint64 // how often the edge has missed disconnects

	// handling is held from the comparison until the clients are suspended. Another stream could otherwise deliver in
	// between, because its copy of the tally is no news any more.
	handling sync.Mutex

	mu       sync.Mutex             // guards the fields below
	received map[ring.Member]uint64 // the highest number of each router that has arrived, or that the edge has found missing

	heard   time.Time                 // when the last heartbeat or first view arrived
	recent  map[ring.Member]time.Time // the same for each router, unless the edge has seen it end
	owing   map[ring.Member]time.Time // those that were recent before a silence, and have not responded since
	away    bool
	silence uint64 // counts the silences
}

func newDisconnectTracker(now time.Time) *disconnectTracker {
	return &disconnectTracker{
		started: now, heard: now, received: map[ring.Member]uint64{},
		recent: map[ring.Member]time.Time{}, owing: map[ring.Member]time.Time{},
	}
}

// elapsed also counts the time in which the machine was suspended. Only the wall clock, which Round(0) selects, does.
func elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

// arrived records the number of a disconnect that the edge is about to execute.
func (d *disconnectTracker) arrived(call *meshv1.Tally) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if len(d.received) >= 2*tally.Max {
		maps.DeleteFunc(d.received, func(router ring.Member, _ uint64) bool { return !d.tallies.Has(router) })
	}
	router := tally.Process(call)
	d.received[router] = max(d.received[router], call.GetLatest())
}

// compare adopts the tallies of a router, and returns what the edge has missed.
func (d *disconnectTracker) compare(tallies []*meshv1.Tally, now time.Time) (missed Missed) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, t := range tallies {
		changed := d.tallies.Merge(t, now)
		if !changed {
			continue
		}

		router := tally.Process(t)
		received := d.received[router]
		d.received[router] = max(received, t.GetLatest())
		switch {
		case t.GetAge().AsDuration() > elapsed(d.started, now): // all clients have connected after it
		case t.GetLatestWithoutUser() > received:
			missed = MissedGuests
		case t.GetLatest() > received:
			missed = max(missed, MissedUsers)
		}
	}
	return missed
}

// review handles a view. A router that owes a response, and that its peers have lost, may have ended before it could
// pass its tally on. A peer lists such a router as joining until gossip drops it.
func (d *disconnectTracker) review(members []member, now time.Time) (missed Missed) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.noteSilence(now)
	for router := range d.owing {
		state := stateOf(members, router.ID, router.Incarnation)
		if state != cluster.StateReady && state != cluster.StateLeaving {
			delete(d.owing, router)
			missed = MissedUnknown
		}
	}
	return missed
}

// met records the first view of a new stream, which has all tallies of its router.
func (d *disconnectTracker) met(router ring.Member, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteSilence(now)
	delete(d.owing, router)
}

// hear records a heartbeat or a view of a router. If the edge still needs a response of this router after a silence,
// it returns the number of that silence, and otherwise 0.
func (d *disconnectTracker) hear(router ring.Member, now time.Time) (silence uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.noteSilence(now)
	d.heard = now
	d.recent[router] = now

	// These routers are silent while another one is heard. That one passes their tallies on, so they owe nothing.
	maps.DeleteFunc(d.recent, func(_ ring.Member, at time.Time) bool { return now.Sub(at) >= awayTime })

	if _, owes := d.owing[router]; owes || d.away {
		return d.silence
	}
	return 0
}

// answered records that a router has acknowledged a step that the edge has sent after a silence.
func (d *disconnectTracker) answered(router ring.Member, silence uint64, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.noteSilence(now)
	if silence == d.silence {
		d.away = false
		delete(d.owing, router)
	}
}

// closed records that the other side has closed a stream. Unless a silence has preceded that, the edge has seen the
// router end before the router could leave it out.
func (d *disconnectTracker) closed(router ring.Member, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteSilence(now)
	delete(d.recent, router)
}

// noteSilence begins a silence if one is due. After a pause, any event can be the first, so each of them calls it.
func (d *disconnectTracker) noteSilence(now time.Time) {
	if elapsed(d.heard, now) < awayTime {
		return
	}

	d.away = true
	d.silence++
	d.heard = now
	maps.Copy(d.owing, d.recent)
	clear(d.recent)
}

// MissedDisconnects returns how often the edge has missed disconnects. known is false while it is away, and cannot know.
func (u *Uplink) MissedDisconnects() (count uint64, known bool) {
	d := u.disconnects
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteSilence(time.Now())
	return d.count.Load(), !d.away
}

// silencePing is a ping whose acknowledgement ends a silence. The zero value is none.
type silencePing struct{ silence, seq uint64 }

// checkDisconnects precedes the view and the deliveries of a batch, so that the clients of a missed disconnect receive none
// of these deliveries, and their waiting publishes are not sent.
func (r *receiver) checkDisconnects(m *meshv1.AttachResponse) {
	view := m.GetView()
	if len(m.GetTallies()) == 0 && view == nil {
		return
	}

	// A suspension visits every client, and reports its own steps to the watchdog.
	r.watch.End()
	defer r.watch.Begin()

	u, now := r.link.uplink, time.Now()
	u.disconnects.handling.Lock()
	defer u.disconnects.handling.Unlock()

	missed := u.disconnects.compare(m.GetTallies(), now)
	if view != nil {
		if r.stream.view == nil {
			u.disconnects.met(r.stream.router(), now)
		}
		missed = max(missed, u.disconnects.review(cluster.DecodeMember(view.GetMembers()), now))
	}
	if missed == missedNone {
		return
	}

	if u.deps.Suspend != nil {
		u.deps.Suspend(missed)
	}
	u.disconnects.count.Add(1)

	// Publishes do not say which client has sent them, so all of them fail. Those in flight are included, or the end
	// of their stream could send them again.
	u.core.locked(func() { u.core.publisher.expire(u.core.clock.now, &r.fx) })
}

// trackSilence follows the view of a batch. After a silence, it pings the router.
func (r *receiver) trackSilence(m *meshv1.AttachResponse) {
	u := r.link.uplink
	if r.ping.seq != 0 && m.GetInterestAck().GetSeq() >= r.ping.seq {
		u.disconnects.answered(r.stream.router(), r.ping.silence, time.Now())
		r.ping = silencePing{}
	}

	isSign := m.GetHeartbeat() || m.GetView() != nil
	if !isSign || r.stream.view == nil {
		return
	}
	silence := u.disconnects.hear(r.stream.router(), time.Now())
	if silence != 0 && silence != r.ping.silence && !r.stream.bootstrap {
		u.core.locked(func() { r.ping = silencePing{silence, r.stream.ping(u.core.fleet.adopted)} })
	}
}
