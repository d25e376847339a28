//go:build bench && linux

package bench

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/bench"
	"github.com/skein-mesh/skein/tests/process"
)

// faults names the figure that must be 0. Any other value also fails the run.
const faults = "lost, duplicated or reordered"

// twoOfEach starts two edges and two routers.
func twoOfEach(t *testing.T, c contender, config string) *server {
	t.Helper()
	const routers = 2
	s := c.start(t, setup{edges: 2, routers: routers, config: config})
	process.Eventually(t, time.Minute, "the edges know all routers", func() bool { return s.edgesSee(t, routers) })
	return s
}

// fullRelay lets clients push as fast as the fleet replies.
func fullRelay(config string) load {
	return func(t *testing.T, c contender) []figure {
		if c.folder == "" {
			return nil
		}
		// With an odd number of topics, each has sockets on both edges.
		o := bench.FanoutOptions{Topics: 199, Sockets: 10, Publishers: 199, Window: 16}
		f, cpu := fanOut(t, twoOfEach(t, c, config), o)
		return []figure{
			{name: "messages/s", value: float64(f.Published) / f.Seconds},
			{name: "deliveries/s", value: f.DeliveriesPerSecond},
			{name: "CPU per delivery, us", value: cpu},
			{name: faults, value: float64(f.Lost + f.Duplicated + f.OutOfOrder)},
		}
	}
}

// fullHandler lets 64 clients push through a handler. Each has a topic with one further
// subscriber, which is on the other edge.
func fullHandler(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	s := twoOfEach(t, c, withEchoHandler(t))
	a := connect(t, population{Edges: s.listen, Sockets: sized(64), PerTopic: 1, Joins: 1, Concurrency: 64})
	return a.atFullLoad(t, s, joinSenders(t, s, a.topics(), "{}").backend(func() string { return "2" }))
}

// fullHTTP publishes on 32 connections to each router. Like a backend behind a load balancer, it does
// not know the owners, so half of the messages pass both routers.
func fullHTTP(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	s := twoOfEach(t, c, withHistory)
	a := connect(t, population{Edges: s.listen, Sockets: sized(backendTopics), PerTopic: 1, Joins: 1, Concurrency: 64, Resume: true})
	var routers []backend
	for _, address := range s.http {
		routers = append(routers, postTo(t, address))
	}
	return a.atFullLoad(t, s, func(ctx context.Context, topic, payload string) error {
		n, err := strconv.Atoi(strings.TrimPrefix(topic, "room:"))
		if err != nil {
			return err
		}
		return routers[n%len(routers)](ctx, topic, payload)
	})
}

// atFullLoad publishes for the time of -duration, after a first part that opens connections and histories.
func (a *audience) atFullLoad(t *testing.T, s *server, call backend) []figure {
	rounds := max(sized(4000)/a.topics(), 1) // callers wait for each other only after these
	a.broadcast(t, rounds, call)
	first := a.round
	all := s.measure(t, 1, func() {
		for end := time.Now().Add(*duration); time.Now().Before(end); {
			a.publish(t, rounds, call)
		}
		a.awaitAll(t)
	})
	messages, n := float64((a.round-first)*a.topics()), a.counts(t)
	return []figure{
		{name: "messages/s", value: messages * all.perSecond},
		{name: "CPU per message, us", value: all.micros / messages},
		{name: faults, value: float64(a.round*a.Sockets - n.Delivered + n.Disordered)},
	}
}
