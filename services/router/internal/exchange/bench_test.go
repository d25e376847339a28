package exchange_test

import (
	"fmt"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

const (
	ready   = meshv1.State_STATE_READY
	joining = meshv1.State_STATE_JOINING
	leaving = meshv1.State_STATE_LEAVING

	unavailable = meshv1.PublishError_PUBLISH_ERROR_UNAVAILABLE
	overloaded  = meshv1.PublishError_PUBLISH_ERROR_OVERLOADED
)

// bench is an exchange with the id "self" that a test controls.
type bench struct {
	*exchange.Exchange

	t    testing.TB
	now  time.Time
	seqs uint64
	ends map[uint64]publish.Outcome // outcomes of publishes by backends
}

func newBench(tb testing.TB, members ...*meshv1.Member) *bench {
	tb.Helper()
	b := &bench{t: tb, now: time.Unix(1e9, 0), ends: map[uint64]publish.Outcome{}}
	b.Exchange = exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return b.now }, BufferBytes: 4096})
	b.SetMembers(append(members, member("self", ready)))
	return b
}

func member(id string, s meshv1.State) *meshv1.Member {
	return &meshv1.Member{Id: id, Incarnation: 1, Role: meshv1.Role_ROLE_ROUTER, State: s}
}

// after advances the time in ticks.
func (b *bench) after(d time.Duration) {
	for end := b.now.Add(d); b.now.Before(end); b.Tick() {
		b.now = b.now.Add(exchange.TickInterval)
	}
}

// Done implements [publish.Origin].
func (b *bench) Done(seq uint64, o publish.Outcome) { b.ends[seq] = o }

func (b *bench) publish(topic string) (seq uint64) {
	b.seqs++
	b.Publish(exchange.FromBackend, b, &meshv1.Publish{Seq: b.seqs, Broadcast: &meshv1.Broadcast{Topic: topic, Event: "e"}})
	return b.seqs
}

func (b *bench) ended(seq uint64) string {
	o, ok := b.ends[seq]
	switch {
	case !ok:
		return "waits"
	case o.Error != 0:
		return o.Error.String()
	default:
		return "by " + o.Owner
	}
}

func (b *bench) want(seq uint64, want string) {
	b.t.Helper()
	if got := b.ended(seq); got != want {
		b.t.Errorf("publish %d: %s, want %s", seq, got, want)
	}
}

// topicOf returns a topic that a router owns in the current view.
func (b *bench) topicOf(owner string) string {
	b.t.Helper()
	for i := range 1000 {
		if topic := fmt.Sprint("room:", i); b.Topic(topic).Owner == owner {
			return topic
		}
	}
	b.t.Fatalf("%s owns nothing", owner)
	return ""
}

// tap is an edge stream that records what it receives.
type tap struct {
	got    []string // topics of deliveries
	views  []*meshv1.View
	fences []uint64
	acks   []uint64
	full   bool
}

// Continue adds the deliveries of the earlier stream, as if none of them had arrived.
func (p *tap) Continue(earlier exchange.EdgeStream) {
	if old, ok := earlier.(*tap); ok {
		p.got = append(p.got, old.got...)
	}
}

func (p *tap) Deliver(b *meshv1.Broadcast) bool {
	if !p.full {
		p.got = append(p.got, b.GetTopic())
	}
	return !p.full
}
func (*tap) Admits(*meshv1.Broadcast) bool        { return true }
func (p *tap) Fence(n uint64)                     { p.fences = append(p.fences, n) }
func (p *tap) View(v *meshv1.View)                { p.views = append(p.views, v) }
func (p *tap) Done(seq uint64, _ publish.Outcome) { p.acks = append(p.acks, seq) }

func (b *bench) attach(id string) (*exchange.Edge, *tap) {
	b.t.Helper()
	stream := &tap{}
	e, _, err := b.Attach(&meshv1.Hello{Id: id, Incarnation: 1}, stream)
	if err != nil {
		b.t.Fatal(err)
	}
	return e, stream
}

// lose breaks the stream of an edge, and waits until the router has given it up.
func (b *bench) lose(e *exchange.Edge) {
	e.StreamLost()
	b.after(fanout.AwayTime)
}

func (b *bench) announce(e *exchange.Edge, topics ...string) {
	e.Interest(&meshv1.Interest{View: b.View().GetHash(), Reset_: true, Complete: true, Add: topics})
}

// wire is a link that records what it sends.
type wire struct {
	forwards   []*meshv1.Publish
	deliveries []string
	controls   []*meshv1.PeerRequest
	full       bool
}

func (w *wire) Forward(p *meshv1.Publish) bool {
	if !w.full {
		w.forwards = append(w.forwards, p)
	}
	return !w.full
}

func (w *wire) Deliver(b *meshv1.Broadcast) bool {
	w.deliveries = append(w.deliveries, b.GetTopic())
	return !w.full
}
func (w *wire) Control(m *meshv1.PeerRequest) { w.controls = append(w.controls, m) }

func (w *wire) released() (last uint64) {
	for _, m := range w.controls {
		if m.GetReleased() != 0 {
			last = m.GetReleased()
		}
	}
	return last
}

func (w *wire) cuts() (all []uint64) {
	for _, m := range w.controls {
		all = append(all, m.GetCuts()...)
	}
	return all
}

// accept adds a stream of a peer that connects to this router.
func (b *bench) accept(id string, origin publish.Origin) *exchange.Inbound {
	b.t.Helper()
	in, _, err := b.Accept(&meshv1.Hello{Id: id, Incarnation: 1}, origin)
	if err != nil {
		b.t.Fatal(err)
	}
	return in
}

func (b *bench) subscribe(f fanout.Filter, sink fanout.Sink) *fanout.Subscription {
	b.t.Helper()
	s, err := b.Subscribe(f, sink)
	if err != nil {
		b.t.Fatal(err)
	}
	return s
}
