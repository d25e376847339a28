//go:build bench && linux

package bench

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// routerChanges lets a fifth router join and leave, while a backend publishes to all topics in
// rounds. Each topic has one subscriber on one of four edges.
func routerChanges(t *testing.T, c contender) []figure {
	if c.folder == "" {
		return nil
	}
	const routers = 5
	var wire tap
	s := c.start(t, setup{edges: 4, routers: routers - 1, through: &wire})
	process.Eventually(t, time.Minute, "the edges know all routers", func() bool { return s.edgesSee(t, routers-1) })
	a := connect(t, population{Edges: s.listen, Sockets: sized(4000), PerTopic: 1, Joins: 1, Concurrency: 64})
	if n := wire.registered.Load(); n < int64(a.topics())*99/100 {
		t.Fatalf("the tap has recognized only %d registrations of %d topics", n, a.topics())
	}
	call := overGRPC(t, s)
	round := func() (bytes float64) {
		before := wire.bytes.Load()
		a.publish(t, 1, call)
		return float64(wire.bytes.Load() - before)
	}
	change := func(name string, want int, begin func()) []figure {
		before := wire.bytes.Load()
		a.broadcast(t, 2, call)
		usual, most, registered := float64(wire.bytes.Load()-before)/2, 0.0, wire.registered.Load()
		begin()
		process.Eventually(t, time.Minute, "the edges have noticed the change", func() bool {
			most = max(most, round())
			return s.edgesSee(t, want)
		})
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			most = max(most, round())
		}
		a.awaitAll(t)
		return []figure{
			{name + ": share of topics registered again", float64(wire.registered.Load()-registered) / float64(a.topics()), upTo(2.0 / routers)},
			{name + ": traffic of busiest round / usual", most / usual, upTo(1.5)},
		}
	}
	defer s.profile(t)()
	fifth := c.addRouter(t, s, &wire)
	joins := change("join", routers, func() { fifth.Launch(t) })
	return append(joins, change("leave", routers-1, func() { check(t, fifth.Cmd.Process.Signal(syscall.SIGTERM)) })...)
}

// edgesSee reports whether the view of every edge has this number of routers.
func (s *server) edgesSee(t *testing.T, routers int) bool {
	t.Helper()
	line := regexp.MustCompile(fmt.Sprintf(`(?m)^skein_edge_uplink_view_routers(\{.*\})? %d$`, routers))
	client := http.Client{Timeout: time.Minute}
	for _, edge := range s.edges {
		response, err := client.Get("http://" + edge.Admin + "/metrics")
		check(t, err)
		metrics, err := io.ReadAll(response.Body)
		response.Body.Close()
		if check(t, err); !line.Match(metrics) {
			return false
		}
	}
	return true
}
