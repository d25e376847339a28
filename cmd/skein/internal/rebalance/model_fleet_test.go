package rebalance

import (
	"math/rand/v2"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// This file is a model of an application's clients, and of what two edges count for them in each second.

// fault is what green does wrong.
type fault string

const (
	healthy        fault = "healthy"
	garbledReplies fault = "garbled replies"
	lostUser       fault = "a lost user"
	cutSockets     fault = "cut sockets"
	deniedPushes   fault = "denied pushes"
	halfRejected   fault = "half are rejected"
	halfClosed     fault = "half are closed"
	refusedOnce    fault = "one topic is refused, and never retried"
	noStreams      fault = "streams are rejected"
)

// audience describes the clients of an application. Its fractions are shares of them.
type audience struct {
	size, strays, misbehaving int

	hidden     float64 // stay away after a move
	guests     float64 // join nothing
	large      float64 // join 200 topics
	forbidden  float64 // repeat a join that both groups reject
	stale      float64 // cannot connect again, because their token has expired
	refreshing float64 // fetch a new token after three rejections
	denied     float64 // send a push that both groups deny
	streaming  float64 // use EventSource, which reconnects in a hidden tab too, but never after a rejection
	loggedOut  float64 // of these, are rejected by both groups

	visit   float64 // mean seconds
	bounces float64 // further visits of 5 s, per client and second
}

func anyOf[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

func drawAudience(r *rand.Rand) audience {
	size := anyOf(r, 30, 100, 300, 2000)
	return audience{
		size: size, strays: anyOf(r, 0, 0, 1, size/30), misbehaving: anyOf(r, 0, 0, 0, 1),
		hidden: anyOf(r, 0, 0.2, 0.5, 0.8), guests: anyOf(r, 0, 0, 0.5), large: anyOf(r, 0, 0.03),
		forbidden: anyOf(r, 0, 0.01, 0.05), stale: anyOf(r, 0, 0, 0.1), refreshing: anyOf(r, 0, 0, 0, 0.5),
		denied: anyOf(r, 0, 0.05), visit: anyOf(r, 3600.0, 600, 60), bounces: anyOf(r, 0, 0, 0.005),
	}
}

// staleRejections is more than a page can get in a canary.
const staleRejections = 1000

// page is one client.
type page struct {
	topics, forbidden int
	leaves            float64 // the chance in each second
	afterMove         int     // the rejections that it gets from any group after a move

	hidden, denied, misbehaves, unlucky, streams bool

	edge         *countingEdge // nil while it connects
	since        int           // the second of its connection, or of its next attempt
	tries        int
	rejections   int // that it is still going to get
	rejectedWith string
	gone         bool
}

// countingEdge has the counters of a report.
type countingEdge struct {
	opened, moved, open, channels, joiners uint64
	streams, stoppedStreams                uint64
	sockets, joins, closed, pushers        map[string]uint64
}

func newCountingEdge() *countingEdge {
	type reasons = map[string]uint64
	return &countingEdge{sockets: reasons{}, joins: reasons{}, closed: reasons{}, pushers: reasons{}}
}

func (e *countingEdge) report(group string, second int) *fleetv1.Edge {
	list := func(reasons map[string]uint64) (all []*fleetv1.ReasonCount) {
		for reason, n := range reasons {
			all = append(all, counts(reason, n)...)
		}
		return all
	}

	return &fleetv1.Edge{
		Id: group, Group: group, State: fleetv1.EdgeState_EDGE_STATE_READY, UptimeMs: uint64(second) * 1000,
		Connections: e.open, Channels: e.channels, Opened: e.opened, Moved: e.moved,
		Activity: &fleetv1.Activity{
			RejectedSockets: list(e.sockets), RejectedJoins: list(e.joins), RejectedJoiners: new(e.joiners),
			Closed: list(e.closed), FailedPushes: list(e.pushers), FailedPushers: list(e.pushers),
			AcceptedStreams: e.streams, StoppedStreams: e.stoppedStreams,
		},
	}
}

// The seconds of a canary.
const (
	canaryBegins = 120
	clientsMove  = canaryBegins + 4
	movesEnd     = canaryBegins + 7
)

// model runs one canary.
type model struct {
	audience

	random  *rand.Rand
	fault   fault
	clients uint64 // of the canary
	oldBlue bool   // blue runs 0.15.0

	second      int
	pages       []*page
	blue, green *countingEdge
}

func (m *model) happens(chance float64) bool { return m.random.Float64() < chance }

// drawStreams lets some of the clients use server-sent events. Most faults concern only sockets.
func (m *model) drawStreams() {
	switch m.fault {
	case healthy:
		m.streaming, m.loggedOut = anyOf(m.random, 0, 0, 0.3, 1), anyOf(m.random, 0, 0.1)
	case noStreams:
		m.streaming, m.loggedOut = anyOf(m.random, 0.3, 0.3, 1), anyOf(m.random, 0, 0.1)
	default:
	}
}

func (m *model) arrive(visit float64) *page {
	p := &page{
		topics: 2 + m.random.IntN(2), leaves: 1 / visit,
		hidden: m.happens(m.hidden), denied: m.happens(m.denied), unlucky: m.happens(0.5),
	}
	if m.happens(m.guests) {
		p.topics = 0
	} else if m.happens(m.large) {
		p.topics = 200
	}
	if m.happens(m.forbidden) {
		p.forbidden = 1 + m.random.IntN(3)
	}
	if m.happens(m.stale) {
		p.afterMove = staleRejections
	} else if m.happens(m.refreshing) {
		p.afterMove = 3
	}
	if m.streaming > 0 && m.happens(m.streaming) {
		m.useEventSource(p)
	}

	m.pages = append(m.pages, p)
	return p
}

// useEventSource makes a page a stream. It ends when its token expires, so no move finds it with a token to refresh.
func (m *model) useEventSource(p *page) {
	p.streams, p.hidden, p.denied, p.forbidden, p.topics = true, false, false, 0, max(p.topics, 1)
	if p.afterMove < staleRejections {
		p.afterMove = 0
	}
	if m.happens(m.loggedOut) {
		p.rejections, p.rejectedWith = 1, "token_missing"
	}
}

// run returns the result of the canary, and its seconds.
func (m *model) run() (seconds int, failure error) {
	const forever = 1e9
	m.blue, m.green = newCountingEdge(), newCountingEdge()
	for range m.size {
		m.arrive(m.visit)
	}
	for range m.strays {
		p := m.arrive(forever)
		p.rejections, p.rejectedWith, p.tries, p.since = staleRejections, "token_invalid", 9, m.random.IntN(5)
		p.streams = false
	}
	for range m.misbehaving {
		p := m.arrive(forever)
		p.misbehaves, p.hidden, p.streams = true, false, false
	}

	canary := &fleetv1.Canary{Id: 1, Clients: m.clients}
	rollout := &fleetv1.Rollout{From: "blue", To: "green", Paused: true, Canary: canary}
	stored := &fleetv1.Overrides{Seq: 1, Rollout: rollout}
	for m.second <= canaryBegins {
		m.step()
	}

	t := trial{newWatch(stored, m.snapshot(stored))}
	for {
		m.step()
		if u := t.next(m.snapshot(stored)); u.Done {
			return m.second - canaryBegins, u.Failure
		}
	}
}

func (m *model) snapshot(stored *fleetv1.Overrides) snapshot {
	blue := m.blue.report("blue", m.second)
	if m.oldBlue {
		blue.Activity.RejectedJoiners, blue.Activity.AcceptedStreams, blue.Activity.StoppedStreams = nil, 0, 0
	}

	status := &fleetv1.Status{Overrides: stored, Canary: &fleetv1.CanaryStatus{Id: 1, Moving: m.second <= movesEnd}}
	edges := []*fleetv1.Edge{blue, m.green.report("green", m.second)}
	return snapshot{at: time.Unix(int64(m.second), 0), edges: edges, status: status}
}

// step lets one second pass.
func (m *model) step() {
	for range int(float64(m.size)/m.visit + m.random.Float64()) {
		m.arrive(m.visit)
	}
	for range int(float64(m.size)*m.bounces + m.random.Float64()) {
		m.arrive(5)
	}

	m.blue.open, m.blue.channels, m.green.open, m.green.channels = 0, 0, 0, 0
	for _, p := range m.pages {
		if m.second == clientsMove && p.edge == m.blue && m.blue.moved < m.clients {
			m.blue.moved++
			p.edge, p.gone, p.rejections, p.rejectedWith = nil, p.hidden, p.afterMove, "token_expired"
		}
		for p.edge == nil && !p.gone && p.since <= m.second {
			m.connect(p)
		}
		m.live(p)
	}

	m.pages = slices.DeleteFunc(m.pages, func(p *page) bool { return p.gone })
	m.second++
}

// connect makes one attempt, with the delays of phoenix.js.
func (m *model) connect(p *page) {
	edge := m.blue
	greenServes := m.second > canaryBegins && m.second < movesEnd
	if greenServes || m.second >= canaryBegins && m.happens(0.01) {
		edge = m.green
	}

	switch {
	case p.rejections > 0:
		p.rejections--
		edge.sockets[p.rejectedWith]++
	case edge == m.green && m.fault == halfRejected && p.unlucky:
		edge.sockets["handler_refused"]++
	case edge == m.green && m.fault == noStreams && p.streams:
		edge.sockets["sse_request"]++
	default:
		p.edge, p.since, p.tries = edge, m.second, 0
		edge.opened++
		if p.streams {
			edge.streams++
		}
		return
	}

	if p.streams {
		edge.stoppedStreams++
		p.gone = true
		return
	}

	p.tries++
	p.since = m.second + []int{0, 0, 0, 0, 0, 0, 1, 1, 2, 5}[min(p.tries, 9)]
}

// live counts what happens to a page in one second.
func (m *model) live(p *page) {
	p.gone = p.gone || m.happens(p.leaves)
	if p.edge == nil {
		return
	}

	age, own := m.second-p.since, healthy
	if p.edge == m.green {
		own = m.fault
	}

	var ending string
	switch {
	case p.gone:
		ending = anyOf(m.random, "client", "client", "gone")
	case p.misbehaves && age >= 1, own == halfClosed && p.unlucky && age >= 10:
		ending = "too_big"
	case own == cutSockets && age >= 15:
		ending = "gone"
	default:
		p.use(age, own)
		return
	}

	p.edge.closed[ending]++
	p.edge, p.gone = nil, p.gone || p.hidden && p.since < canaryBegins
}

// use counts the joins and pushes of a page that has been connected for some seconds.
func (p *page) use(age int, own fault) {
	channels, repeated, once := p.topics, p.forbidden, 0
	timedOut := age == 10 || age == 21 || age == 22 || age >= 33 && age < 38
	switch {
	case p.topics == 0:
	case own == lostUser:
		channels, repeated = channels-1, repeated+1
	case own == refusedOnce:
		channels, once = channels-1, 1
	case own == garbledReplies && timedOut:
		channels = 0
	}

	e := p.edge
	e.open++
	e.channels += uint64(channels)
	if age == 0 && repeated+once > 0 {
		e.joiners++
		e.joins["join_refused"] += uint64(repeated + once)
	}
	if rejoins := age == 1 || age == 3 || age%10 == 8; rejoins && repeated > 0 {
		e.joins["join_refused"] += uint64(repeated)
	}
	if age == 10 && (p.denied || own == deniedPushes && channels > 0) {
		e.pushers["push_denied"]++
	}
}
