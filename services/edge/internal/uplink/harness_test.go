package uplink

import (
	"fmt"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// bench tests a core. It simulates the clock, the streams and the hub.
type bench struct {
	t         tester
	core      *core
	now       time.Time
	fx        effects
	confirmed map[string]error
	failed    func(string) bool
	doubted   bool
	lostAll   []string // the routers that the edge has lost all at once
}

// tester contains the common methods of [testing.T] and [rapid.T].
type tester interface {
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

func newBench(t tester) *bench {
	now := time.Unix(1_700_000_000, 0)
	return &bench{t: t, core: newCore(1<<20, nil, now), now: now, confirmed: map[string]error{}}
}

// apply does the same as Uplink.apply.
func (b *bench) apply() {
	for _, a := range b.fx.answered {
		a.done(a.err)
	}
	for _, done := range b.fx.flushed {
		done()
	}
	for _, c := range b.fx.confirmed {
		if _, twice := b.confirmed[c.topic]; twice {
			b.t.Errorf("%s was confirmed twice", c.topic)
		}
		b.confirmed[c.topic] = c.err
	}
	if b.fx.announcing {
		b.core.announceRest()
	}
	if b.fx.lost != nil {
		b.failed = b.fx.lost
	}
	for _, g := range b.fx.gaps {
		b.failed = g.match
	}
	if b.fx.lostAll != nil {
		for _, m := range b.fx.lostAll.routers {
			b.lostAll = append(b.lostAll, m.ID)
		}
	}
	b.doubted = b.doubted || b.fx.doubt || !b.fx.doubtUpTo.IsZero()
	b.fx = effects{}
}

func (b *bench) pass(d time.Duration) {
	for end := b.now.Add(d); b.now.Before(end); {
		b.now = b.now.Add(TickInterval)
		b.core.tick(b.now, &b.fx)
		b.apply()
	}
}

// viewOf returns a view with the first processes of the given routers, all ready.
func viewOf(ids ...string) *meshv1.View {
	var members []cluster.Member
	var ready []ring.Member
	for _, id := range ids {
		members = append(members, cluster.Member{
			ID: id, Incarnation: 1, Role: cluster.RoleRouter, State: cluster.StateReady, Address: id + ":1",
		})
		ready = append(ready, ring.Member{ID: id, Incarnation: 1})
	}
	return &meshv1.View{Hash: ring.New(ready...).Hash(), Members: cluster.EncodeMember(members)}
}

func (b *bench) attach(id string, v *meshv1.View) *stream {
	s := b.greet(id, 1)
	s.report(v)
	return s
}

// greet begins a stream to a process of a router, which has not reported a view yet.
func (b *bench) greet(id string, incarnation uint64) *stream {
	s := &stream{bench: b, stream: newRouterStream(false, 1<<20, nil)}
	if !b.core.handleHello(s.stream, &meshv1.Hello{Id: id, Incarnation: incarnation}) {
		b.t.Fatalf("incarnation %d of %s was refused", incarnation, id)
	}
	return s
}

// stream is the router's side of a routerStream.
type stream struct {
	bench     *bench
	stream    *routerStream
	taken     []item // removed from the queue, but not sent yet
	last      uint64 // interest step
	interests map[string]bool
	added     int
	carried   []*meshv1.Publish
	fenced    uint64
}

func (s *stream) report(v *meshv1.View) {
	s.bench.core.handleView(s.stream, v, &s.bench.fx)
	s.bench.apply()
}

// carry sends at most n items, like package pump.
func (s *stream) carry(n int) {
	if len(s.taken) == 0 {
		s.taken = s.stream.out.Take(nil)
	}
	n = min(n, len(s.taken))
	if n == 0 {
		return
	}
	m := s.stream.pack(s.taken[:n])
	s.taken = s.taken[n:]
	for _, i := range m.GetInterest() {
		if i.GetSeq() != s.last+1 {
			s.bench.t.Errorf("step %d follows %d", i.GetSeq(), s.last)
		}
		s.last = i.GetSeq()
		if i.GetReset_() {
			s.interests = map[string]bool{}
		}
		s.added += len(i.GetAdd())
		for _, topic := range i.GetAdd() {
			s.interests[topic] = true
		}
		for _, topic := range i.GetRemove() {
			delete(s.interests, topic)
		}
	}
	s.carried = append(s.carried, m.GetPublishes()...)
	s.fenced = max(s.fenced, m.GetFenced())
}

func (s *stream) carryAll() {
	for range 2 { // first the remaining items, then new ones
		s.carry(1 << 20)
	}
}

func (s *stream) ackInterest(view uint64) {
	s.bench.core.handleInterestAck(s.stream, &meshv1.InterestAck{Seq: s.last, View: view}, &s.bench.fx)
	s.bench.apply()
}

func (s *stream) ack(p *meshv1.Publish, e meshv1.PublishError) {
	s.bench.core.publisher.handleAcks(s.stream, []*meshv1.PublishAck{{Seq: p.GetSeq(), Error: e}}, &s.bench.fx)
	s.bench.apply()
}

func (s *stream) end() {
	s.bench.core.detach(s.stream, &s.bench.fx)
	s.bench.apply()
}

// publish sends a publish and returns a pointer to its results.
func (b *bench) publish(topic, payload string) *[]error {
	got := &[]error{}
	done := func(err error) { *got = append(*got, err) }
	if err := b.core.publish(channel.Broadcast{Topic: topic, Event: "e", Payload: []byte(payload)}, done); err != nil {
		done(err)
	}
	return got
}

// owned returns a topic that router id owns in the view with all routers.
func owned(id string, all ...string) string {
	r := decodeView(viewOf(all...)).ring
	for i := 0; ; i++ {
		if topic := fmt.Sprintf("room:%d", i); r.Owner(topic) == id {
			return topic
		}
	}
}

func payloads(publishes []*meshv1.Publish) string {
	s := ""
	for _, p := range publishes {
		s += string(p.GetBroadcast().GetPayload())
	}
	return s
}
