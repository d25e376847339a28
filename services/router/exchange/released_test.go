package exchange_test

import (
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
)

func TestDetachRemovesAnEdgeAtOnce(t *testing.T) {
	b := newBench(t)
	e, stream := b.attach("a")
	b.announce(e, "t")
	b.Detach(e)
	b.Detach(e)
	b.publish("t")
	if len(stream.got) > 0 || len(b.Edges()) > 0 {
		t.Errorf("got the deliveries %q and the edges %v, want none", stream.got, b.Edges())
	}
}

func TestDeliverFromPeerPassesACompleteCut(t *testing.T) {
	b, g := newBench(t, member("peer", ready)), &gatedPeer{gate: fanout.Gate{Shut: true}}
	in, _ := b.connect("peer", g)
	b.subscribe(exchange.Filter{Name: "t"}, g)
	g.gate.Expect(7)
	b.HandlePeerState(in, &meshv1.PeerRequest{Cuts: []uint64{7}})
	b.DeliverFromPeer(&meshv1.Broadcast{Topic: "t", Event: "e"})
	if want := []string{"e"}; !slices.Equal(g.got, want) {
		t.Errorf("got %q, want %q", g.got, want)
	}
}

func TestPublishFromSiteContinuesOnlyAtTheOwner(t *testing.T) {
	b := newBench(t, member("peer", ready))
	for _, owner := range []string{"self", "peer"} {
		b.PublishFromSite(keyed(b.topicOf(owner), "key", "west"))
		if got := b.Stats().Publishes[exchange.FromSite]; got != 1 {
			t.Errorf("%d publishes after that to a topic of %s, want 1", got, owner)
		}
	}
}

func TestHistoryAndInterestsShowALog(t *testing.T) {
	b := newBench(t)
	b.SetHistories(all, &meshv1.HistoryRules{Topics: 1})
	b.publish("log")
	if page, _ := b.History(&meshv1.ReadHistoryRequest{Topic: "log", Latest: 1}); len(page.GetMessages()) != 1 {
		t.Errorf("got %v, want one message", page)
	}
	b.announce(b.edge("a"), "joined")
	var want [ring.Groups]bool
	want[ring.Group("log")], want[ring.Group("joined")] = true, true
	if got := b.Interests(); got != want {
		t.Errorf("got the groups %v, want %v", got, want)
	}
}
