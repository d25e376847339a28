package exchange_test

import (
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// largeEvents are the events whose work grows with the topics of a router. Each has a size that fills a step, and
// the planned one. The buffer for publishes holds fewer than a million.
var largeEvents = []struct {
	name          string
	size, planned int
	run           testkit.Event
}{
	{"stop", 15_000, 1_000_000, stopWithHistories},
	{"router added", 20_000, 1_000_000, addRouter},
	{"second view", 20_000, 1_000_000, changeSuccessor},
	{"topics return", 15_000, 1_000_000, takeTopicsBack},
	{"silent successor", 15_000, 1_000_000, loseSuccessor},
	{"broken link", 15_000, 1_000_000, breakLink},
	{"pause", 5000, 1_000_000, pauseRouter},
	{"round", 50_000, 1_000_000, endCursors},
	{"reload of limits", 45_000, 1_000_000, reloadLimits},
	{"reload without histories", 10_000, 1_000_000, reloadWithoutHistories},
	{"list of all groups", 10_000, 1_000_000, reportAllGroups},
	{"heads", 45_000, 1_000_000, announceHeads},
	{"edge detached", 10_000, 1_000_000, detachEdge},
	{"edge catches up", 10_000, 1_000_000, emptyFullQueue},
	{"buffered topics", 5000, 200_000, drainTopics},
	{"buffered burst", 10_000, 200_000, drainBurst},
}

func TestStepsDoNotGrowWithTheTopics(t *testing.T) {
	for _, e := range largeEvents {
		t.Run(e.name, func(t *testing.T) { testkit.CheckSteps(t, e.size, e.run) })
	}
}

func BenchmarkSteps(b *testing.B) {
	for _, e := range largeEvents {
		b.Run(e.name, func(b *testing.B) { testkit.BenchmarkSteps(b, e.planned, e.run) })
	}

	// The work of a trim that finds nothing cannot be counted. A round takes the same steps.
	b.Run("trim", func(b *testing.B) { testkit.BenchmarkSteps(b, 1_000_000, idleRouter) })
}

// largeRouter is an exchange whose clock advances with its work. Its peers accept every history.
type largeRouter struct {
	*exchange.Exchange

	tb        testing.TB
	meter     *testkit.Meter
	now       time.Time
	topics    []string
	peers     []*heir
	published int
}

func newLargeRouter(tb testing.TB, m *testkit.Meter, topics int) *largeRouter {
	tb.Helper()
	r := &largeRouter{tb: tb, meter: m, now: time.Unix(1e9, 0)}
	r.Exchange = exchange.New(exchange.Options{
		ID: "self", Parallel: true, BufferBytes: math.MaxInt32, History: r.keeping(100),
		Now: func() time.Time { return r.now },
	})
	r.view(member("self", ready))
	r.pass(6 * time.Second)

	for i := range topics {
		r.topics = append(r.topics, "user:"+strconv.Itoa(i))
	}
	return r
}

// withHistories returns a router with a history for each topic, and two peers that are joining.
func withHistories(tb testing.TB, m *testkit.Meter, topics int) *largeRouter {
	tb.Helper()
	r := newLargeRouter(tb, m, topics)
	for _, topic := range r.topics {
		if page, _, _ := r.Histories.Read(tb.Context(), &meshv1.ReadHistoryRequest{Topic: topic}); page == nil {
			tb.Fatalf("%s has no history", topic)
		}
	}

	r.view(member("self", ready), member("a", joining), member("b", joining))
	r.connect("a")
	r.connect("b")
	m.Start()
	return r
}

// keeping returns limits, each use of which counts as work.
func (r *largeRouter) keeping(messages int) func(string) *namespace.History {
	limits := &namespace.History{Size: messages, TTL: time.Hour, Bytes: 1 << 20}
	return func(string) *namespace.History {
		r.meter.Count(1)
		return limits
	}
}

// step also counts the histories and interests that come or go.
func (r *largeRouter) step(do func()) {
	held := func() int { return r.Stats().Histories + r.OwnTopics() }
	r.now = r.now.Add(r.meter.Step(func() {
		before := held()
		do()
		after := held()
		r.meter.Count(max(after-before, before-after))
	}))
}

func (r *largeRouter) view(members ...*meshv1.Member) { r.step(func() { r.SetMembers(members) }) }

// tick lets the peers respond, and then calls Tick when the router would.
func (r *largeRouter) tick(interval time.Duration) (busy bool) {
	for _, p := range r.peers {
		p.respond(r)
	}

	r.now = r.now.Add(interval)
	r.step(func() { busy = r.Tick() })
	if len(r.Hung()) > 0 {
		r.tb.Fatal("the router takes its own work for a pause")
	}
	return busy
}

func (r *largeRouter) pass(d time.Duration) {
	interval := exchange.TickInterval
	for end := r.now.Add(d); r.now.Before(end); {
		busy := r.tick(interval)
		interval = exchange.IdleInterval
		if busy {
			interval = exchange.TickInterval
		}
	}
}

// finish ticks until the router has nothing left to do.
func (r *largeRouter) finish() {
	for end := r.now.Add(time.Minute); r.tick(exchange.TickInterval); {
		if r.now.After(end) {
			r.tb.Fatalf("still busy after a minute: %+v", r.Stats())
		}
	}
}

func (r *largeRouter) want(what string, got, want int) {
	r.tb.Helper()
	if got != want {
		r.tb.Errorf("%s: got %d, want %d", what, got, want)
	}
}

func (r *largeRouter) lost() int { return int(r.Stats().LostHistories) }

// Done implements [publish.Origin].
func (r *largeRouter) Done(_ uint64, o publish.Outcome) {
	if o.Error == publish.Accepted {
		r.published++
	}
}

// heir is a peer that has no histories of its own.
type heir struct {
	publish.Link
	publish.Origin

	in        *exchange.Inbound
	silent    bool
	responses []*meshv1.HistoryResponse
	round     uint64 // of a query that it has yet to answer
	accepted  int
}

func (r *largeRouter) connect(id string) {
	p := &heir{}
	r.LinkUp(id, p)

	var err error
	p.in, _, err = r.Accept(&meshv1.Hello{Id: id, Incarnation: 1}, p)
	if err != nil {
		r.tb.Fatal(err)
	}
	r.HandlePeerState(p.in, &meshv1.PeerRequest{Edges: &meshv1.AttachedEdges{}})
	r.peers = append(r.peers, p)
}

func (p *heir) Control(m *meshv1.PeerRequest) {
	p.round = max(p.round, m.GetHistoryQuery().GetRound())
	for _, part := range m.GetHistories() {
		p.responses = append(p.responses, &meshv1.HistoryResponse{Topic: part.GetTopic(), Accepted: true})
	}
}

// respond sends what a link carries in one tick.
func (p *heir) respond(r *largeRouter) {
	if p.silent {
		return
	}

	due := p.responses[:min(len(p.responses), 5000)]
	p.responses = p.responses[len(due):]
	p.accepted += len(due)
	for batch := range slices.Chunk(due, pump.MaxBatchItems) {
		r.step(func() { r.HandlePeerState(p.in, &meshv1.PeerRequest{HistoryResponses: batch}) })
	}

	if round := p.round; round != 0 {
		p.round = 0
		r.step(func() { r.HandlePeerState(p.in, &meshv1.PeerRequest{NoHistories: round}) })
	}
}

// leaveToA begins a planned stop.
func (r *largeRouter) leaveToA() {
	r.view(member("self", leaving), member("a", ready), member("b", joining))
	r.step(r.HandOver)
}

func stopWithHistories(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.leaveToA()
	r.finish()
	r.want("handed over", r.peers[0].accepted, size)
}

func addRouter(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.view(member("self", ready), member("a", ready), member("b", joining))
	r.finish()

	view := ring.New(ring.Member{ID: "self"}, ring.Member{ID: "a"})
	moved := slices.DeleteFunc(r.topics, func(topic string) bool { return view.Owner(topic) == "self" })
	r.want("handed over", r.peers[0].accepted, len(moved))
	r.want("kept", r.Stats().Histories, size-len(moved))
}

func changeSuccessor(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.leaveToA()
	r.tick(exchange.TickInterval)
	r.view(member("self", leaving), member("a", leaving), member("b", ready))
	r.finish()
	r.want("handed over", r.peers[0].accepted+r.peers[1].accepted, size)
}

func takeTopicsBack(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.view(member("self", joining), member("a", ready), member("b", joining))
	r.view(member("self", ready), member("a", leaving), member("b", joining))
	r.finish()
	r.want("kept", r.Stats().Histories, size)
}

func loseSuccessor(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.peers[0].silent = true
	r.leaveToA()
	r.finish()
	r.want("lost", r.lost(), size)
}

func breakLink(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	a, b := r.peers[0], r.peers[1]
	r.view(member("self", leaving), member("a", ready), member("b", ready))
	r.tick(exchange.TickInterval)
	r.tick(exchange.TickInterval)

	a.silent = true
	r.step(func() { r.LinkDown("a", a) })
	r.finish()
	r.want("lost", r.lost(), len(a.responses))
	r.want("handed over", a.accepted+b.accepted, size-len(a.responses))
}

func pauseRouter(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.now = r.now.Add(ownership.HangTime)
	m.Step(func() { r.Tick() })
	r.want("kept", r.Stats().Histories, 0)
	r.want("bytes", r.Stats().HistoryBytes, 0)
	r.want("lost", r.lost(), size)
}

func idleRouter(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.tick(ownership.HangTime - exchange.IdleInterval)
	r.pass(10 * time.Second)
	r.want("kept", r.Stats().Histories, size)
}

func endCursors(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.step(r.EndCursors)
	r.tick(ownership.HangTime - exchange.IdleInterval)
	r.pass(10 * time.Second)
	r.finish()
	r.want("epochs", int(r.Stats().Epochs), 2*len(r.topics))
}

func reloadLimits(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.step(func() { r.Histories.Reload(r.keeping(5), nil) })
	r.finish()
	r.want("kept", r.Stats().Histories, size)
}

// The second reload must not save the histories that the first one has yet to remove.
func reloadWithoutHistories(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	r.step(func() { r.Histories.Reload(nil, &meshv1.HistoryRules{Topics: 1}) })
	r.step(func() { r.Histories.Reload(r.keeping(5), &meshv1.HistoryRules{Topics: 2}) })
	r.finish()
	r.want("kept", r.Stats().Histories, 0)
}

func reportAllGroups(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := withHistories(tb, m, size)
	list := &meshv1.PeerRequest{}
	for group := range uint32(ring.Groups) {
		note := &meshv1.HistoryNote{Note: &meshv1.HistoryNote_BypassedGroup{BypassedGroup: group}}
		list.HistoryNotes = append(list.HistoryNotes, note)
	}

	r.step(func() { r.HandlePeerState(r.peers[0].in, list) })
	r.finish()
	r.want("lost", r.lost(), size)
}

// counter is the stream of an edge that only counts its deliveries.
type counter struct {
	tap

	delivered int
}

func (c *counter) Deliver(*meshv1.Broadcast) bool {
	if !c.full {
		c.delivered++
	}
	return !c.full
}

// subscribeAll attaches an edge with all topics.
func (r *largeRouter) subscribeAll(stream *counter) *exchange.Edge {
	e, _, err := r.Attach(&meshv1.Hello{Id: "edge", Incarnation: 1}, stream)
	if err != nil {
		r.tb.Fatal(err)
	}
	e.Interest(&meshv1.Interest{View: r.View().GetHash(), Reset_: true, Complete: true, Add: r.topics})
	return e
}

func announceHeads(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r, stream := newLargeRouter(tb, m, size), &counter{}
	r.subscribeAll(stream)

	m.Start()
	stream.delivered = 0
	r.step(func() { r.Histories.Reload(r.keeping(100), &meshv1.HistoryRules{Topics: 1}) })
	r.finish()
	r.want("heads", stream.delivered, size)
}

func detachEdge(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r := newLargeRouter(tb, m, size)
	e := r.subscribeAll(&counter{})

	m.Start()
	r.step(func() { r.Detach(e) })
	r.finish()
	r.want("topics", r.OwnTopics(), 0)
}

func emptyFullQueue(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	r, stream := newLargeRouter(tb, m, size), &counter{full: true}
	r.subscribeAll(stream)

	m.Start()
	stream.full = false
	r.finish()
	r.want("heads", stream.delivered, size)
}

// drain buffers publishes while a previous owner has not released its topics, and then lets it do so.
func drain(tb testing.TB, m *testkit.Meter, size int, topic func(i int) string) {
	tb.Helper()
	r := newLargeRouter(tb, m, 0)
	r.view(member("self", joining), member("a", ready))
	r.connect("a")
	r.finish()
	r.view(member("self", ready), member("a", leaving))
	r.tick(exchange.TickInterval)

	for i := range size {
		r.Publish(exchange.FromBackend, r, &meshv1.Publish{Broadcast: &meshv1.Broadcast{Topic: topic(i), Event: "e"}})
	}
	r.want("published before the release", r.published, 0)

	m.Start()
	r.step(func() { r.Released(r.peers[0].in, r.View().GetHash()) })
	r.finish()
	r.want("published", r.published, size)
}

func drainTopics(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	drain(tb, m, size, func(i int) string { return "user:" + strconv.Itoa(i) })
}

func drainBurst(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	drain(tb, m, size, func(int) string { return "feed" })
}
