package exchange_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// gatedPeer is the stream of a peer, and a subscription with a gate.
type gatedPeer struct {
	publish.Origin
	quietSink

	got []string
}

func (g *gatedPeer) Deliver(b *meshv1.Broadcast) bool {
	g.got = append(g.got, b.GetEvent())
	return true
}

// connect opens both streams of a peer.
func (b *bench) connect(id string, origin publish.Origin) (*exchange.Inbound, *wire) {
	link := &wire{}
	b.LinkUp(id, link)
	in := b.accept(id, origin)
	b.HandlePeerState(in, &meshv1.PeerRequest{Edges: &meshv1.AttachedEdges{}})
	return in, link
}

func TestCutDividesTheDeliveriesOfAPeer(t *testing.T) {
	for name, pass := range map[string]func(*bench, *exchange.Inbound){
		"its mark": func(b *bench, in *exchange.Inbound) {
			b.HandlePeerState(in, &meshv1.PeerRequest{Cuts: []uint64{7}})
		},
		"the end of its stream": func(b *bench, in *exchange.Inbound) { b.Dismiss(in) },
	} {
		b, g := newBench(t, member("peer", ready)), &gatedPeer{quietSink: quietSink{fanout.Gate{Shut: true}}}
		in, _ := b.connect("peer", g)
		b.subscribe(fanout.Filter{Name: "t"}, g)
		g.gate.OpenAt(7)
		b.DeliverFrom(in, &meshv1.Broadcast{Topic: "t", Event: "before"})
		pass(b, in)
		b.DeliverFrom(in, &meshv1.Broadcast{Topic: "t", Event: "after"})
		if want := []string{"after"}; !slices.Equal(g.got, want) {
			t.Errorf("%s: got %q, want %q", name, g.got, want)
		}
	}
}

// joiningBench returns a router that reaches half of the store, and has not joined its ready peer yet.
func joiningBench(t *testing.T) (*bench, *ownership.Status) {
	t.Helper()
	status := &ownership.Status{Reach: func() ownership.Reach { return ownership.Reach{Needed: true, Percent: 50} }}
	b := newBench(t)
	b.Exchange = exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return b.now }, Status: status})
	b.SetMembers([]*meshv1.Member{member("self", joining), member("peer", ready)})
	return b, status
}

func TestJoiningRouterCarriesOnAnAbsence(t *testing.T) {
	b, status := joiningBench(t)
	in, _ := b.connect("peer", b)
	absent := &meshv1.AbsentRouter{Id: "x", Incarnation: 1, Serving: true, Fleet: 3, Age: durationpb.New(time.Minute)}
	absence := &meshv1.Absence{Absent: []*meshv1.AbsentRouter{absent}}
	b.HandlePeerState(in, &meshv1.PeerRequest{Absence: absence})
	if got := status.Absence().Routers; !slices.Equal(got, []string{"x"}) {
		t.Errorf("it awaits %q, want x", got)
	}
	_, link := b.connect("other", b)
	if !slices.ContainsFunc(link.controls, func(m *meshv1.PeerRequest) bool { return m.GetAbsence() != nil }) {
		t.Errorf("a new peer got %v, want the absence", link.controls)
	}
}

func TestPeersCompareTheirReachOfTheStore(t *testing.T) {
	b, status := joiningBench(t)
	in, link := b.connect("peer", b)
	reports := func(m *meshv1.PeerRequest) bool { return m.GetStoreReach().GetPercent() == 50 }
	if !slices.ContainsFunc(link.controls, reports) {
		t.Errorf("the peer got %v, want a reach of 50", link.controls)
	}
	for _, percent := range []uint32{50, 100} {
		b.HandlePeerState(in, &meshv1.PeerRequest{StoreReach: &meshv1.StoreReach{Percent: percent}})
		if got := status.StandsBy(); got != (percent > 50) {
			t.Errorf("the peer reaches %d%%: it stands by: %t, want %t", percent, got, !got)
		}
	}
}
