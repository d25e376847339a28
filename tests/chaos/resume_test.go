//go:build e2e

package chaos

import (
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

var (
	crowdSize = flag.Int("clients", 50, "number of clients, and of messages per second, in the tests of histories")
	storm     = flag.Int("storm", 1000, "number of clients of the edge that is killed in TestManyClientsResumeAtTheSameTime")
)

// withRedis are the flags of routers that store histories in Redis.
var withRedis = []string{"--history-store", "redis://" + gateway + ":" + redisPort + "/0"}

// repeat calls round for the time of -length, at least once.
func repeat(round func()) {
	for began, rounds := time.Now(), 0; rounds == 0 || time.Since(began) < *length; rounds++ {
		round()
	}
}

// Planned changes: every process restarts, and a new edge receives a part of the clients.
func TestClientsThatResumeMissNothing(t *testing.T) {
	f, fourth := startResumingFleet(t)
	c, phoenix := f.startCrowd(t), startPhoenixCrowd(t)
	clients := c.size() + *crowdSize
	fourth.Start(t)
	f.edges = append(f.edges, fourth)
	process.Eventually(t, 2*time.Minute, "the new edge receives clients", func() bool {
		return f.connections(t, fourth) >= clients/len(f.edges)/2
	})
	repeat(func() {
		for _, m := range slices.Concat(f.edges, f.routers) {
			t.Logf("%s %s restarts", time.Now().Format("15:04:05.000"), m.name)
			m.Restart(t)
			f.recovers(t, clients)
		}
	})
	phoenix.missNothing(t, f.routers...)
	c.missNothing(t, f.routers...)
}

// connections returns the number of connections of an edge.
func (f *fleet) connections(t *testing.T, e *member) int {
	t.Helper()
	var state struct {
		Edges []struct {
			ID          string `json:"id"`
			Connections int    `json:"connections,string"`
		} `json:"edges"`
	}
	if err := f.skein(t, &state, "top", "--once"); err != nil {
		t.Log(err)
	}
	for _, edge := range state.Edges {
		if edge.ID == e.ID {
			return edge.Connections
		}
	}
	return 0
}

// With Redis, histories survive crashes, also of all routers at the same time.
func TestClientsMissNothingWhenProcessesCrash(t *testing.T) {
	startRedis(t, false)
	f, _ := startResumingFleet(t, withRedis...)
	c, phoenix := f.startCrowd(t), startPhoenixCrowd(t)
	clients := c.size() + *crowdSize
	repeat(func() {
		for _, m := range slices.Concat(f.edges, f.routers) {
			t.Logf("%s %s is killed", time.Now().Format("15:04:05.000"), m.name)
			m.killed(t)
			f.recovers(t, clients)
		}
		t.Logf("%s all routers are killed", time.Now().Format("15:04:05.000"))
		for _, r := range f.routers {
			r.Kill(t)
		}
		for _, r := range f.routers {
			r.Launch(t)
		}
		f.recovers(t, clients)
	})
	phoenix.missNothing(t)
	c.missNothing(t)
}

// While Redis does not respond, publishes fail. A Redis server that writes to its disk loses
// no acknowledged message, also if it is killed.
func TestClientsMissNothingWhenRedisHangsOrRestarts(t *testing.T) {
	r := startRedis(t, true)
	f, _ := startResumingFleet(t, withRedis...)
	c := f.startCrowd(t)
	repeat(func() {
		pass(t, 10*time.Second)
		r.signal(t, syscall.SIGSTOP)
		pass(t, 10*time.Second)
		r.signal(t, syscall.SIGCONT)
		f.recovers(t, c.size())
		pass(t, 10*time.Second)
		r.Kill(t)
		pass(t, 2*time.Second)
		r.start(t)
		f.recovers(t, c.size())
	})
	pass(t, 5*time.Second)
	c.missNothing(t)
}

// All clients of a killed edge reconnect and resume at the same time.
func TestManyClientsResumeAtTheSameTime(t *testing.T) {
	f := plan{routerFlags: withHistory(t), edgeFlags: withHistory(t), presenceFlags: []string{"--min-moves", "1000000"}}.start(t)
	const groups = 10
	var c crowd
	for range groups {
		c = append(c, traffic.Start(t, "--resume", "--edge", f.edges[0].address+":4000", "--router", addresses(f.routers, "5000"),
			"--subscribers", fmt.Sprint(*storm/groups), "--topics", "1", "--rate", "1", "--via", "grpc", "--topic-prefix", "room:"))
	}
	live := measureLatency(t, f.edges[1].address+":4000")
	pass(t, 5*time.Second)
	t.Logf("latency at another edge before: %s", live.next())
	f.edges[0].killed(t)
	began := time.Now()
	process.Eventually(t, 2*time.Minute, "all clients have reconnected", func() bool { return f.connections(t, f.edges[0]) == *storm })
	t.Logf("%d clients have reconnected %s after the edge was ready", *storm, time.Since(began).Round(time.Millisecond))
	t.Logf("latency at another edge meanwhile: %s", live.next())
	slowest := 0.0
	for _, group := range c {
		r := group.Finish(t)
		traffic.MissedNothing(t, r, f.routers[0].Process, f.routers[1].Process, f.routers[2].Process)
		slowest = max(slowest, r.CatchUp)
	}
	t.Logf("the slowest client had everything %.1f s after the edge was killed", slowest)
	for _, m := range append(f.routers, f.edges[0]) {
		m.Stop(t)
		used := m.Cmd.ProcessState
		t.Logf("%s: %s of CPU time, %d MiB", m.name, (used.UserTime() + used.SystemTime()).Round(time.Millisecond), used.SysUsage().(*syscall.Rusage).Maxrss>>10)
	}
}
