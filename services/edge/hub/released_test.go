package hub_test

import (
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/hub"
)

func TestAfterNeedsAllBroadcastsOnOnePage(t *testing.T) {
	at := func(offset uint64) channel.Position { return channel.Position{Epoch: 1, Offset: offset} }
	for _, c := range []struct {
		since, last uint64
		n           int
		complete    bool
	}{{4, 4, 0, true}, {3, 4, 1, true}, {2, 4, 2, true}, {1, 4, 0, false}, {2, 5, 0, false}} {
		page := &hub.Page{Last: at(c.last), Broadcasts: []channel.Broadcast{{Position: at(3)}, {Position: at(4)}}}
		if n, complete := page.After(at(c.since)); n != c.n || complete != c.complete {
			t.Errorf("got %d and %t, want %+v", n, complete, c)
		}
	}
}
