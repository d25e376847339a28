package server

import (
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/queue"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

func TestQueueOfAnEdgeHasRoomForOneStateOfEachTopic(t *testing.T) {
	const topics = 100
	var kicked error
	p := &edgePort{kick: func(err error) { kicked = err }, out: queue.New(10*changeBytes, edgeMessage.cost)}

	now := time.Unix(1e9, 0)
	l := store.New(store.DefaultLimits(), now)
	p.edge, _, _ = l.Attach(&meshv1.TrackHello{Edge: "a", Incarnation: 1}, p, now)
	l.Announced(p.edge, 1, now)
	now = now.Add(store.SyncTimeout)
	watchAll := func() {
		for i := range topics {
			l.Change(p.edge, &meshv1.TrackChange{Topic: "room:" + strconv.Itoa(i), Watch: 1}, now)
		}
	}

	for range 2 {
		watchAll()
		if sent := len(p.pack(p.out.Take(nil)).GetUpdates()); sent != topics || kicked != nil {
			t.Fatalf("got %d states and the error %v, want %d and none", sent, kicked, topics)
		}
	}

	watchAll()
	watchAll()
	if kicked == nil {
		t.Error("an edge that does not read keeps its stream")
	}
}
