package exchange_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// listener is a sink that records what it receives.
type listener struct {
	quietSink

	got         []string
	established bool
	interrupted bool
	full        bool
}

func (l *listener) Deliver(b *meshv1.Broadcast) bool {
	l.got = append(l.got, b.GetTopic())
	return !l.full
}
func (l *listener) Established()         { l.established = true }
func (l *listener) Interrupted()         { l.interrupted = true }
func (l *listener) InterruptedBy(string) { l.interrupted = true }

// Announce takes a possible loss for an interruption, as a subscriber without a position does.
func (l *listener) Announce(_ string, at channel.Position) {
	l.interrupted = l.interrupted || at.Epoch == 0
}

func TestSubscriptionsMatch(t *testing.T) {
	published := []string{"room:1", "room:10", "room", "lobby", ""}
	for filter, want := range map[fanout.Filter][]string{
		{Name: "room:1"}:                 {"room:1"},
		{Name: "room:1", Prefix: true}:   {"room:1", "room:10"},
		{Name: "room", Prefix: true}:     {"room:1", "room:10", "room"},
		{Name: "", Prefix: true}:         published,
		{Name: "room:100", Prefix: true}: nil,
		{Name: "none"}:                   nil,
	} {
		b := newBench(t)
		sink := &listener{}
		s := b.subscribe(filter, sink)
		for _, topic := range published {
			b.publish(topic)
		}
		if !slices.Equal(sink.got, want) || !sink.established {
			t.Errorf("%+v: got %q, want %q, established %v", filter, sink.got, want, sink.established)
		}
		b.Unsubscribe(s)
		b.publish("room:1")
		if len(sink.got) != len(want) {
			t.Errorf("%+v: received a message after Unsubscribe", filter)
		}
	}
}

func TestSubscriptionIsEstablishedWhenEveryRouterHasIt(t *testing.T) {
	b := newBench(t, member("p", ready), member("q", ready))
	p, q := &wire{}, &wire{}
	b.LinkUp("p", p)
	sink := &listener{}
	b.subscribe(fanout.Filter{Name: "room:1"}, sink)
	seq := func(w *wire) uint64 {
		for _, m := range slices.Backward(w.controls) {
			if m.GetSubscriptions() != nil {
				return m.GetSubscriptions().GetSeq()
			}
		}
		return 0
	}
	b.SubscriptionsDone("p", p, seq(p), true)
	b.LinkUp("q", q)
	b.HandlePeerState(b.accept("q", &relay{}), &meshv1.PeerRequest{Edges: &meshv1.AttachedEdges{}})
	if sink.established {
		t.Error("established before q has it")
	}
	b.SubscriptionsDone("q", q, seq(q), true)
	if sink.established {
		t.Error("established before p can deliver")
	}
	b.HandlePeerState(b.accept("p", &relay{}), &meshv1.PeerRequest{Edges: &meshv1.AttachedEdges{}})
	if !sink.established {
		t.Error("not established")
	}
	sink = &listener{}
	b.subscribe(fanout.Filter{Name: "room:2"}, sink)
	b.SubscriptionsDone("p", p, seq(p), true)
	b.LinkDown("q", q)
	if !sink.established {
		t.Error("still waits for an unreachable router")
	}
}

func TestPeerGetsEachBroadcastOnce(t *testing.T) {
	b := newBench(t, member("p", joining))
	link := &wire{}
	b.LinkUp("p", link)
	in := b.accept("p", &relay{})
	b.HandlePeerState(in, &meshv1.PeerRequest{Subscriptions: &meshv1.Subscriptions{
		Seq: 1, Topics: []string{"room:1"}, Prefixes: []string{"", "room:"},
	}})
	b.publish("room:1")
	b.publish("lobby")
	if !slices.Equal(link.deliveries, []string{"room:1", "lobby"}) {
		t.Errorf("got %v", link.deliveries)
	}
	b.HandlePeerState(in, &meshv1.PeerRequest{Subscriptions: &meshv1.Subscriptions{Seq: 2, Change: true, RemovedPrefixes: []string{"", "room:"}}})
	b.publish("lobby")
	b.Dismiss(in)
	b.publish("room:1")
	if len(link.deliveries) != 2 {
		t.Errorf("got %v", link.deliveries)
	}
}

func TestSlowBackendsAreCounted(t *testing.T) {
	b := newBench(t)
	b.subscribe(fanout.Filter{Prefix: true}, &listener{full: true})
	b.want(b.publish("room:1"), "by self")
	if n := b.Stats().Drops[exchange.DropSubscriberQueueFull]; n != 1 {
		t.Errorf("%d drops", n)
	}
}

// quiet is an edge stream that accepts everything and records nothing.
type quiet struct{ tap }

func (*quiet) Deliver(*meshv1.Broadcast) bool { return true }
func (*quiet) Done(uint64, publish.Outcome)   {}

// BenchmarkPublish measures the ordering of one message for two interested edges, among
// many other topics and edges.
func BenchmarkPublish(b *testing.B) {
	x := newBench(b, member("p", ready), member("q", ready))
	x.LinkUp("p", &wire{})
	x.LinkUp("q", &wire{})
	stream := &quiet{}
	var many []string
	for i := range 20000 {
		many = append(many, fmt.Sprint("room:", i))
	}
	for i := range 8 {
		e, _, err := x.Attach(&meshv1.Hello{Id: fmt.Sprint("edge", i), Incarnation: 1}, stream)
		if err != nil {
			b.Fatal(err)
		}
		if i < 2 {
			x.announce(e, many...)
		} else {
			x.announce(e)
		}
	}
	x.after(ownership.ReleaseTimeout)
	publish := &meshv1.Publish{Seq: 1, Broadcast: &meshv1.Broadcast{Topic: x.topicOf("self"), Event: "e"}}
	b.ReportAllocs()
	for b.Loop() {
		x.Publish(exchange.FromEdge, stream, publish)
	}
}

func TestSubscriptionsAreInterrupted(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(b *bench, in *exchange.Inbound, link *wire)
		want    bool
	}{
		"nothing":                       {func(*bench, *exchange.Inbound, *wire) {}, false},
		"the peer's stream ends":        {func(b *bench, in *exchange.Inbound, _ *wire) { b.Dismiss(in) }, true},
		"the peer opens another stream": {func(b *bench, _ *exchange.Inbound, _ *wire) { b.accept("other", &relay{}) }, true},
		"the link to the peer ends":     {func(b *bench, _ *exchange.Inbound, link *wire) { b.LinkDown("other", link) }, true},
		"the peer dropped something": {func(b *bench, in *exchange.Inbound, _ *wire) {
			b.HandlePeerState(in, &meshv1.PeerRequest{Missed: true})
		}, true},
		"the peer left as planned": {func(b *bench, in *exchange.Inbound, link *wire) {
			b.SetMembers([]*meshv1.Member{member("other", leaving), member("self", ready)})
			b.HandlePeerState(in, &meshv1.PeerRequest{Cuts: link.cuts()})
			b.Released(in, b.View().GetHash())
			b.Dismiss(in)
			b.LinkDown("other", link)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, member("other", ready))
			link := &wire{}
			b.LinkUp("other", link)
			in := b.accept("other", &relay{})
			b.HandlePeerState(in, edges())
			established, waiting := &listener{}, &listener{}
			b.subscribe(fanout.Filter{Name: "room:1"}, established)
			b.SubscriptionsDone("other", link, 2, true)
			b.subscribe(fanout.Filter{Name: "room:2"}, waiting)
			c.happens(b, in, link)
			if !established.established || established.interrupted != c.want {
				t.Errorf("established %v, interrupted %v, want %v", established.established, established.interrupted, c.want)
			}
			if waiting.interrupted {
				t.Error("a subscription was interrupted before it was established")
			}
		})
	}
}

func TestDroppedDeliveriesAreReportedOnce(t *testing.T) {
	b := newBench(t, member("other", joining))
	link := &wire{full: true}
	b.LinkUp("other", link)
	b.HandlePeerState(b.accept("other", &relay{}), &meshv1.PeerRequest{Subscriptions: &meshv1.Subscriptions{Seq: 1, Prefixes: []string{""}}})
	count := func() (n int) {
		for _, m := range link.controls {
			if m.GetMissed() {
				n++
			}
		}
		return n
	}
	for _, full := range []bool{true, true, false, true} {
		link.full = full
		b.publish("room:1")
	}
	if count() != 2 {
		t.Errorf("reported %d times for two bursts", count())
	}
}

// Regression test: every Subscribe sent all subscriptions to all peers.
func TestPeersGetChangesOfSubscriptions(t *testing.T) {
	b, far := newBench(t, member("other", joining)), newBench(t)
	in := far.accept("self", &relay{})
	link := &wire{}
	b.LinkUp("other", link)
	sent := 0
	carry := func() (names int) {
		for _, m := range link.controls[sent:] {
			s := m.GetSubscriptions()
			names += len(s.GetTopics()) + len(s.GetPrefixes()) + len(s.GetRemovedTopics()) + len(s.GetRemovedPrefixes())
			far.HandlePeerState(in, &meshv1.PeerRequest{Subscriptions: s})
		}
		sent = len(link.controls)
		return names
	}
	var all []*fanout.Subscription
	for i := range 12_000 {
		all = append(all, b.subscribe(fanout.Filter{Name: fmt.Sprint("room:", i%6000), Prefix: i%2 == 0}, &listener{}))
	}
	if n := carry(); n != 6000 {
		t.Errorf("sent %d names for 6000 different subscriptions", n)
	}
	link = &wire{}
	sent = 0
	b.LinkUp("other", link)
	if n := carry(); n != 6000 || len(link.controls) < 3 {
		t.Errorf("a new link got %d names in %d messages", n, len(link.controls))
	}
	receivers := func(topic string) int { return len(far.Topic(topic).Receivers) }
	if receivers("room:1") != 1 || receivers("room:5999") != 1 || receivers("lobby") != 0 {
		t.Error("the peer has other subscriptions")
	}
	for i, s := range all {
		if i != 1 && i != 6001 {
			b.Unsubscribe(s)
		}
	}
	if carry(); receivers("room:1") != 1 || receivers("room:5999") != 0 {
		t.Error("the peer still has subscriptions that ended")
	}
}

func TestSubscriptionsAreBounded(t *testing.T) {
	b := newBench(t)
	var last *fanout.Subscription
	for range exchange.MaxSubscriptions {
		last = b.subscribe(fanout.Filter{Name: "room:1", Prefix: true}, &quietSink{})
	}
	if _, err := b.Subscribe(fanout.Filter{Name: "room:1"}, &quietSink{}); !errors.Is(err, exchange.ErrSubscriptions) {
		t.Errorf("above the maximum: %v", err)
	}
	b.Unsubscribe(last)
	b.subscribe(fanout.Filter{Name: "room:1"}, &quietSink{})
}
