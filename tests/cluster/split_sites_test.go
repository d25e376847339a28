package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/services/router"
	"github.com/skein-mesh/skein/tests/cluster/internal/virtualredis"
	"github.com/skein-mesh/skein/tests/redistest"
)

// runSites is [runSplit] with a bridge. Each router belongs to the site that the first letter of its id names.
func runSites(t *testing.T, f func(*split)) {
	t.Helper()
	address := redistest.Start(t).Host + ":6379"
	runSplit(t, func(s *split) {
		go virtualredis.New(s.t, address).Serve(s.network.listen(firstRedis + ":6379"))
		s.size.tune = func(cfg *router.Config) { cfg.Site, cfg.Bridge = s.starting[:1], "redis://"+firstRedis }
		defer s.network.kill(firstRedis)
		defer s.stop()
		f(s)
	})
}

// edgeMovesToA leaves site b without an edge, because its only router restarts.
const edgeMovesToA = "b1, e1 b1 a1, 5s, a1, 3s, e2 a1, 5s, stop b1, 3s, b1"

func TestSplitIsNotSuspectedBetweenConnectedSites(t *testing.T) {
	for name, script := range map[string]string{
		"an edge moves to its fallback":   edgeMovesToA,
		"all edges list all routers":      "a1, a2 a1, b1, 5s, e1 a1 b1, e2 b1 a1",
		"each edge lists the other site":  "b1, e1 b1 a1, 5s, a2, 3s, e2 a2 b1, 5s, a1 a2",
		"a site has never had an edge":    "a1, e1 a1 b1, 5s, b1, b2 b1",
		"a name fails over, and returns":  "b1, e1 any, 5s, stop b1, a1, 9s, b1",
		"the other site restarts a while": edgeMovesToA + ", 9s, a2 a1, 5s, stop a1, 5s, a1 a2, 5s, stop a2",
	} {
		t.Run(name, func(t *testing.T) {
			runSites(t, func(s *split) {
				s.play(script + ", 25s")
				if got := s.outcomes() + s.reported("a1") + s.reported("b1"); got != "" || s.logged("two groups") {
					s.t.Errorf("got %q or a line in the log, want neither", got)
				}
				if s.logged("an absent router may have accepted messages") {
					s.t.Error("a router has run a round")
				}
				s.play("1s") // the messages of outcomes cross the bridge
				clients := s.joined(splitTopic)
				sub, end := s.subscribe(s.router("b1"), splitTopic)
				var want []int
				for _, id := range []string{"a1", "b1"} {
					if _, err := s.publish(s.router(id)); err != nil {
						s.t.Fatal(err)
					}
					want = append(want, s.sent)
					s.play("1s")
				}
				end()
				if !slices.Equal(sub.numbers, want) {
					s.t.Errorf("the subscriber got %v, want %v", sub.numbers, want)
				}
				for _, cl := range clients {
					if got := slices.Compact(cl.numbers(splitTopic, "numbered")); !slices.Equal(got, want) {
						s.t.Errorf("a client got %v, want %v", got, want)
					}
				}
			})
		})
	}
}

func TestSplitWithinASiteIsStillFound(t *testing.T) {
	for name, c := range map[string]struct{ script, outcomes string }{
		"an edge lists the stray router":    {"a1, e2 a1, b1, e1 b1 b2, 5s, b2", "b2 refuses"},
		"so does an edge of the other site": {"a1, e2 a1 b2, b1, e1 b1 b2, 5s, b2", "b2 refuses"},
		"no edge and no other site":         {"b1, e1 b1, 5s, b2", "b2 warns"},
	} {
		t.Run(name, func(t *testing.T) {
			runSites(t, func(s *split) {
				s.play(c.script + ", 15s")
				if got := s.outcomes(); got != c.outcomes {
					s.t.Errorf("got %q, want %q", got, c.outcomes)
				}
			})
		})
	}
}

func TestSplitSiteWarnsWhileItLacksTheBridge(t *testing.T) {
	for name, c := range map[string]struct{ cut, meanwhile string }{
		"its own connection":     {"b1", "0s"},
		"that of the other site": {"a1", "0s"},
		"since its start":        {"b1", "stop b1, b1"},
	} {
		t.Run(name, func(t *testing.T) {
			runSites(t, func(s *split) {
				s.play(edgeMovesToA + ", 10s")
				s.network.cut(s.router(c.cut).host, firstRedis, true)
				s.play(c.meanwhile + ", 20s")
				receipt, err := s.publish(s.router("b1"))
				if err != nil || !strings.Contains(receipt.Warning, "bridge") || strings.Contains(receipt.Warning, "join") {
					s.t.Errorf("got %q and %v, want only a warning about the bridge", receipt.Warning, err)
				}
				if got := s.reported("b1"); got != "a1 and b1" {
					s.t.Errorf("b1 reports %q, want both groups", got)
				}
				s.network.cut(s.router(c.cut).host, firstRedis, false)
				s.play("20s")
				receipt, err = s.publish(s.router("b1"))
				if got := receipt.Warning + s.reported("a1") + s.reported("b1"); err != nil || got != "" {
					s.t.Errorf("after the repair: got %q and %v, want neither", got, err)
				}
			})
		})
	}
}
