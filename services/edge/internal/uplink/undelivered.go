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
	// retentionTime is how long the edge remembers a process without a stream. Routers keep deliveries for less time.
	retentionTime = time.Minute
)

// gapDetector remembers each router process from one stream to the next, and reports a gap when that process may have
// ordered messages that will not arrive. lag.go and returns.go have further evidence for it. The invariants are:
//   - Each stream has a process from its hello on, and a process with a regular attached stream does not expire.
//   - Giving up on a process reports at most one gap until its next stream.
//   - An edge without confirmed topics has no gaps.
type gapDetector struct {
	clock              *clock
	fleet              *fleet
	hasConfirmedTopics func() bool

	processes map[string]*process       // by router id
	replaced  map[string][]*process     // the earlier processes of routers that have restarted, until the next tick
	absent    map[ring.Member]time.Time // when routers have last reported these as absent
}

func newGapDetector(clock *clock, fleet *fleet, hasConfirmedTopics func() bool) *gapDetector {
	return &gapDetector{
		clock: clock, fleet: fleet, hasConfirmedTopics: hasConfirmedTopics,
		processes: map[string]*process{}, replaced: map[string][]*process{}, absent: map[ring.Member]time.Time{},
	}
}

// undelivered is what a router may still have for this edge after their stream has ended. The order of the values
// matters: until the next stream begins, new evidence can only raise it.
type undelivered int

const (
	// undeliveredNone means that the edge was keeping up. A crash has lost only the messages of its last moment.
	undeliveredNone undelivered = iota
	// undeliveredUnknown means that the router fell silent, or kept running. It delivers its messages if it returns, so
	// the edge waits for as long as that is possible.
	undeliveredUnknown
	// undeliveredBacklog means that the edge was behind. It waits [backlogTime] for the next stream, or less if the
	// router has exited.
	undeliveredBacklog
	// undeliveredSettled means that the clients have been notified, or that the edge has received the view in which the
	// router leaves. That view follows the router's last message, so nothing is missing.
	undeliveredSettled
)

// process is what the edge remembers about one incarnation of a router. All streams to it share this value, and a
// router that restarts gets a new one. It has three states, and a new stream returns it to the first:
//   - Attached: a stream has reported its first view, which resets undelivered ([gapDetector.attach]).
//   - Detached: the last regular stream has ended, and the edge waits for another ([gapDetector.detach]).
//   - Given up: the edge has interrupted the topics that may lack messages ([gapDetector.giveUp]).
type process struct {
	incarnation uint64
	cursor      deliveryCursor // has its own lock

	used        time.Time // when a stream to it last began or ended
	seen        bool      // the process has reported a view on some stream
	served      bool      // it has done so on a regular stream, so it keeps the deliveries for this edge
	openStreams int       // regular streams between their hello and their end, which may be repeating a backlog

	// These fields describe the time since the last stream ended.
	ended       time.Time
	wallEnded   time.Time     // the same on the edge's wall clock, which counts its pauses
	waited      time.Duration // since then, without the pauses of the edge
	ring        ring.Ring     // the owners in the router's last view on that stream
	undelivered undelivered
	exiting     bool // other routers have listed it as leaving, or its port is closed
	left        bool // the router itself has said that it leaves

	// returned is when other routers stopped reporting it as absent, and wallReturned is the same on the wall clock.
	// They are zero unless the edge has waited for a stream since; see [gapDetector.awaitReturned].
	returned, wallReturned time.Time
}

func (p *process) raise(u undelivered) { p.undelivered = max(p.undelivered, u) }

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

// greet gives a stream the process that has sent its hello. A rejected stream counts as open too, because
// [core.detach] subtracts it in any case.
func (d *gapDetector) greet(stream *routerStream, accepted bool) {
	previous := d.processes[stream.id]
	stream.process = previous
	if previous == nil || previous.incarnation != stream.incarnation {
		stream.process = &process{incarnation: stream.incarnation}
	}
	stream.process.used = d.clock.now
	if !stream.bootstrap {
		stream.process.openStreams++
	}

	if accepted && stream.process != previous {
		d.replace(stream.id, stream.process)
	}
}

// replace records another process of a router. The next tick decides whether the previous one has lost messages.
func (d *gapDetector) replace(id string, next *process) {
	if previous := d.processes[id]; previous != nil {
		d.replaced[id] = append(d.replaced[id], previous)
	}
	d.processes[id] = next
}

// attach handles the first view of a stream. A router that already owns topics at the first contact may have
// ordered messages without this edge, so these topics have a gap. A router that joins as planned owns nothing yet.
func (d *gapDetector) attach(stream *routerStream, fx *effects) {
	if !stream.process.seen {
		d.interruptOwned(stream.id, gap{why: " was ready before this edge connected"}, fx, stream.view.ring)
	}
	if !stream.process.served && !stream.bootstrap {
		stream.process.served = true
		d.doubtIfReturned(stream, fx)
	}
	if !stream.bootstrap {
		stream.process.returned = time.Time{}
	}

	stream.lag = lag{lastHeard: d.clock.now, behind: stream.process.undelivered == undeliveredBacklog}
	stream.process.seen = true
	stream.process.undelivered = undeliveredNone
	stream.process.exiting = false
}

// reportMissed interrupts the topics that the stream's router owns, because some of their messages may be
// lost. A router that was disconnected may not be in the view yet, so its topics are
// computed as if it were.
func (d *gapDetector) reportMissed(stream *routerStream, fx *effects) {
	// The router may have owned other topics when its previous stream ended.
	missed := gap{why: " no longer has the deliveries that this edge missed", ended: stream.process.wallEnded}
	d.interruptOwned(stream.id, missed, fx, including(d.fleet.adopted.ring, stream.id), stream.process.ring)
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

		p := d.processes[m.ID]
		if p == nil || p.incarnation < m.Incarnation {
			p = &process{incarnation: m.Incarnation, used: d.clock.now}
			d.replace(m.ID, p)
		}

		if !p.seen {
			p.ended = d.clock.now
			p.ring = after
		}
		p.waited = 0
		p.raise(undeliveredBacklog)
	}
}

// detach handles the end of a stream, and records what its router may have left undelivered.
func (d *gapDetector) detach(stream *routerStream, fx *effects) {
	stream.process.used = d.clock.now
	if stream.left || stream.leaving() {
		stream.process.left = true
	}

	other := d.fleet.streams[stream.id]
	continued := other != nil && other.process == stream.process
	if stream.bootstrap || continued {
		return
	}

	stream.process.ended = d.clock.now
	stream.process.wallEnded = d.clock.wall
	stream.process.waited = 0
	stream.process.ring = stream.view.ring
	stream.process.undelivered = d.undeliveredOf(stream)

	// If the router has restarted in the meantime, no stream can continue this one.
	if d.processes[stream.id] != stream.process {
		d.giveUp(stream.id, stream.process, fx)
	}
}

// undeliveredOf estimates what the router still had for this edge when the stream ended.
func (d *gapDetector) undeliveredOf(stream *routerStream) undelivered {
	// If the router's view lacks some of the edge's owners, it has taken over their topics and may still be running.
	separated := slices.ContainsFunc(d.fleet.adopted.ring.Members(), func(m ring.Member) bool {
		return m.ID != stream.id && !stream.view.ring.Has(m.ID)
	})

	switch {
	case stream.leaving():
		return undeliveredSettled
	case stream.lag.behind || stream.dismissed:
		return undeliveredBacklog
	case !stream.view.ring.Has(stream.id):
		return undeliveredNone
	case separated || d.mayHaveStalled(stream):
		return undeliveredUnknown
	}
	return undeliveredNone
}

// notePortClosed records that the machine of a router has refused or closed a connection.
func (d *gapDetector) notePortClosed(id string) {
	if p := d.processes[id]; p != nil && d.fleet.streams[id] == nil {
		p.exiting = true
	}
}

// tick checks the routers that have no stream, and gives up on each that has restarted or is overdue.
func (d *gapDetector) tick(fx *effects) {
	for id, earlier := range d.replaced {
		for _, p := range earlier {
			d.giveUp(id, p, fx)
		}
	}
	clear(d.replaced)

	for id, p := range d.processes {
		if d.fleet.streams[id] != nil {
			continue
		}
		if d.clock.now.Sub(p.used) >= retentionTime {
			d.giveUp(id, p, fx)
			delete(d.processes, id)
			continue
		}

		d.followReports(id, p)
		d.awaitReturned(p, fx)
		p.waited += TickInterval

		// A router that has closed a healthy stream has crashed, also if its address has vanished with it.
		exited := (p.exiting || p.undelivered == undeliveredNone) && stateOf(d.fleet.known, id, p.incarnation) == ""
		goneForGood := exited && d.clock.now.Sub(p.ended) >= continueTime
		backlogOverdue := p.undelivered == undeliveredBacklog && p.waited >= backlogTime
		overdue := goneForGood || backlogOverdue
		if overdue && p.openStreams == 0 {
			d.giveUp(id, p, fx)
		}
	}
}

// followReports records what the adopted view reports about a router without a stream. If the router is leaving or
// stays ready, it has outlived the stream, and may have ordered further messages.
func (d *gapDetector) followReports(id string, p *process) {
	state := stateOf(d.fleet.adopted.members, id, p.incarnation)
	leaves := state == cluster.StateLeaving
	limit := d.fleet.ownerWaitLimit(id, outliveTime, d.clock.timeout)
	outlives := state == cluster.StateReady && d.clock.now.Sub(p.ended) >= limit
	if leaves || outlives {
		p.raise(undeliveredUnknown)
	}
	p.exiting = p.exiting || leaves

	// It can have become ready just before its crash.
	if state == cluster.StateReady && !p.ring.Has(id) {
		p.ring = including(p.ring, id)
	}
}

// giveUp interrupts the topics of which a router may have messages left. The edge can have missed its last views
// too, in which it became ready or took over further topics.
func (d *gapDetector) giveUp(id string, p *process, fx *effects) {
	neverOwned := p.undelivered == undeliveredNone && !p.ring.Has(id)
	if p.ended.IsZero() || p.undelivered == undeliveredSettled || neverOwned {
		return
	}

	g := gap{ended: p.wallEnded, crashed: p.undelivered == undeliveredNone}
	switch p.undelivered {
	case undeliveredNone:
		g.why = " has crashed"
	case undeliveredBacklog:
		g.why = " ended while this edge was behind"
	default:
		g.why = " fell silent or outlived its stream, and has not returned"
	}

	p.undelivered = undeliveredSettled
	d.interruptOwned(id, g, fx, including(p.ring, id), including(d.fleet.adopted.ring, id))
}
