package uplink

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
)

// A router acknowledges a message before the edge has it. That is safe while each broken stream is continued by
// another. This file covers the two other cases: a router process has ordered messages before the edge's first stream
// to it, or may have some left after the last stream. The edge then interrupts the router's topics, so that their clients
// rejoin instead of missing messages silently. docs/decisions/0051-slow-processes.md has the reasons.

const (
	// outliveTime is the time within which other routers report that a crash broke a stream.
	outliveTime = time.Second
	// continueTime is the time in which a router that still runs accepts the next stream.
	continueTime = 4 * time.Second
	// backlogTime is how long an edge that was behind waits for the next stream if nothing shows that the router has
	// exited, because the router may be slow too. Together with the spread of the rejoins, it stays below 15 s.
	backlogTime = 9 * time.Second
)

// gapDetector remembers each router process from one stream to the next, and reports a gap when that process may have
// ordered messages that will not arrive. lag.go and returns.go have further evidence for it. The invariants are:
//   - A process is forgotten only after [gapDetector.endTenure], which reports its gap if it has one.
//   - The end of a stream causes at most one gap.
//   - An edge without confirmed topics has no gaps.
type gapDetector struct {
	clock              *clock
	fleet              *fleet
	hasConfirmedTopics func() bool

	inboxes  map[string]*inbox         // by router id
	replaced map[string]*inbox         // the earlier processes of routers that have restarted, until the next tick
	absent   map[ring.Member]time.Time // when routers have last reported these as absent
}

func newGapDetector(clock *clock, fleet *fleet, hasConfirmedTopics func() bool) *gapDetector {
	return &gapDetector{
		clock: clock, fleet: fleet, hasConfirmedTopics: hasConfirmedTopics,
		inboxes: map[string]*inbox{}, replaced: map[string]*inbox{}, absent: map[ring.Member]time.Time{},
	}
}

// remainder is what a router may still have for this edge after their stream has ended. The order of the values
// matters: until the next stream begins, new evidence can only raise the remainder.
type remainder int

const (
	// remainderNone means that the edge was keeping up. A crash has lost only the messages of its last moment.
	remainderNone remainder = iota
	// remainderUnknown means that the router fell silent, or kept running. It delivers its messages if it returns, so
	// the edge waits for as long as that is possible.
	remainderUnknown
	// remainderBacklog means that the edge was behind. It waits [backlogTime] for the next stream, or less if the
	// router has exited.
	remainderBacklog
	// remainderSettled means that the clients have been notified, or that the edge has received the view in which the
	// router leaves. That view follows the router's last message, so nothing is missing.
	remainderSettled
)

// tenure follows the time in which a router process may order messages for this edge. It has three states:
//   - Running: a stream has reported its first view, which resets the remainder ([core.beginTenure]).
//   - Interrupted: the last regular stream has ended, and the edge waits for another ([core.interruptTenure]).
//   - Ended: the edge has stopped waiting, and has interrupted the topics that may lack messages ([core.endTenure]).
//
// A new stream makes it run again. It is part of the router's inbox, and is guarded by the core's mu.
type tenure struct {
	seen        bool // the process has reported a view on some stream
	served      bool // it has done so on a regular stream, so it keeps the deliveries for this edge
	openStreams int  // regular streams between their hello and their end, which may be repeating a backlog

	// These fields describe the time since the last stream ended.
	ended     time.Time
	wallEnded time.Time     // the same on the clock of the process, which counts its pauses
	waited    time.Duration // since then, without the pauses of this process
	ring      ring.Ring     // the owners in the router's last view on that stream
	remainder remainder
	exiting   bool // other routers have listed it as leaving, or its port is closed
	left      bool // the router itself has said that it leaves

	// returned is when other routers stopped reporting it as absent, and wallReturned is the same on the clock of the
	// process. They are zero unless the edge has waited for a stream since; see [core.awaitReturned].
	returned, wallReturned time.Time
}

func (t *tenure) raise(r remainder) { t.remainder = max(t.remainder, r) }

// stateOf returns the state of a router process among members, or "" if they lack it.
func stateOf(members []member, id string, incarnation uint64) cluster.State {
	for _, m := range members {
		if m.ID == id && m.Incarnation == incarnation {
			return m.State
		}
	}
	return ""
}

// interruptOwned reports a gap in the topics that a router owns in any of the views. g.why follows its id in the log.
func (d *gapDetector) interruptOwned(id string, g gap, fx *effects, views ...ring.Ring) {
	isOwner := slices.ContainsFunc(views, func(view ring.Ring) bool { return view.Has(id) })
	if !isOwner || !d.hasConfirmedTopics() {
		return
	}

	g.why = id + g.why
	g.match = func(topic string) bool {
		return slices.ContainsFunc(views, func(view ring.Ring) bool { return view.Owner(topic) == id })
	}
	fx.gaps = append(fx.gaps, g)
}

// including returns a view as if a router were ready in it.
func including(view ring.Ring, id string) ring.Ring {
	if view.Has(id) {
		return view
	}
	return ring.New(append(slices.Clone(view.Members()), ring.Member{ID: id})...)
}

// greet gives a stream the inbox of the process that has sent its hello. A rejected stream counts as open too, because
// [core.detach] subtracts it in any case.
func (d *gapDetector) greet(stream *routerStream, accepted bool) {
	previous := d.inboxes[stream.id]
	stream.inbox = previous
	if previous == nil || previous.incarnation != stream.incarnation {
		stream.inbox = &inbox{incarnation: stream.incarnation}
	}
	stream.inbox.used = d.clock.now
	if !stream.bootstrap {
		stream.inbox.openStreams++
	}

	if accepted && stream.inbox != previous {
		d.replace(stream.id, stream.inbox)
	}
}

// replace records another process of a router. The next tick decides whether the previous one has lost messages.
func (d *gapDetector) replace(id string, next *inbox) {
	if previous := d.inboxes[id]; previous != nil {
		d.replaced[id] = previous
	}
	d.inboxes[id] = next
}

// beginTenure handles the first view of a stream. A router that already owns topics at the first contact may have
// ordered messages without this edge, so these topics have a gap. A router that joins as planned owns nothing yet.
func (d *gapDetector) beginTenure(stream *routerStream, fx *effects) {
	if !stream.inbox.seen {
		d.interruptOwned(stream.id, gap{why: " was ready before this edge connected"}, fx, stream.view.ring)
	}
	if !stream.inbox.served && !stream.bootstrap {
		stream.inbox.served = true
		d.doubtIfReturned(stream, fx)
	}
	if !stream.bootstrap {
		stream.inbox.returned = time.Time{}
	}

	stream.lag = lag{lastHeard: d.clock.now, behind: stream.inbox.remainder == remainderBacklog}
	stream.inbox.seen = true
	stream.inbox.remainder = remainderNone
	stream.inbox.exiting = false
}

// reportMissed interrupts the topics that the stream's router owns, because some of their messages may be
// lost. A router that was disconnected may not be in the view yet, so its topics are
// computed as if it were.
func (d *gapDetector) reportMissed(stream *routerStream, fx *effects) {
	// The router may have owned other topics when its previous stream ended.
	missed := gap{why: " no longer has the deliveries that this edge missed", ended: stream.inbox.wallEnded}
	d.interruptOwned(stream.id, missed, fx, including(d.fleet.adopted.ring, stream.id), stream.inbox.ring)
	d.doubtIfReturned(stream, fx)
}

// noteLateOwners handles a view that has arrived late. A router that has become ready in it may already have ordered
// messages, and may exit before the edge hears from it. The edge therefore assumes a backlog at each such router,
// unless it has a stream to it that is up to date.
func (d *gapDetector) noteLateOwners(before, after ring.Ring) {
	for _, m := range after.Members() {
		if before.Has(m.ID) {
			continue
		}
		if stream := d.fleet.streams[m.ID]; stream != nil {
			stream.lag.behind = stream.lag.late(d.clock.now)
			continue
		}

		in := d.inboxes[m.ID]
		if in == nil || in.incarnation < m.Incarnation {
			in = &inbox{incarnation: m.Incarnation, used: d.clock.now}
			d.replace(m.ID, in)
		}

		if !in.seen {
			in.ended = d.clock.now
			in.ring = after
		}
		in.waited = 0
		in.raise(remainderBacklog)
	}
}

// interruptTenure handles the end of a stream, and records what its router may have left undelivered.
func (d *gapDetector) interruptTenure(stream *routerStream, fx *effects) {
	stream.inbox.used = d.clock.now
	if stream.left || stream.leaving() {
		stream.inbox.left = true
	}

	other := d.fleet.streams[stream.id]
	continued := other != nil && other.inbox == stream.inbox
	if stream.bootstrap || continued {
		return
	}

	stream.inbox.ended = d.clock.now
	stream.inbox.wallEnded = d.clock.swept
	stream.inbox.waited = 0
	stream.inbox.ring = stream.view.ring
	stream.inbox.remainder = d.remainderOf(stream)

	// If the router has restarted in the meantime, no stream can continue this one.
	if d.inboxes[stream.id] != stream.inbox {
		d.endTenure(stream.id, stream.inbox, fx)
	}
}

// remainderOf estimates what the router still had for this edge when the stream ended.
func (d *gapDetector) remainderOf(stream *routerStream) remainder {
	// If the router's view lacks some of the edge's owners, it has taken over their topics and may still be running.
	separated := slices.ContainsFunc(d.fleet.adopted.ring.Members(), func(m ring.Member) bool {
		return m.ID != stream.id && !stream.view.ring.Has(m.ID)
	})

	switch {
	case stream.leaving():
		return remainderSettled
	case stream.lag.behind || stream.dismissed:
		return remainderBacklog
	case !stream.view.ring.Has(stream.id):
		return remainderNone
	case separated || d.mayHaveStalled(stream):
		return remainderUnknown
	}
	return remainderNone
}

// notePortClosed records that the machine of a router has refused or closed a connection.
func (d *gapDetector) notePortClosed(id string) {
	if in := d.inboxes[id]; in != nil && d.fleet.streams[id] == nil {
		in.exiting = true
	}
}

// watchTenures checks the routers that have no stream, and ends the tenure of each that has restarted or is overdue.
func (d *gapDetector) watchTenures(fx *effects) {
	for id, in := range d.replaced {
		d.endTenure(id, in, fx)
	}
	clear(d.replaced)

	for id, in := range d.inboxes {
		if d.fleet.streams[id] != nil {
			continue
		}
		if d.clock.now.Sub(in.used) >= inboxLifetime {
			d.endTenure(id, in, fx)
			delete(d.inboxes, id)
			continue
		}

		d.followReports(id, in)
		d.awaitReturned(in, fx)
		in.waited += SweepInterval

		// A router that has closed a healthy stream has crashed, also if its address has vanished with it.
		exited := (in.exiting || in.remainder == remainderNone) && stateOf(d.fleet.known, id, in.incarnation) == ""
		goneForGood := exited && d.clock.now.Sub(in.ended) >= continueTime
		backlogOverdue := in.remainder == remainderBacklog && in.waited >= backlogTime
		overdue := goneForGood || backlogOverdue
		if overdue && in.openStreams == 0 {
			d.endTenure(id, in, fx)
		}
	}
}

// followReports records what the adopted view reports about a router without a stream. If the router is leaving or
// stays ready, it has outlived the stream, and may have ordered further messages.
func (d *gapDetector) followReports(id string, in *inbox) {
	state := stateOf(d.fleet.adopted.members, id, in.incarnation)
	leaves := state == cluster.StateLeaving
	outlives := state == cluster.StateReady && d.clock.now.Sub(in.ended) >= d.fleet.ownerWaitLimit(id, outliveTime, d.clock.timeout)
	if leaves || outlives {
		in.raise(remainderUnknown)
	}
	in.exiting = in.exiting || leaves

	// It can have become ready just before its crash.
	if state == cluster.StateReady && !in.ring.Has(id) {
		in.ring = including(in.ring, id)
	}
}

// endTenure interrupts the topics of which a router may have messages left. The edge can have missed its last views
// too, in which it became ready or took over further topics.
func (d *gapDetector) endTenure(id string, in *inbox, fx *effects) {
	neverOwned := in.remainder == remainderNone && !in.ring.Has(id)
	if in.ended.IsZero() || in.remainder == remainderSettled || neverOwned {
		return
	}

	g := gap{ended: in.wallEnded, crashed: in.remainder == remainderNone}
	switch in.remainder {
	case remainderNone:
		g.why = " has crashed"
	case remainderBacklog:
		g.why = " ended while this edge was behind"
	default:
		g.why = " fell silent or outlived its stream, and has not returned"
	}

	in.remainder = remainderSettled
	d.interruptOwned(id, g, fx, including(in.ring, id), including(d.fleet.adopted.ring, id))
}
