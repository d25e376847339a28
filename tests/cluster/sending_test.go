package cluster

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// TestSendingUnderFaults runs the episodes of [TestContinuityUnderFaults] while pages call send of
// clients/js. One room has a handler. The histories are long enough to know every key.
//
// Some seeds often fail. In 7126, a backlog with four slow messages outlasts [repairTime]. The others meet exceptions
// of docs/reference/delivery-exceptions.md, which the checker does not excuse:
//
//   - In 33 and 7153, Redis loses a history with its keys, so a retry is published again. A subscriber without cursors
//     has begun after the original, and takes the repetition for a swapped message.
//   - In 26, 27 and 423, a router has no history for the topic. So a retry is published again, or the messages of a
//     router that returns from a partition follow later ones.
func TestSendingUnderFaults(t *testing.T) {
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 8))
		l := layout{stores: pick(r, oneSite, withRedis), size: size{seed: seed, routers: 1 + r.IntN(3), edges: 2, history: 2000, ttl: time.Hour}}
		handled := namespace.Namespace{
			Topics: rooms[2], Join: namespace.JoinOpen, Push: namespace.PushHandler, Handler: handlerAddress,
			History: namespace.History{Size: l.history, TTL: l.ttl},
		}
		handled.SetDefaults()
		l.more = []namespace.Namespace{handled}
		t.Logf("stores %q, %d routers", l.stores, l.routers)
		p.run(t, l, func(w *world) {
			context.AfterFunc(w.ctx, w.network.serveHandler(relaying{}))
			s := w.sites[0]
			pages := []*page{s.openPage("websocket", rooms[1:]...), s.openPage("longpoll", rooms[1:]...)}
			s.openStream(rooms...)
			w.verify()
			for range 2 {
				stop := keepSending(r, pages)
				(&episode{world: w, site: s}).run()
				s.restartEdge(pick(w.random, s.edges...))
				stop()
				w.verify()
			}
		})
	})
}

// keepSending lets the pages send bursts, so that several messages wait for their replies.
func keepSending(r *rand.Rand, pages []*page) (stop func()) {
	ctx, cancel := context.WithCancel(pages[0].browser.world.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for bursts := 0; ctx.Err() == nil && bursts < 60; bursts++ {
			p, topic := pick(r, pages...), pick(r, rooms[1:]...)
			for range 3 {
				p.submit(topic)
			}
			time.Sleep(time.Duration(r.IntN(600)) * time.Millisecond) // virtual time
		}
	})
	return func() { cancel(); running.Wait() }
}

func (p *page) submit(topic string) {
	n := p.browser.world.checker.Publish(checker.Message{Topic: topic, Source: p.name, Sender: p.name})
	p.do(event{Kind: "submit", Topic: topic, N: n})
}

// relaying is a slow handler that broadcasts each push. For a few messages, it always needs longer than its timeout.
type relaying struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (relaying) Push(_ context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	work := 80 * time.Millisecond
	if strings.HasSuffix(req.GetPayload().GetJson(), "17}") {
		work = 8 * time.Second
	}
	time.Sleep(work) // virtual time
	return &handlerv1.PushResponse{
		Reply: &handlerv1.Reply{}, Broadcasts: []*handlerv1.Broadcast{{Event: &handlerv1.Event{Name: req.GetEvent(), Payload: req.GetPayload()}}},
	}, nil
}
