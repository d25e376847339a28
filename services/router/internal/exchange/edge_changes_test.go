package exchange_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
)

// bytesOfARollingRestart returns what a router sends to one peer while each of its edges restarts.
func bytesOfARollingRestart(t *testing.T, count int) (bytes int) {
	t.Helper()
	b := newBench(t, member("other", ready))
	var all []*exchange.Edge
	for i := range count {
		e, _ := b.attach(fmt.Sprintf("old-%03d", i))
		all = append(all, e)
	}

	link := &wire{}
	b.LinkUp("other", link)
	link.controls = nil
	for i, e := range all {
		e.Interest(&meshv1.Interest{Stopping: true})
		e.StreamLost()
		b.attach(fmt.Sprintf("new-%03d", i))
	}
	b.after(fanout.AwayTime)

	for _, m := range link.controls {
		bytes += proto.Size(m)
	}
	return bytes
}

func TestRestartOfAnEdgeCostsPeersTheSameInALargerFleet(t *testing.T) {
	small, large := bytesOfARollingRestart(t, 10), bytesOfARollingRestart(t, 100)
	if small == 0 || large > 11*small {
		t.Errorf("10 edges cost %d bytes, and 100 cost %d", small, large)
	}
}

// Neither peer has an edge of its own. The link to the second one is new at each step, so it gets the whole list.
func TestChangesOfEdgesTellAPeerWhatAListDoes(t *testing.T) {
	b := newBench(t, member("changes", joining), member("list", joining))
	first, _ := b.attach("first")
	changes := &wire{}
	b.LinkUp("changes", changes)

	expect := func(step string, attached bool, awaited ...string) {
		t.Helper()
		list := &wire{}
		b.LinkUp("list", list)

		for name, link := range map[string]*wire{"changes": changes, "a list": list} {
			peer := newBench(t, member("sender", ready))
			peer.LinkUp("sender", &wire{})
			in := peer.accept("sender", &relay{})
			for _, m := range link.controls {
				peer.HandlePeerState(in, &meshv1.PeerRequest{Edges: m.GetEdges(), EdgeChanges: m.GetEdgeChanges()})
			}

			if got := peer.SlowEdges().Missing; !slices.Equal(got, awaited) || peer.Prepared() == attached {
				t.Errorf("%s, with %s: awaits %v, prepared: %t", step, name, got, peer.Prepared())
			}
		}
	}

	second, _ := b.attach("second")
	expect("both are attached", true, "first", "second")

	first.Interest(&meshv1.Interest{Stopping: true})
	expect("one stops", true, "second")

	first.StreamLost()
	second.StreamSilent()
	second.StreamLost()
	b.after(2 * fanout.KeepTime)
	expect("the other is silent", false, "second")

	b.after(fanout.AwayTime)
	expect("both are detached", false)

	b.attach("first")
	expect("one returns", true, "first")
}
