package redisstore_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

var providers = map[string]struct {
	provider

	scope string
}{
	"like a cluster":              {provider{tag: firstBrace}, "slot"},
	"one virtual node":            {provider{tag: firstBrace, cluster: true}, "slot"},
	"tags end at the last brace":  {provider{tag: lastBrace}, "topic"},
	"the same in one node":        {provider{tag: oneLine, cluster: true}, "topic"},
	"its own hash":                {provider{tag: firstBrace, ownHash: true}, "topic"},
	"its own hash, by first keys": {provider{tag: firstBrace, ownHash: true, byFirstKey: true}, "topic"},
	"no tags, by first keys":      {provider{tag: noTags, byFirstKey: true}, "topic"},
}

// oddTopics has names with each special character, and enough others for each shard.
var oddTopics = strings.Split("a}b {a} a{b a{ } *?[ größe 0 1 2 3 4 5 6 7 8 9", " ")

// keyed appends a publish, and repeats it if a busy machine makes it fail.
func keyed(t *testing.T, s history.Store, topic, key, content string) (result history.Appended) {
	t.Helper()
	p := publish("e", key)
	p.Content = []byte(content)
	eventually(t, fmt.Sprintf("a publish to %q with the key %q succeeds", topic, key), func() bool {
		done := make(chan error)
		s.Append(topic, limits, []*meshv1.Publish{p}, func(list []history.Appended, err error) {
			if err == nil {
				result = list[0]
			}
			done <- err
		})
		return <-done == nil
	})
	return result
}

func TestEveryNameWorksBehindEveryProvider(t *testing.T) {
	t.Parallel()
	keys := []string{"plain", "}", "{", "{x}", "a\nb", "\r", "\x00", "\xff}\x01", "7d", "{skein:other}"}
	for name, c := range providers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProxy(c.provider, twoServers(t)...)
			options := p.options()
			options.Fleet, options.Cluster = "{fleet}", "}cluster{"
			latest := map[string]channel.Position{}
			t.Run("before a restart", func(t *testing.T) {
				store := open(t, options)
				if got := store.MarkScope(); got != c.scope {
					t.Errorf("got a mark for each %s, want one for each %s", got, c.scope)
				}
				for _, topic := range oddTopics {
					for i, key := range keys {
						at := keyed(t, store, topic, key, "").Position
						if at.Offset != uint64(i+1) || i > 0 && at.Epoch != latest[topic].Epoch {
							t.Fatalf("topic %q, key %q: %+v follows %+v", topic, key, at, latest[topic])
						}
						latest[topic] = at
					}
					keyed(t, store, topic, "reused", "first")
					latest[topic] = keyed(t, store, topic, "reused", "}{\n").Position
				}
			})
			store := open(t, options)
			for topic, want := range latest {
				if got := keyed(t, store, topic, "reused", "}{\n"); !got.Repeated || got.Position != want {
					t.Errorf("topic %q: a retry after the restart got %+v, want a repetition of %+v", topic, got, want)
				}
				for i, key := range keys {
					if got := keyed(t, store, topic, key, ""); !got.Repeated || got.Position.Offset != uint64(i+1) {
						t.Errorf("topic %q, key %q: a retry got %+v, want the offset %d", topic, key, got, i+1)
					}
				}
			}
			if n := p.refusals.Load(); n > 0 {
				t.Errorf("the provider has refused %d calls, want none", n)
			}
		})
	}
}

// The health check does not reach the shard, and its topic has no further call.
func TestLossInAHiddenShardEndsOnlyItsHistory(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"one virtual node", "tags end at the last brace", "no tags, by first keys"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := twoServers(t)
			p := newProxy(providers[name].provider, servers...)
			store, hidden := open(t, p.options()), 1-p.slot("{skein:0}:check:meta")/8192
			positions := map[string]channel.Position{}
			for i := range 20 {
				topic := fmt.Sprint("room:", i)
				positions[topic] = appendTo(t, store, topic)
			}
			<-time.After(time.Second) // otherwise the verification that follows each connect would find the loss too
			loseMarks(t, servers[hidden])
			for topic, at := range positions {
				if p.shardOf(topic) == hidden {
					awaitEnd(t, servers[hidden], topic, at)
				}
			}
			for topic, at := range positions {
				if p.shardOf(topic) != hidden && storedEpoch(t, servers[1-hidden], topic) != at.Epoch {
					t.Errorf("the history of %s has ended, although its shard has lost nothing", topic)
				}
			}
		})
	}
}

func TestIdleRouterStaysIdleWithHiddenShards(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"one virtual node", "its own hash, by first keys"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProxy(providers[name].provider, slices.Concat(twoServers(t), twoServers(t))...)
			store := open(t, p.options())
			for i := range 200 {
				appendTo(t, store, fmt.Sprint("room:", i))
			}
			eventually(t, "three checks take only a few scripts", func() bool {
				before := p.scripts.Load()
				<-time.After(3 * redisstore.CheckInterval)
				return p.scripts.Load()-before <= 8
			})
		})
	}
}

func TestServerThatIsStillLoadingIsNotTakenForSeveral(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for name, c := range map[string]struct {
		failures int64
		first    string
	}{"all trials fail": {2 * 3 * 32, "server"}, "the first one fails": {1, "slot"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProxy(provider{tag: firstBrace, byFirstKey: true}, server)
			p.loading.Store(c.failures)
			store := openRedialing(t, p.options())
			if got := store.MarkScope(); got != c.first {
				t.Errorf("got a mark for each %s at first, want one for each %s", got, c.first)
			}
			eventually(t, "one mark covers the server", func() bool { return store.MarkScope() == "server" })
		})
	}
}

func TestRouterLeavesOldShardsThatKeepTheirConnections(t *testing.T) {
	t.Parallel()
	old := twoServers(t)
	p := newProxy(providers["no tags, by first keys"].provider, old...)
	store := openRedialing(t, p.options())
	appendTo(t, store, "t")
	promoted := []*redistest.Server{copyOf(t, old[0]), copyOf(t, old[1])}
	p.servers.Store(&promoted)
	lost := appendTo(t, store, "t")
	awaitEnd(t, promoted[p.shardOf("t")], "t", lost)
}

func TestRouterLearnsOfANewShard(t *testing.T) {
	t.Parallel()
	servers := twoServers(t)
	p := newProxy(providers["its own hash, by first keys"].provider, servers...)
	p.onlyFirst.Store(true)
	store := open(t, p.options())
	if got := store.MarkScope(); got != "server" {
		t.Fatalf("got a mark for each %s, want one for the only server", got)
	}
	p.onlyFirst.Store(false)
	for _, topic := range oddTopics {
		appendTo(t, store, topic)
	}
	eventually(t, "each topic has its mark", func() bool { return store.MarkScope() == "topic" })
}

func TestStoreSaysWhyAProviderCannotWork(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for want, p := range map[string]provider{
		"keeps all keys with the same {hash tag} in one shard": {tag: noTags},
		"lacks WAIT, so set history-wait to 0":                 {tag: firstBrace, cluster: true, lacks: "WAIT"},
		"unknown command 'EVAL'":                               {tag: firstBrace, lacks: "EVAL EVALSHA"},
	} {
		options := newProxy(p, server).options()
		options.Replicas = 1
		reports(t, connect(t, options), want)
	}
}

func TestDoctorAdvisesNoWaitThatWouldFail(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	const lacksWait = "history-wait-unchecked: Leave history_wait at 0"
	for want, providers := range map[string][]provider{
		lacksWait: {{tag: firstBrace, cluster: true, lacks: "WAIT"}, {tag: firstBrace, lacks: "WAIT INFO"}},
		"history-wait-low: Do not raise history_wait yet, because publishes would fail: too few replicas": {
			{tag: firstBrace, cluster: true},
		},
	} {
		for _, p := range providers {
			options := newProxy(p, server).options()
			store := open(t, options)
			eventually(t, "doctor says "+want, func() bool {
				found := store.SetupFindings()
				return len(found) == 1 && strings.HasPrefix(found[0].GetCheck()+": "+found[0].GetAdvice(), want)
			})
		}
	}
}
