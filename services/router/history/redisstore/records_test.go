package redisstore_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/services/router/history/redisstore"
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
	servers := twoServers(t)
	for _, fleet := range []string{"", "ci", "de", "uk", "v2", "local", "admin", "games"} {
		t.Run("fleet "+fleet, func(t *testing.T) {
			options := newProxy(provider{tag: oneLine, byShard: true}, servers...).options()
			options.Fleet = fleet
			awaitRefused(t, openRedialing(t, options), "}\n")
		})
	}
}

func awaitRefused(t *testing.T, store *redisstore.Store, want string) {
	t.Helper()
	what := fmt.Sprintf("only the bytes %q rename a record", want)
	eventually(t, what, func() bool { return store.RefusedBytes() == want })
}

func TestPassingErrorsLeaveNoWrongNames(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for name, c := range map[string]struct {
		special string // its first trial fails
		scripts int    // that fail from then on
	}{
		"an error looks like a refusal": {"\xff", 1},
		"an outage hides a refusal":     {"}", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var failed atomic.Int64
			p := newProxy(provider{tag: lastBrace}, server)
			p.failure = func(keys []string) string {
				trial := len(keys) > 2 && strings.HasSuffix(keys[2], "k"+c.special)
				if (trial || failed.Load() > 0) && failed.Add(1) <= int64(c.scripts) {
					return "ERR the proxy is overloaded"
				}
				return ""
			}
			awaitRefused(t, openRedialing(t, p.options()), "}")
			if failed.Load() == 0 {
				t.Error("no trial has failed")
			}
		})
	}
}

func TestKeyWorksAlthoughTheProviderForbidsOneOfItsBytes(t *testing.T) {
	t.Parallel()
	p := newProxy(provider{tag: lastBrace}, redistest.Start(t))
	p.failure = func(keys []string) string {
		if strings.Contains(strings.Join(keys, ""), "\x00") {
			return "ERR invalid key"
		}
		return ""
	}
	store := openRedialing(t, p.options())
	first := keyed(t, store, "t", "k\x00", "")
	if got := keyed(t, store, "t", "k\x00", ""); !got.Repeated || got.Position != first.Position {
		t.Errorf("a retry got %+v, want a repetition of %+v", got, first.Position)
	}
}
