package redisstore_test

import (
	"strings"
	"testing"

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
