package redisstore_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/tests/redistest"
)

// All releases must find each other's records, so a name changes only if the server refuses it.
func TestRecordsKeepTheNamesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for name, c := range map[string]struct {
		provider

		renamed string
	}{
		"a single server":            {provider{tag: firstBrace, byFirstKey: true}, ""},
		"a cluster":                  {provider{tag: firstBrace, cluster: true}, ""},
		"another hash":               {provider{tag: firstBrace, ownHash: true}, ""},
		"tags end at the last brace": {provider{tag: lastBrace}, "}"},
		"they must be in one line":   {provider{tag: oneLine}, "}\n"},
	} {
		t.Run(name, func(t *testing.T) {
			store := open(t, newProxy(c.provider, server).options())
			topic := strings.ReplaceAll(name, " ", "-")
			for _, special := range []byte("{}\n\r\x00\xffa") {
				keyed(t, store, topic, string([]byte{'k', special}), "")
				want := strconv.Itoa(1 - strings.Count(c.renamed, string([]byte{special})))
				exists := fmt.Sprintf("EVAL return(redis.call('EXISTS',ARGV[1]..string.char(%d))) 0 ", special)
				if got := server.Do(t, exists+"{skein:"+topic+"}:log:k"); got != want {
					t.Errorf("got %s records with the byte %q in their names, want %s", got, special, want)
				}
			}
			if c.renamed != "" {
				eventually(t, "the renamed record of a removed message expires early", func() bool {
					seconds, _ := strconv.Atoi(server.Do(t, "TTL {skein:"+topic+"}:hex:6b7d"))
					return seconds > 0 && seconds <= 30
				})
			}
		})
	}
}

// With two shards, half of all keys that lose their hash tag stay with their topic by chance.
func TestAllRoutersAgreeOnTheNamesOfRecords(t *testing.T) {
	t.Parallel()
	p := newProxy(provider{tag: oneLine, byShard: true}, twoServers(t)...)
	for range 8 {
		store := open(t, p.options())
		if got := store.RefusedBytes(); got != "}\n" {
			t.Errorf("a router renames the records with %q, want those with a brace or a line break", got)
		}
	}
}

func TestFailedTrialsLeaveNoWrongNames(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for name, c := range map[string]struct {
		last     string // byte of the last key of the scripts that fail
		keys     int    // of those scripts
		failures int64
		first    string
	}{
		"one error looks like a refusal": {"\xff", 2, 1, "}"},
		"no trial of a byte works":       {"}", 1, 1 << 20, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var failures atomic.Int64
			failures.Store(c.failures)
			p := newProxy(provider{tag: lastBrace}, server)
			p.failure = func(keys []string) string {
				if len(keys) == c.keys && strings.HasSuffix(keys[c.keys-1], ":log:"+c.last) && failures.Add(-1) >= 0 {
					return "ERR the proxy is overloaded"
				}
				return ""
			}
			store := openRedialing(t, p.options())
			if got := store.RefusedBytes(); got != c.first {
				t.Errorf("the router renames the records with %q at first, want %q", got, c.first)
			}
			if failures.Swap(0) == c.failures {
				t.Fatal("no trial has failed")
			}
			eventually(t, "only a brace renames a record", func() bool { return store.RefusedBytes() == "}" })
		})
	}
}
