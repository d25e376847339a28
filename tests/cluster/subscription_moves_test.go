package cluster

import (
	"context"
	"testing"
	"time"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// hop takes one subscription from router to router. It closes a stream only after it has read the next one, because a
// subscription ends with its last stream.
func (b *backends) hop(name string, routers ...*routerNode) {
	b.t.Helper()
	var stubs []routerv1.RouterServiceClient
	for _, r := range routers {
		stubs = append(stubs, b.stub(r.grpc))
	}

	b.add(name, func(f *follower) {
		token, closePrevious := "", func() {}
		defer func() { closePrevious() }()

		for turn := 0; b.ctx.Err() == nil; turn++ {
			ctx, cancel := context.WithCancel(b.ctx)
			stream, err := stubs[turn%len(stubs)].Subscribe(ctx, requestFor(token, allTopics...))
			if err == nil {
				token = f.readBriefly(stream, token)
			}

			closePrevious()
			closePrevious = cancel
		}
	})
}

// readBriefly records the confirmation of a stream, and its responses for at least 5 ms. It returns the last token.
func (f *follower) readBriefly(stream routerv1.RouterService_SubscribeClient, token string) string {
	var confirmed time.Time
	for confirmed.IsZero() || time.Since(confirmed) < 5*time.Millisecond {
		r, err := stream.Recv()
		if err != nil {
			break
		}

		token = f.record(r)
		if r.GetSubscribed() != nil {
			confirmed = time.Now()
		}
	}
	return token
}

// A router that has released its topics still floods the publishes of peers that have not heard of its stop.
func TestSubscriptionThatMovesWhileAThirdRouterLeavesGetsEachMessageOnce(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		withBackends(t, size{seed: seed, routers: 5}, func(b *backends) {
			b.hop("stub", b.routers[3], b.routers[4])
			b.publish(5 * time.Millisecond)
			for range 3 {
				time.Sleep(200 * time.Millisecond) // virtual time
				b.timeOfStop(b.routers[0])
			}
			b.verify()
		})
	})
}

// The cut waits for the mark of a leaving router until its stream times out, which is within the time for a move.
func TestSubscriptionMovesWhileALeavingRouterIsFrozen(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		withBackends(t, size{seed: seed, routers: 3}, func(b *backends) {
			leaver, holder, taker := b.routers[0], b.routers[1], b.routers[2]
			b.first(taker, requestFor("", "room:*")) // the filter needs no acknowledgement later, so only the cut waits
			subscribed, _ := b.first(holder, requestFor("", "room:*"))

			leaver.cancel()
			time.Sleep(150 * time.Millisecond) // virtual time: it is leaving, and still has its streams
			b.pause(slowProcess{leaver.id, leaver.host, leaver.gossip}, 30*time.Second)

			got, _ := b.first(taker, requestFor(subscribed.GetResumeToken(), "room:*"))
			if !got.GetSubscribed().GetContinued() {
				t.Errorf("got %v, want it continued", got)
			}
		})
	})
}
