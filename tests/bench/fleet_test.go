//go:build bench && linux

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var (
	largeFleet  = flag.Int("sockets", 240_000, "number of sockets of the large fleet")
	subscribers = flag.Int("subscribers", 100, "sockets in each topic of a fleet, spread over as many edges as possible")
	spread      = flag.Duration("spread", 80*time.Second, "time in which all clients connect, so that an edge has the same load in both fleets; 0 for no limit")
)

const (
	smallFleet     = 24_000
	socketsPerEdge = 8000
	// sampleTopics shows when the topics of a killed router work again. A broadcast to all topics
	// mostly shows how fast the machine writes to sockets.
	sampleTopics = 30
)

// TestFleet compares a large fleet with a small one. On one machine, the large one also has ten times
// the processes and kernel memory on the same cores. The control has these too, but each of its
// topics is on as few edges as in the small fleet. So it shows the growth that the machine causes.
func TestFleet(t *testing.T) {
	measure := func(name string, sockets, span int) column {
		c := column{name: name}
		t.Run(name, func(t *testing.T) { c.runs = append(c.runs, fleet(t, sockets, span)) })
		return c
	}
	large := measure(fmt.Sprint(*largeFleet, " sockets"), *largeFleet, 0)
	small := measure(fmt.Sprint(smallFleet, " sockets"), smallFleet, 0)
	control := measure("control", *largeFleet, smallFleet/socketsPerEdge)
	for _, other := range []column{small, control} {
		printHead([]column{large, other})
		printRows("fleet", []column{large, other})
	}
}

// fleet connects clients, broadcasts, and kills
// an edge and a router. After each failure, a broadcast must reach every client.
func fleet(t *testing.T, sockets, span int) []figure {
	const rounds = 3
	edges := max(2, sockets/socketsPerEdge)
	s := skein(t).start(t, setup{edges: edges, routers: 3})
	call := overGRPC(t, s)
	var a *audience
	join := s.measure(t, sockets, func() {
		a = connect(t, population{Edges: s.listen, Sockets: sockets, PerTopic: *subscribers, Span: span, Joins: 1, Concurrency: 64, Spread: *spread})
		<-time.After(quietTime)
	})
	// A broadcast keeps 50 processes busy. With the same priority as these, a router would miss the probes of gossip.
	for _, edge := range s.edges {
		lowerPriority(t, edge.Cmd.Process.Pid)
	}
	for _, pid := range a.pids {
		lowerPriority(t, pid)
	}
	delivery := s.measure(t, rounds*sockets, func() {
		for range rounds { // one after the other, or the small fleet would combine them in one write
			a.broadcast(t, 1, call)
		}
	})

	before := a.counts(t)
	edgeLost := seconds(func() {
		s.edges[0].Kill(t)
		a.await(t, "the clients of the edge have joined again", func(n counts) bool {
			return n.Interrupted >= before.Interrupted+a.socketsOf(0) && a.complete(n)
		})
	})
	usual := seconds(func() { a.broadcast(t, 1, call) }) // the time after a killed router includes this one

	before = a.counts(t)
	reach := func(from, to int) {
		a.publishTo(t, from, to, 1, retrying(call))
		want := before.Delivered + before.Interrupted + min(sockets, to**subscribers)
		a.await(t, "each client has the broadcast or has joined again", func(n counts) bool {
			return n.Delivered+n.Interrupted >= want && a.complete(n)
		})
	}
	sample := min(sampleTopics, a.topics())
	recovered := seconds(func() {
		s.routers[2].Kill(t)
		reach(0, sample)
	})
	routerLost := recovered + seconds(func() { reach(sample, a.topics()) })
	a.round++
	a.broadcast(t, 1, call)
	return []figure{
		{"edges", float64(edges), target{}},
		{"CPU per connect and join, us", join.micros, atMost(1.3)},
		{"memory per socket, KB", join.ownKilobytes, atMost(1.3)},
		{"CPU per delivery, us", delivery.micros, atMost(1.3)},
		{"killed edge: all joined again, s", edgeLost, target{}},
		{"no failure: all topics deliver, s", usual, target{}},
		{"killed router: 30 topics deliver, s", recovered, upTo(1)},
		{"killed router: all topics deliver, s", routerLost, target{}},
		{"killed router: interrupted channels", float64(a.counts(t).Interrupted - before.Interrupted), target{}},
	}
}

// lowerPriority changes all threads of a process, because each has its own priority in Linux.
func lowerPriority(t *testing.T, pid int) {
	t.Helper()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	check(t, err)
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		check(t, err)
		if err := unix.Setpriority(unix.PRIO_PROCESS, id, 19); !errors.Is(err, unix.ESRCH) {
			check(t, err)
		}
	}
}

// retrying repeats publishes whose topic has no owner.
func retrying(call backend) backend {
	return func(ctx context.Context, topic, payload string) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for {
			if err := call(ctx, topic, payload); status.Code(err) != codes.Unavailable {
				return err
			}
			<-time.After(100 * time.Millisecond)
		}
	}
}
