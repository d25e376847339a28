package exchange_test

import (
	"slices"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/route"
)

// remote is the other end of both streams of the peer "other".
type remote struct {
	relay

	b    *bench
	link *wire
	in   *exchange.Inbound
}

func (r *remote) linkUp() {
	r.link = &wire{}
	r.b.LinkUp("other", r.link)
}

// connect opens the peer's own stream, with the topics of its backends.
func (r *remote) connect(topics ...string) {
	r.in = r.b.accept("other", r)
	r.b.HandlePeerState(r.in, &meshv1.PeerRequest{Subscriptions: &meshv1.Subscriptions{Seq: 1, Topics: topics}})
	r.b.HandlePeerState(r.in, edges())
}

func (r *remote) acknowledge() {
	var seq uint64
	for _, m := range r.link.controls {
		seq = max(seq, m.GetSubscriptions().GetSeq())
	}
	r.b.SubscriptionsDone("other", r.link, seq, true)
}

// gapless is a sink that takes nothing after an interruption, like that of a backend.
type gapless struct{ listener }

func (g *gapless) Deliver(b *meshv1.Broadcast) bool { return g.interrupted || g.listener.Deliver(b) }

// duringAnOutage returns a peer that is ready but unreachable, and a subscription that began without it.
func duringAnOutage(t *testing.T) (*remote, *gapless) {
	t.Helper()
	peer := &remote{b: newBench(t, member("other", ready))}
	peer.b.LinkDown("other", nil)

	sink := &gapless{}
	peer.b.subscribe(fanout.Filter{Name: "room:1"}, sink)
	if !sink.established {
		t.Fatal("the subscription waits for an unreachable router")
	}
	return peer, sink
}

// The peer has ordered messages without the filter, and its deliveries overtake its acknowledgement.
func TestNoDeliveryOfAReturningRouterPrecedesTheInterruption(t *testing.T) {
	peer, sink := duringAnOutage(t)
	peer.connect()
	peer.linkUp()

	peer.b.DeliverFrom(peer.in, &meshv1.Broadcast{Topic: "room:1", Event: "e"})
	if !sink.interrupted || len(sink.got) > 0 {
		t.Errorf("got %v after a gap, interrupted: %t", sink.got, sink.interrupted)
	}
}

// The peer drops deliveries until its own stream is open, and nothing would report that later.
func TestSubscriptionWaitsForBothStreamsOfAReturningRouter(t *testing.T) {
	peer, _ := duringAnOutage(t)
	peer.linkUp()
	peer.acknowledge()

	next := &gapless{}
	peer.b.subscribe(fanout.Filter{Name: "room:1"}, next)
	if next.established {
		t.Fatal("established before the peer can deliver")
	}

	peer.connect()
	peer.b.DeliverFrom(peer.in, &meshv1.Broadcast{Topic: "room:1", Event: "e"})
	if !next.established || !slices.Equal(next.got, []string{"room:1"}) {
		t.Errorf("got %v, established: %t", next.got, next.established)
	}
}

func TestBrokenStreamOfARouterThatWaitsForItsEdgesInterrupts(t *testing.T) {
	peer, _ := duringAnOutage(t)
	peer.b.attach("an edge that the peer lacks")
	peer.linkUp()
	peer.connect()
	peer.acknowledge()

	next := &gapless{}
	peer.b.subscribe(fanout.Filter{Name: "room:1"}, next)
	peer.b.Dismiss(peer.in)
	if !next.established || !next.interrupted {
		t.Errorf("established: %t, interrupted: %t", next.established, next.interrupted)
	}
}

// A peer does not interrupt its subscriptions when the streams of a leaving router end.
func TestLeavingRouterAcknowledgesOnlyFloodsThatSubscribersHave(t *testing.T) {
	nothing := func(*remote) {}
	linkDown := func(r *remote) { r.b.LinkDown("other", r.link) }
	relink := func(r *remote) {
		linkDown(r)
		r.linkUp()
		r.acknowledge()
	}
	dismiss := func(r *remote) { r.b.Dismiss(r.in) }

	for name, c := range map[string]struct {
		subscribed    string
		before, after func(*remote) // the flood
		accepted      bool
	}{
		"the peer confirms":           {"room:1", nothing, (*remote).acknowledge, true},
		"the peer needs other topics": {"room:2", nothing, linkDown, true},
		"the peer is silent":          {"room:1", nothing, nothing, false},
		"the link breaks":             {"room:1", nothing, linkDown, false},
		"the link is replaced":        {"room:1", nothing, relink, false},
		"the link was broken":         {"room:1", linkDown, nothing, false},
		"the filters were lost":       {"room:1", dismiss, nothing, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, member("other", ready), member("late", joining))
			peer := &remote{b: b}
			peer.linkUp()
			peer.connect(c.subscribed)
			b.SetMembers([]*meshv1.Member{member("other", ready), member("late", joining), member("self", leaving)})
			b.HandOver()
			b.after(ownership.ReleaseTimeout)

			message := &meshv1.Publish{Seq: 1, Broadcast: &meshv1.Broadcast{Topic: "room:1", Event: "e"}}
			b.Forward(b.accept("late", b), message)
			c.before(peer)
			b.after(route.ParkTime)
			c.after(peer)
			b.after(2 * ownership.ReleaseTimeout)

			outcome, ended := b.ends[1]
			if !ended || (outcome.Error == 0) != c.accepted || outcome.Uncertain == c.accepted {
				t.Errorf("got %+v, ended: %t, want accepted: %t", outcome, ended, c.accepted)
			}
		})
	}
}
