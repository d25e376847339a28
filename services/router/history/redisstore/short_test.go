package redisstore

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
	"github.com/skein-mesh/skein/tests/redistest"
)

// connected returns a store that runs no checks.
func connected(t *testing.T, server *redistest.Server) (*Store, rueidis.Client) {
	t.Helper()
	s, err := Open(Options{Address: server.Address(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := newChecker(s).connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	client := s.conn.Load().client
	t.Cleanup(client.Close)
	return s, client
}

// release060 calls the script of 0.6.0 as that release does for a topic whose head it does not know.
type release060 struct {
	script *rueidis.Lua
	client rueidis.Client
}

func (r release060) append(t *rapid.T, root string, c *scriptCall, now time.Time) {
	c.encode()
	micros, headTTL := now.UnixMicro(), milliseconds(c.limits.TTL+history.PositionTTL)
	p := packed{}.number(micros).decimal(micros).number(milliseconds(c.limits.TTL)).number(headTTL).decimal(headTTL)
	p = p.number(0).text(defaultCluster).text("INFO").text(strconv.FormatUint(history.NewEpoch(), 10))
	p = p.text(provesMessages).number(0).text("").text("").number(0).text("").text("").number(0)
	keys, values := c.appendArguments(sharding{}, root, []string{root + ":meta", root, root + ":log"}, p)
	result := r.script.Exec(t.Context(), r.client, keys, append([]string{string(values)}, c.bodies...))
	if _, err := c.parse(result); err != nil {
		t.Fatal(err)
	}
}

// dumpScript returns the head, the messages and some records of a history, and whether each of these keys expires.
const dumpScript = `local all = {}
for i, key in ipairs(KEYS) do
  local content = i == 2 and redis.call('XRANGE', key, '-', '+') or redis.call('GET', key)
  all[i] = {content, math.min(redis.call('PTTL', key), 1)}
end
return cjson.encode(all)`

// dump returns a stored history without its epoch.
func dump(t *rapid.T, client rueidis.Client, root, epoch string, publishes []*meshv1.Publish) string {
	keys := []string{root, root + ":log"}
	for _, p := range publishes {
		keys = append(keys, root+":log:"+string(p.GetKey()), root+":log:"+string(p.GetKey())+string(p.GetContent()))
	}
	command := client.B().Eval().Script(dumpScript).Numkeys(int64(len(keys))).Key(keys...).Build()
	text, err := client.Do(t.Context(), command).ToString()
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(text, epoch, "EPOCH")
}

func drawPublish(t *rapid.T) *meshv1.Publish {
	p := &meshv1.Publish{
		Broadcast: &meshv1.Broadcast{Payload: make([]byte, rapid.IntRange(0, 600).Draw(t, "bytes"))},
		Key:       []byte(rapid.SampledFrom([]string{"", "", "a", "b", "c", "\x00 \xff"}).Draw(t, "key")),
	}
	if len(p.GetKey()) > 0 {
		p.Content = []byte(rapid.SampledFrom([]string{"", "x", "\x00y"}).Draw(t, "content"))
	}
	if rapid.Bool().Draw(t, "of another site") {
		p.Site, p.SiteOrder = "eu", rapid.Uint64Range(0, 5).Draw(t, "order")
	}
	return p
}

// drawUsualPublish returns mostly publishes that short.lua can append.
func drawUsualPublish(t *rapid.T, unique *int) *meshv1.Publish {
	p := &meshv1.Publish{Broadcast: &meshv1.Broadcast{Payload: make([]byte, rapid.IntRange(0, 500).Draw(t, "bytes"))}}
	switch kind := rapid.IntRange(0, 29).Draw(t, "kind"); {
	case kind < 10:
	case kind < 27:
		*unique++
		p.Key = fmt.Appendf(nil, "\x00key %d", *unique)
	case kind < 29:
		p.Key = fmt.Appendf(nil, "\x00key %d", *unique) // a retry
	default:
		return drawPublish(t)
	}
	return p
}

// Each topic has two histories. 0.6.0 writes one alone. This release writes the other, with both of its scripts, and
// sometimes leaves an append to 0.6.0.
func TestShortScriptHasTheResultsOfTheReleasedOne(t *testing.T) {
	t.Parallel()
	s, client := connected(t, redistest.Start(t))
	text, err := os.ReadFile("testdata/append-0.6.0.lua")
	if err != nil {
		t.Fatal(err)
	}
	released := release060{rueidis.NewLuaScript(string(text)), client}
	now := time.Now()
	s.now = func() time.Time { return now }
	var runs, unique, calls, short, declined int
	rapid.Check(t, func(t *rapid.T) {
		runs++
		topics := []string{fmt.Sprint("a", runs), fmt.Sprint("b", runs)}
		limits := namespace.History{Size: 3, TTL: 10 * time.Minute, Bytes: 1 << 20}
		evicted := false
		for range 15 {
			pauses := []time.Duration{0, time.Second, time.Second, 4 * time.Minute, 10 * time.Minute, -time.Millisecond}
			now = now.Add(rapid.SampledFrom(pauses).Draw(t, "pause"))
			if rapid.IntRange(0, 4).Draw(t, "reload") == 4 {
				limits.Size = rapid.SampledFrom([]int{5, 2, 1, 0}).Draw(t, "size")
				limits.Bytes = 1 << rapid.SampledFrom([]int{20, 10, 8}).Draw(t, "bytes")
			}
			evicts := rapid.IntRange(0, 14).Draw(t, "eviction") == 14
			evicted = evicted || evicts
			var want, got, own []*scriptCall
			for _, topic := range topics {
				if evicts {
					command := client.B().Del().Key(s.root("alone "+topic)+":log", s.root(topic)+":log").Build()
					if err := client.Do(t.Context(), command).Error(); err != nil {
						t.Fatal(err)
					}
				}
				publishes := make([]*meshv1.Publish, rapid.SampledFrom([]int{1, 1, 2, 4}).Draw(t, "publishes"))
				for i := range publishes {
					publishes[i] = drawUsualPublish(t, &unique)
				}
				alone, mixed := appendCall(topic, limits, publishes), appendCall(topic, limits, publishes)
				released.append(t, s.root("alone "+topic), alone, now)
				if rapid.IntRange(0, 9).Draw(t, "router") == 9 {
					released.append(t, s.root(topic), mixed, now)
				} else {
					own = append(own, mixed)
				}
				want, got = append(want, alone), append(got, mixed)
			}
			s.runAll(own)
			for i, c := range got {
				if c.err != nil {
					t.Fatal(c.err)
				}
				calls++
				short, declined = short+count(c.short), declined+count(c.declined)
				// After an eviction, only the owner knows the keys of the messages. They expire either way.
				removed := slices.Equal(c.texts, want[i].texts) || evicted && len(c.texts) > len(want[i].texts)
				if !slices.Equal(c.offsets, want[i].offsets) || !removed {
					t.Fatalf("got %v and removed %q, want %v and %q", c.offsets, c.texts, want[i].offsets, want[i].texts)
				}
				stored := dump(t, client, s.root(c.topic), c.parts.epoch, c.publishes)
				if alone := dump(t, client, s.root("alone "+c.topic), want[i].parts.epoch, c.publishes); stored != alone {
					t.Fatalf("got\n%s\nwant\n%s", stored, alone)
				}
			}
		}
	})
	if short < calls/5 || declined == 0 {
		t.Errorf("short.lua has appended %d and declined %d of %d calls, want a fifth and some", short, declined, calls)
	}
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// appendOne appends a publish with a key to the topic t.
func appendOne(t *testing.T, s *Store, key string) *scriptCall {
	t.Helper()
	limits := namespace.History{Size: 3, TTL: time.Hour, Bytes: 1 << 20}
	c := appendCall("t", limits, []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{}, Key: []byte(key)}})
	s.runAll([]*scriptCall{c})
	return c
}

func TestFailedShortAppendLeavesNoRecord(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, _ := connected(t, server)
	appendOne(t, s, "a")
	if c := appendOne(t, s, "b"); c.err != nil || !c.short {
		t.Fatalf("got the error %v and short=%v, want an append by short.lua", c.err, c.short)
	}
	server.Do(t, "ACL SETUSER default -xadd")
	if c := appendOne(t, s, "c"); c.err == nil {
		t.Fatalf("got %v, want an error without XADD", c.offsets)
	}
	server.Do(t, "ACL SETUSER default +xadd")
	appendOne(t, s, "d")
	if c := appendOne(t, s, "c"); c.err != nil || c.offsets[0] != 4 {
		t.Errorf("the retry got %v and %v, want the offset 4", c.offsets, c.err)
	}
}

// Some of the messages are stored, so the owner must not send all of them again.
func TestShortAppendThatFailsHalfwayIsAnError(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, client := connected(t, server)
	limits := namespace.History{Size: 9, TTL: time.Hour, Bytes: 1 << 20}
	appendTwo := func() *scriptCall {
		c := appendCall("t", limits, []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{}}, {Broadcast: &meshv1.Broadcast{}}})
		s.runAll([]*scriptCall{c})
		return c
	}
	appendTwo()
	// The first XADD refuses its id, so nothing of this history may be written.
	server.Do(t, "XADD {skein:t}:log 3-9000000000000000 k x b x")
	if c := appendTwo(); !c.declined || server.Do(t, "XLEN {skein:t}:log") != "3" {
		t.Errorf("got declined=%v and %s messages, want no change", c.declined, server.Do(t, "XLEN {skein:t}:log"))
	}
	server.Do(t, "DEL {skein:t} {skein:t}:log")
	appendTwo()
	secondFails := strings.Replace(shortText, "'MAXLEN', keep_text", "'MAXLEN', 'x'", 1)
	c := appendCall("t", limits, []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{}}, {Broadcast: &meshv1.Broadcast{}}})
	_, c.knownHead = s.heads.entryFor("t")
	c.root, c.tail = s.root("t"), s.tails.get("t", time.Now())
	c.encode()
	command := s.command(client, &s.invocations(s.conn.Load(), []*scriptCall{c})[0], 0)
	changed := client.B().Arbitrary("EVAL", guardText+secondFails).Args(command.Commands()[2:]...).Build()
	if err := client.Do(t.Context(), changed).Error(); !c.short || err == nil {
		t.Errorf("got short=%v and no error", c.short)
	}
}

func TestShortAppendNeedsNoMessageThatItRemoves(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, _ := connected(t, server)
	for _, short := range []bool{false, true} {
		one := namespace.History{Size: 1, TTL: time.Hour, Bytes: 1 << 20}
		c := appendCall("t", one, []*meshv1.Publish{{Broadcast: &meshv1.Broadcast{}}})
		if s.runAll([]*scriptCall{c}); c.err != nil || c.short != short {
			t.Errorf("got the error %v and short=%v, want short=%v", c.err, c.short, short)
		}
		server.Do(t, "DEL {skein:t}:log") // it has expired
	}
}

func TestChecksAndVerificationsOfMarksWrite(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, _ := connected(t, server)
	appendOne(t, s, "a")
	appendOne(t, s, "b")
	for _, mark := range []string{server.Do(t, "GET "+s.serverMarkKey), "1"} { // the second one is a loss
		server.Do(t, "SET "+s.serverMarkKey+" "+mark+" EX 100")
		s.runAll([]*scriptCall{s.verifyCall(ledger.Server)})
		if seconds, _ := strconv.Atoi(server.Do(t, "TTL "+s.serverMarkKey)); seconds < 80_000 {
			t.Errorf("the mark %s expires in %d s, want a day", mark, seconds)
		}
	}
	server.Do(t, "SET "+s.serverMarkKey+" 0")
	server.Do(t, "REPLICAOF "+server.Host+" 1")
	for _, lacking := range []string{"a lower mark", "no mark"} {
		c := s.verifyCall(ledger.Server)
		if s.runAll([]*scriptCall{c}); c.err == nil || s.ledger.Check(ledger.Server).Expect != 1 {
			t.Errorf("a replica with %s: got the error %v, want one, and no loss", lacking, c.err)
		}
		s.serverMarkKey += "-missing"
	}
}

func TestTailMustMatchTheCall(t *testing.T) {
	usual := func() *scriptCall {
		c := appendCall("t", namespace.History{Size: 1, TTL: time.Hour}, []*meshv1.Publish{{}})
		c.head, c.tail, c.asOf = "head", &tail{head: "head", ttl: time.Hour}, moment{era: 1}
		c.sent = c.asOf
		return c
	}
	for name, change := range map[string]func(*scriptCall){
		"":                      func(*scriptCall) {},
		"another ttl":           func(c *scriptCall) { c.limits.TTL++ },
		"another head":          func(c *scriptCall) { c.head = "later" },
		"an old tail":           func(c *scriptCall) { c.sent.micros = tailTime.Microseconds() },
		"unknown messages":      func(c *scriptCall) { c.tail.parts.bytes = 1 },
		"no tail":               func(c *scriptCall) { c.tail = nil },
		"no publish":            func(c *scriptCall) { c.publishes = nil },
		"no room for a message": func(c *scriptCall) { c.limits.Size = 0 },
		"a declined attempt":    func(c *scriptCall) { c.declined = true },
		"another site":          func(c *scriptCall) { c.publishes[0].Site = "eu" },
		"a content":             func(c *scriptCall) { c.publishes[0].Content = []byte("x") },
	} {
		c := usual()
		if change(c); new(Store).canUseShort(c) != (name == "") {
			t.Errorf("a call with %q: got usual=%v", name, name != "")
		}
	}
}

func TestTailHasOnlyMessagesInARow(t *testing.T) {
	for name, c := range map[string]struct {
		epoch         string
		head, offset  int64
		content       string
		stored, count int // messages in Redis, and in the tail
	}{
		"the next message":     {"1", 3, 3, "", 3, 3},
		"it displaces one":     {"1", 3, 3, "", 2, 2},
		"after another's":      {"1", 4, 4, "", 4, 1},
		"in another epoch":     {"2", 3, 3, "", 3, 1},
		"a repetition":         {"1", 2, -2, "", 2, 0},
		"a repetition of last": {"1", 1, -1, "", 1, 0},
		"with a content":       {"1", 3, 3, "x", 3, 0},
	} {
		var known tail
		follow := func(epoch string, head, offset int64, content string, stored int) {
			call := appendCall("t", namespace.History{}, []*meshv1.Publish{{Content: []byte(content)}})
			call.bodies, call.offsets = []string{""}, []int64{offset}
			call.parts = headParts{epoch: epoch, offset: head, bytes: int64(stored) * messageOverhead}
			known.update(call)
		}
		follow("1", 1, 1, "", 1)
		follow("1", 2, 2, "", 2)
		follow(c.epoch, c.head, c.offset, c.content, c.stored)
		if known.count != c.count || known.complete() != (c.count == c.stored) {
			t.Errorf("%s: got %d messages, want %d", name, known.count, c.count)
		}
	}
}

func TestShortScriptsHaveOneUnitOneTTLAndALimit(t *testing.T) {
	s, err := Open(Options{Address: "redis://a"})
	if err != nil {
		t.Fatal(err)
	}
	var calls []*scriptCall
	for _, c := range []struct {
		topic     string
		ttl       time.Duration
		publishes int
	}{{"a", 1, maxShort - 1}, {"b", 1, 1}, {"a}", 2, 1}, {"a}}", 1, 1}, {"a}}}", 1, 1}} {
		call := appendCall(c.topic, namespace.History{Size: 1, TTL: c.ttl}, make([]*meshv1.Publish, c.publishes))
		call.tail, call.asOf = &tail{ttl: c.ttl, checkedMicros: time.Now().UnixMicro()}, moment{era: 1}
		calls = append(calls, call)
	}
	var sizes []int
	for _, r := range s.invocations(&conn{sharding: sharding{scope: oneSlot}}, calls) {
		sizes = append(sizes, r.publishes)
	}
	if want := []int{maxShort, 1, 1, 1}; !slices.Equal(sizes, want) {
		t.Errorf("got scripts with %v publishes, want %v", sizes, want)
	}
}

// Otherwise the history would still name the previous server, and its next owner would end it.
func TestShortScriptLeavesAnotherServerToTheLongOne(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, _ := connected(t, server)
	appendOne(t, s, "a")
	server.Do(t, "HSET {skein:t}:meta lua:skein another")
	if c := appendOne(t, s, "b"); c.err != nil || !c.declined {
		t.Errorf("got the error %v and declined=%v, want an append by append.lua", c.err, c.declined)
	}
}

// The head and the process are as the owner expects, so short.lua would accept each of these appends.
func TestShortAppendNeedsAProof(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for name, doubt := range map[string]func(*Store){
		"the server may have changed":      func(s *Store) { s.generation.Add(1) },
		"another router may have appended": func(s *Store) { s.options.Writers.Interrupt() },
		"another site may have appended":   func(s *Store) { s.options.Shared = true },
		"the history is lost":              func(s *Store) { s.ledger.Suspect("t", ledger.Loss{Before: time.Now()}) },
	} {
		server.Do(t, "FLUSHALL")
		s, _ := connected(t, server)
		appendOne(t, s, "a")
		if c := appendOne(t, s, "b"); c.err != nil || !c.short {
			t.Fatalf("got the error %v and short=%v, want an append by short.lua", c.err, c.short)
		}
		doubt(s)
		if c := appendOne(t, s, "c"); c.err != nil || c.short || c.declined {
			t.Errorf("%s: got the error %v and short=%v, want only append.lua", name, c.err, c.short || c.declined)
		}
	}
}

func TestMetaKeyOutlivesTheHeadsOfShortAppends(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, _ := connected(t, server)
	appendOne(t, s, "a")
	expiry := func(key string) time.Duration {
		seconds, _ := strconv.Atoi(server.Do(t, "EXPIRETIME "+key))
		return time.Duration(seconds) * time.Second
	}
	if got := expiry("{skein:t}:meta") - expiry("{skein:t}"); got <= tailTime {
		t.Errorf("the meta key outlives the head by %v, want more than %v", got, tailTime)
	}
	s.now = func() time.Time { return time.Now().Add(tailTime) }
	if c := appendOne(t, s, "b"); c.err != nil || c.short {
		t.Errorf("after %v, got the error %v and short=%v, want an append by append.lua", tailTime, c.err, c.short)
	}
}

func TestTailsHaveALimit(t *testing.T) {
	var all tails
	now, kept := time.Now(), 0
	for i := range 100 {
		all.get(strconv.Itoa(i), now).messages = make([]byte, maxTailBytes/20)
		kept += count(all.get(strconv.Itoa(i), now) != nil)
	}
	if kept != 9 {
		t.Errorf("got %d tails that count a tenth of the limit each, want 9", kept)
	}
	all.get("next", now.Add(tailTime))
	all.get("next", now.Add(2*tailTime))
	all.get("next", now.Add(2*tailTime))
	if got := all.recentBytes + all.olderBytes; got != tailOverhead {
		t.Errorf("after the others have expired, got %d bytes, want %d", got, tailOverhead)
	}
}
