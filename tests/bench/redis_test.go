//go:build bench && linux

package bench

import (
	"fmt"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/cmd/skein/bench"
	"github.com/skein-mesh/skein/pkg/rpc"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/redistest"
)

// storeCost is the result of a load with one store. The CPU times are for one operation, in microseconds.
type storeCost struct {
	perSecond float64
	all       float64 // of Skein and Redis
	redis     float64
}

// inBothStores runs a load on two edges and two routers, with histories in memory and then in Redis.
// operation and operations name what the load counts.
func inBothStores(operation, operations, rules string, run func(*testing.T, *server) storeCost) load {
	return func(t *testing.T, c contender) []figure {
		if c.folder == "" {
			return nil
		}
		var memory, stored storeCost
		t.Run("memory", func(t *testing.T) { memory = run(t, twoOfEach(t, c, rules)) })
		t.Run("redis", func(t *testing.T) {
			redis := redistest.Start(t)
			s := twoOfEach(t, c, rules+"history_store: "+redis.Address())
			s.redis = redis.Process.Pid
			stored = run(t, s)
		})
		if t.Failed() {
			return nil
		}
		return []figure{
			{name: "memory: " + operations + "/s", value: memory.perSecond},
			{name: "Redis: " + operations + "/s", value: stored.perSecond},
			{name: "rate with Redis / in memory", value: stored.perSecond / memory.perSecond},
			{name: "memory: CPU per " + operation + ", us", value: memory.all},
			{name: "Redis: CPU per " + operation + ", us", value: stored.all},
			{name: "of that in Redis itself, us", value: stored.redis},
			{name: "CPU with Redis / in memory", value: stored.all / memory.all},
		}
	}
}

// notifications publishes over HTTP to topics with one subscriber each. Their histories are full, so each
// publish also removes a message.
func notifications() load {
	const size = 10
	rules := fmt.Sprintf("namespaces: [{topics: 'room:*', history: {size: %d}}]\n", size)
	return inBothStores("publish", "publishes", rules, func(t *testing.T, s *server) storeCost {
		a := connect(t, population{
			Edges: s.listen, Sockets: sized(backendTopics), PerTopic: 1, Joins: 1, Concurrency: 64, Resume: true,
		})
		call := overHTTP(t, s)
		a.broadcast(t, size, call)
		each := a.costOfMessage(t, s, call)
		return storeCost{each.perSecond, each.micros, each.redisMicros}
	})
}

// storedRooms has the load of the row full-history.
func storedRooms() load {
	const rules = "namespaces: [{topics: '*', history: {size: 100}}]\n"
	return inBothStores("delivery", "deliveries", rules, func(t *testing.T, s *server) storeCost {
		report := runFanOut(t, s, bench.FanoutOptions{Topics: 199, Sockets: 10, Publishers: 199, Window: 16})
		each := costOf(t, report)
		return storeCost{report.Target.Fanout.DeliveriesPerSecond, each.micros, each.redisMicros}
	})
}

// announcement sends one message to each of 50,000 topics that have no history yet, in batches of the
// largest size, one after the other. The first hundred topics have a subscriber.
func announcement() load {
	return inBothStores("topic", "topics", withHistory, func(t *testing.T, s *server) storeCost {
		a := connect(t, population{
			Edges: s.listen, Sockets: sized(100), PerTopic: 1, Joins: 1, Concurrency: 64, Resume: true,
		})
		conn, err := rpc.Dial(s.grpc)
		check(t, err)
		defer conn.Close()
		a.round++
		payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: payloadOf(a.round)}}
		messages := make([]*routerv1.PublishRequest, sized(50_000))
		for i := range messages {
			messages[i] = &routerv1.PublishRequest{Topic: topicName(i), Event: "bench", Payload: payload}
		}
		each := s.measure(t, len(messages), func() {
			for batch := range slices.Chunk(messages, 1000) {
				check(t, publishBatch(t.Context(), routerv1.NewRouterServiceClient(conn), batch))
			}
		})
		a.awaitAll(t)
		return storeCost{each.perSecond, each.micros, each.redisMicros}
	})
}
