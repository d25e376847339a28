package exchange_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// edges returns the message in which a peer reports its attached edges.
func edges(ids ...string) *meshv1.PeerRequest {
	m := &meshv1.AttachedEdges{}
	for _, id := range ids {
		m.Edges = append(m.Edges, &meshv1.Hello{Id: id, Incarnation: 1})
	}
	return &meshv1.PeerRequest{Edges: m}
}

// routers returns the ids of the ready routers in the current view.
func (b *bench) routers() (ids []string) {
	for _, m := range b.View().GetMembers() {
		if m.GetState() == ready {
			ids = append(ids, m.GetId())
		}
	}
	return ids
}

// Regression test: a disconnected router returned as ready and ordered messages before
// its edges were attached again.
func TestRouterThatReturnsOwnsNothingBeforeItHasEveryEdge(t *testing.T) {
	both := []string{"other", "self"}
	for name, c := range map[string]struct {
		returns func(b *bench, in *exchange.Inbound)
		want    []string
	}{
		"it has not reported its edges": {func(*bench, *exchange.Inbound) {}, []string{"self"}},
		"it misses an edge":             {func(b *bench, in *exchange.Inbound) { b.HandlePeerState(in, edges("a")) }, []string{"self"}},
		"it has every edge":             {func(b *bench, in *exchange.Inbound) { b.HandlePeerState(in, edges("a", "b")) }, both},
		"its edges reconnect one after the other": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a"))
			b.HandlePeerState(in, edges("a", "b"))
		}, both},
		"the missing edge ends": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a"))
			b.Detach(b.edge("b"))
		}, both},
		"an edge stays missing": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a"))
			b.after(ownership.RejoinTime)
		}, both},
		"this router misses an edge": {func(b *bench, in *exchange.Inbound) { b.HandlePeerState(in, edges("a", "b", "c")) }, []string{"other"}},
		"the edge that this router missed attaches": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a", "b", "c"))
			b.attach("c")
		}, both},
		"the edge that this router misses ends": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a", "b", "c"))
			b.HandlePeerState(in, edges("a", "b"))
		}, both},
		"the edge that this router misses does not attach": {func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, edges("a", "b", "c"))
			b.after(ownership.RejoinTime)
		}, both},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, member("other", ready))
			link := &wire{}
			b.LinkUp("other", link)
			b.attach("a")
			b.attach("b")
			b.LinkDown("other", link)
			b.LinkUp("other", link)
			c.returns(b, b.accept("other", &relay{}))
			if got := b.routers(); !slices.Equal(got, c.want) {
				t.Errorf("the view has %v, want %v", got, c.want)
			}
		})
	}
}

// Such a router may still miss messages, so a stopping one has to choose another successor.
func TestRouterThatWasCutOffAdoptsNoSubscriptionBeforeItHasEveryEdge(t *testing.T) {
	for state, listed := range map[ownership.State]meshv1.State{
		ownership.StateReady: ready, ownership.StateStandby: joining,
	} {
		b, status := joiningBench(t)
		status.Enter(state)
		b.SetMembers([]*meshv1.Member{member("self", listed), member("peer", ready)})
		link := &wire{}
		b.LinkUp("peer", link)
		before := status.Settled()
		b.LinkDown("peer", link)
		b.LinkUp("peer", link)
		b.HandlePeerState(b.accept("peer", &relay{}), edges("a"))
		returning := status.Settled()
		b.attach("a")
		if got, want := [...]bool{before, returning, status.Settled()}, [...]bool{true, false, true}; got != want {
			t.Errorf("state %d: it adopts before the cut, without the edge and with it: got %t, want %t", state, got, want)
		}
	}
}

// edge returns the handle of an attached edge, by attaching it again.
func (b *bench) edge(id string) *exchange.Edge {
	e, _ := b.attach(id)
	return e
}

func TestEdgeThatLostItsStreamMissesNothing(t *testing.T) {
	b := newBench(t)
	e, _ := b.attach("a")
	b.announce(e, "room:1")
	b.publish("room:1")
	e.StreamLost()
	b.publish("room:1")
	b.after(fanout.AwayTime - time.Second)
	b.publish("room:1")
	if _, stream := b.attach("a"); len(stream.got) != 3 {
		t.Errorf("the next stream got %v", stream.got)
	}
	b.after(fanout.AwayTime)
	if n := b.Stats().Edges; n != 1 {
		t.Errorf("%d edges after the next stream", n)
	}

	b.edge("a").StreamLost()
	b.after(fanout.AwayTime)
	if _, stream := b.attach("a"); len(stream.got) != 0 {
		t.Errorf("a stream that came too late got %v", stream.got)
	}
}

// The deliveries of a disconnected edge are buffered even after the edge no longer counts
// as attached.
func TestNothingWaitsForAnEdgeThatIsAway(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	e, _ := b.attach("a")
	b.announce(e, b.topicOf("self"))
	e.StreamLost()
	b.after(fanout.KeepTime)
	last := link.controls[len(link.controls)-1]
	if changes := last.GetEdgeChanges(); len(changes) != 1 || changes[0].GetAttached() {
		t.Errorf("the peer received %v", last)
	}
	topics, _ := b.Topics("", "", 10)
	if s := b.Stats(); s.Edges != 0 || s.EdgeInterests != 0 || len(b.Edges()) != 0 || len(topics) != 0 || b.Tick() {
		t.Errorf("it counts as attached: %+v, %v, topics %v", s, b.Edges(), topics)
	}
	if got := b.Topic(b.topicOf("self")).Receivers; len(got) != 0 {
		t.Errorf("receivers %v", got)
	}
	b.SetMembers([]*meshv1.Member{member("other", ready), member("third", ready), member("self", ready)})
	if link.released() != b.View().GetHash() {
		t.Error("a fence waits for it")
	}
}

// While an edge has no stream to this router, its clients may join other topics. The edge
// registers them with the owners in its own view.
func TestRowsOfALostEdgeAreOutdatedByAnotherView(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	b.HandlePeerState(b.accept("other", &relay{}), edges("a"))
	e, _ := b.attach("a")
	b.announce(e)
	topic := b.topicOf("self")
	e.StreamLost()
	b.after(time.Second)
	b.LinkDown("other", link)
	b.LinkUp("other", link)
	b.after(time.Second)
	b.want(b.publish(topic), "by self")
	if _, stream := b.attach("a"); !slices.Equal(stream.got, []string{topic}) {
		t.Errorf("got %v, want %s", stream.got, topic)
	}
}

// Regression test: a router that was stopped for ten seconds ordered the messages that
// had waited in its sockets, although its topics had another owner.
func TestRouterThatHungJoinsAgain(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	b.HandlePeerState(b.accept("other", &relay{}), edges("a"))
	_, stream := b.attach("a")
	topic := b.topicOf("self")
	b.after(time.Second)
	b.want(b.publish(topic), "by self")

	b.now = b.now.Add(10 * time.Second)
	seq := b.publish(topic)
	b.want(seq, "waits")
	select {
	case <-b.Hung():
	default:
		t.Error("the streams are not reopened")
	}
	b.LinkUp("other", link)
	b.after(time.Second)
	b.want(seq, "waits")
	b.HandlePeerState(b.accept("other", &relay{}), edges("a"))
	b.after(time.Second)
	b.want(seq, "by self")
	if len(stream.got) != 2 {
		t.Errorf("the edge got %v", stream.got)
	}
}

func TestRouterWithoutPeersContinuesAfterAPause(t *testing.T) {
	b := newBench(t)
	b.now = b.now.Add(time.Minute)
	b.want(b.publish("room:1"), "by self")
}

func TestSuspendedMachineIsNoticed(t *testing.T) {
	now, suspended := time.Unix(1e9, 0), time.Hour // the clock stops while the machine is suspended
	x := exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return now }, Suspended: func() time.Duration { return suspended }})
	hung := func() bool {
		select {
		case <-x.Hung():
			return true
		default:
			return false
		}
	}
	for _, c := range []struct {
		time time.Duration
		want bool
	}{{exchange.IdleInterval, false}, {time.Hour, true}, {exchange.IdleInterval, false}} {
		suspended += c.time
		if x.Tick(); hung() != c.want {
			t.Errorf("suspended for %s: noticed %v, want %v", c.time, !c.want, c.want)
		}
	}
}

func TestFenceWaitsForTheNextStreamOfAnEdge(t *testing.T) {
	b := newBench(t, member("other", ready))
	link := &wire{}
	b.LinkUp("other", link)
	e, _ := b.attach("a")
	b.SetMembers([]*meshv1.Member{member("other", ready), member("third", ready), member("self", ready)})
	e.StreamLost()
	next, stream := b.attach("a")
	if link.released() == b.View().GetHash() {
		t.Error("released although the edge may miss a message")
	}
	next.Fenced(stream.fences[0])
	if link.released() != b.View().GetHash() {
		t.Error("not released")
	}
}

// Regression test: the earlier process resumed for a moment, and the peers ignored the
// later process from then on.
func TestEarlierProcessOfARouterIsRejected(t *testing.T) {
	hello := func(incarnation uint64) *meshv1.Hello { return &meshv1.Hello{Id: "other", Incarnation: incarnation} }
	b := newBench(t, member("other", ready))
	old, next := &relay{}, &relay{}
	if _, _, err := b.Accept(hello(1), old); err != nil {
		t.Fatal(err)
	}
	in, replaced, err := b.Accept(hello(2), next)
	if err != nil || replaced != old {
		t.Fatal(replaced, err)
	}
	if _, _, err := b.Accept(hello(1), old); !errors.Is(err, exchange.ErrEarlierIncarnation) {
		t.Errorf("the earlier process was accepted: %v", err)
	}
	b.HandlePeerState(in, &meshv1.PeerRequest{Subscriptions: &meshv1.Subscriptions{Seq: 1, Topics: []string{"room:1"}}})
	if got := b.Topic("room:1").Receivers; len(got) != 1 {
		t.Errorf("the later process is ignored: receivers %v", got)
	}
	b.Dismiss(in)
	if _, _, err := b.Accept(hello(0), old); !errors.Is(err, exchange.ErrEarlierIncarnation) {
		t.Errorf("accepted although gossip lists a later process: %v", err)
	}
}

// Regression test: gossip had listed another process with the id of this router. When
// that process ended, the router ordered messages immediately. Its edges had
// disconnected, so no client received these messages.
func TestRouterThatWasReplacedOwnsNothingBeforeItHasEveryEdge(t *testing.T) {
	b := newBench(t, member("other", ready))
	b.LinkUp("other", &wire{})
	b.HandlePeerState(b.accept("other", &relay{}), edges("a"))
	b.attach("a")
	b.SetMembers([]*meshv1.Member{member("other", ready)})
	b.SetMembers([]*meshv1.Member{member("other", ready), member("self", ready)})
	if got := b.routers(); len(got) > 0 || len(b.Edges()) > 0 {
		t.Errorf("ready routers %v, edges %v", got, b.Edges())
	}
	select {
	case <-b.Hung():
	default:
		t.Error("its streams are not reopened")
	}
	b.LinkUp("other", &wire{})
	b.HandlePeerState(b.accept("other", &relay{}), edges("a"))
	if got := b.routers(); slices.Contains(got, "self") {
		t.Errorf("ready routers %v without the edge", got)
	}
	b.attach("a")
	if got := b.routers(); !slices.Equal(got, []string{"other", "self"}) {
		t.Errorf("ready routers %v", got)
	}
}

func TestOnlyASoleRouterIgnoresAPause(t *testing.T) {
	for _, sole := range []bool{true, false} {
		now, suspended := time.Unix(1e9, 0), time.Duration(0)
		x := exchange.New(exchange.Options{
			ID: "self", Now: func() time.Time { return now }, Suspended: func() time.Duration { return suspended },
			Status: &ownership.Status{Sole: sole, Reach: func() (none ownership.Reach) { return none }},
		})
		now, suspended = now.Add(time.Minute), time.Hour
		x.Tick()
		if rejoins := len(x.Hung()) > 0; rejoins == sole {
			t.Errorf("sole %v: got rejoins %v, want %v", sole, rejoins, !sole)
		}
	}
}
