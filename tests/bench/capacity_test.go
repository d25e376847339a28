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
func fullRelay(config string) steady {
	return func(t *testing.T, c contender) slice {
		if c.folder == "" {
			return nil
		}
		// With an odd number of topics, each has sockets on both edges.
		o := bench.FanoutOptions{Topics: 199, Sockets: 10, Publishers: 199, Window: 16}
		s := twoOfEach(t, c, config)
		return func(d time.Duration) []figure {
			f, cpu := fanOut(t, s, d, o)
			return []figure{
				{name: "messages/s", value: float64(f.Published) / f.Seconds},
				{name: "deliveries/s", value: f.DeliveriesPerSecond},
				{name: "CPU per delivery, us", value: cpu},
				{name: faults, value: float64(f.Lost + f.Duplicated + f.OutOfOrder)},
			}
		}
	}
}

// fullHTTP publishes on 32 connections to each router. Like a backend behind a load balancer, it does
// not know the owners, so half of the messages pass both routers.
func fullHTTP(t *testing.T, c contender) slice {
	if c.folder == "" {
		return nil
	}
	s := twoOfEach(t, c, withHistory)
	a := connect(t, population{Edges: s.listen, Sockets: sized(backendTopics), PerTopic: 1, Joins: 1, Concurrency: 64, Resume: true})
	var routers []backend
	for _, address := range s.http {
		routers = append(routers, postTo(t, address))
	}
	call := func(ctx context.Context, topic, payload string) error {
		n, err := strconv.Atoi(strings.TrimPrefix(topic, "room:"))
		if err != nil {
			return err
		}
		return routers[n%len(routers)](ctx, topic, payload)
	}
	return func(d time.Duration) []figure { return a.figures(t, a.saturate(t, s, d, call)) }
}

// saturate publishes as fast as the server responds, and returns the CPU time and the rate of the messages.
func (a *audience) saturate(t *testing.T, s *server, d time.Duration, call backend) cost {
	rounds := max(sized(4000)/a.topics(), 1) // callers wait for each other only after these
	first := a.round
	all := s.measure(t, 1, func() {
		for end := time.Now().Add(d); time.Now().Before(end); {
			a.publish(t, rounds, call)
		}
		a.awaitAll(t)
	})
	n := float64((a.round - first) * a.topics())
	return cost{perSecond: all.perSecond * n, micros: all.micros / n, redisMicros: all.redisMicros / n}
}

func (a *audience) figures(t *testing.T, each cost) []figure {
	n := a.counts(t)
	return []figure{
		{name: "messages/s", value: each.perSecond},
		{name: "CPU per message, us", value: each.micros},
		{name: faults, value: float64(a.round*a.Sockets - n.Delivered + n.Disordered)},
	}
}
