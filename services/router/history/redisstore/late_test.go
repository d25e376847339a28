package redisstore_test

import (
	"strings"
	"testing"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

func TestLatePublishOfAnotherSiteIsRefused(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := open(t, redisstore.Options{Address: s.Address()})
	add(t, store, publish("a", "a"))
	// As if another router had appended in the year 2223, while the next call was on its way.
	s.Do(t, `EVAL redis.call('SET',KEYS[1],(redis.call('GET',KEYS[1]):gsub('^(%d+%s%d+%s)%d+','%18000000000000000')));return(1) 1 {skein:t}`)
	store = open(t, redisstore.Options{Address: s.Address()})
	late := publish("b", "b")
	late.Site = "us"
	if a := tryAppend(store, limits, late); a.err == nil || !strings.Contains(a.err.Error(), "LATE") {
		t.Errorf("got %+v", a)
	}
	if at := add(t, store, publish("c", "c")); at.Offset != 2 {
		t.Errorf("a publish of this site has the position %v", at)
	}
}

// origin is the place of a publish in the order of its site.
type origin struct {
	site                 string
	epoch, offset, order uint64
}

func (o origin) publish(event string) *meshv1.Publish {
	p := publish(event, event)
	p.Site, p.Broadcast.Epoch, p.Broadcast.Offset, p.SiteOrder = o.site, o.epoch, o.offset, o.order
	return p
}

func TestPublishOfAnotherSiteIsRefusedAfterALaterOne(t *testing.T) {
	t.Parallel()
	const epoch, now = 1<<63 + 1, 1_800_000_000_000_000 // as floating-point numbers, epoch and epoch+2 are equal
	s := redistest.Start(t)
	for name, c := range map[string]struct {
		first     uint64 // its epoch
		second    origin
		overtaken bool
	}{
		"the next position":              {epoch, origin{"west", epoch, 10, now}, false},
		"an earlier position":            {epoch, origin{"west", epoch, 8, now + 1}, true},
		"a later position, stamped soon": {epoch, origin{"west", epoch, 10, now - 1}, false},
		"the next history":               {epoch, origin{"west", epoch + 2, 1, now + 1}, false},
		"the previous history":           {epoch, origin{"west", epoch + 2, 20, now - 1}, true},
		"another site":                   {epoch, origin{"west 2", epoch, 8, now - 1}, false},
		"this site":                      {epoch, origin{"", 0, 0, now - 1}, false},
		"later without a position":       {0, origin{"west", 0, 0, now + 1}, false},
		"earlier without a position":     {0, origin{"west", 0, 0, now - 1}, true},
		"earlier, before the history":    {epoch, origin{"west", 0, 0, now - 1}, true},
		"an unknown order":               {epoch, origin{"west", epoch + 2, 1, 0}, false},
	} {
		first, second, local := origin{"west", c.first, 9, now}.publish("a"), c.second.publish("b"), publish("c", "")
		for way, calls := range map[string][][]*meshv1.Publish{"one call": {{first, second, local}}, "two routers": {{first}, {second, local}}} {
			t.Run(name+", "+way, func(t *testing.T) {
				s.Do(t, "FLUSHALL")
				var store history.Store
				var results []history.Appended
				for _, publishes := range calls {
					store = open(t, redisstore.Options{Address: s.Address()})
					results = append(results, tryAppend(store, limits, publishes...).list...)
				}
				if len(results) != 3 || results[0].Overtaken || results[1].Overtaken != c.overtaken || results[2].Overtaken {
					t.Errorf("got %+v", results)
				}
				want := map[bool]string{true: "1=a 2=c ", false: "1=a 2=b 3=c "}[c.overtaken]
				if got := events(read(t, t, store, &meshv1.ReadHistoryRequest{Latest: 3}).GetMessages()); got != want {
					t.Errorf("the history has %s, want %s", got, want)
				}
			})
		}
	}
}

func TestOrderOfAnotherSiteIgnoresRepetitionsAndExpires(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := open(t, redisstore.Options{Address: s.Address()})
	a := origin{"west", 1, 1, 100}.publish("a")
	add(t, store, a, origin{"west", 1, 2, 9000}.publish("from a wrong clock"))
	if got := tryAppend(store, limits, a).list; len(got) != 1 || !got[0].Repeated || got[0].Overtaken {
		t.Errorf("a repetition: %+v", got)
	}
	next := origin{"west", 3, 1, 200}.publish("in the next history")
	if got := tryAppend(store, limits, next).list; len(got) != 1 || !got[0].Overtaken {
		t.Errorf("at once: %+v", got)
	}
	// As if the record had been written in 1970.
	s.Do(t, `EVAL redis.call('HSET',KEYS[1],ARGV[1],(redis.call('HGET',KEYS[1],ARGV[1]):gsub('%d+$','1')));return(1) 1 {skein:t}:meta site:skein:west`)
	if at := add(t, store, next); at.Offset != 3 {
		t.Errorf("later: %v", at)
	}
}
