package topiclog

import (
	"errors"
	"strconv"
	"testing"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/ring"
)

// audience lists the topics of a group without a search, and counts each question about a topic as work.
type audience struct {
	*router

	groups [ring.Groups][]string
	meter  *testkit.Meter
}

func (a *audience) Topics(group int) []string { return a.groups[group] }

func (a *audience) Has(topic string) bool {
	a.meter.Count(1)
	return a.router.Has(topic)
}

func (a *audience) add(topic string) {
	a.subscribed[topic] = true
	a.groups[ring.Group(topic)] = append(a.groups[ring.Group(topic)], topic)
}

// withSubscribers returns a quiet router with a store, whose subscribers know their heads.
func withSubscribers(s *store, m *testkit.Meter, topics int) (*fleet, *audience) {
	f := newFleet(Config{Limits: all, Store: s})
	a := &audience{router: f.routers[0], meter: m}
	a.config.Subscribers = a
	f.run(unreleasedTime + 2*roundInterval)
	for i := range topics {
		a.add(strconv.Itoa(i))
	}
	return f, a
}

// saturate begins as many reads of heads as may run at a time.
func (a *audience) saturate() {
	for i := range maxHeadReads {
		a.Head(strconv.Itoa(i))
	}
}

func TestJoinAtABusyStoreReadsOnlyItsOwnHead(t *testing.T) {
	for _, topics := range []int{2000, 20_000} {
		s := &store{}
		f, a := withSubscribers(s, &testkit.Meter{}, topics)
		a.saturate()

		s.lasts = 0
		a.add("new")
		a.Head("new")
		equal(t, "reads while the store is busy", s.lasts, 0)
		f.run(5 * tick)
		equal(t, "reads afterwards", s.lasts, 1)
		equal(t, "the head", a.announced["new"], s.log("new").Last())
	}
}

type unready struct{ Log }

func (unready) Ready(string) bool { return false }

func TestEveryJoinAtABusyStoreReceivesItsHead(t *testing.T) {
	const group = 7
	for name, c := range map[string]struct {
		joins     int
		meanwhile func(*audience)
	}{
		"more than the list takes": {maxPostponed + 10, func(*audience) {}},
		"other topics have moved":  {1, func(a *audience) { a.heads.extend(group, movedTopics) }},
		"the log is not ready":     {1, func(a *audience) { a.heads.announce(unready{}, new(stepwise.Step)) }},
	} {
		f := newFleet(Config{Limits: all, Store: &store{}})
		a := &audience{router: f.routers[0], meter: &testkit.Meter{}}
		a.config.Subscribers = a
		f.moveTo(0) // so the topics have not moved
		f.run(unreleasedTime + 2*roundInterval)
		a.saturate()

		for i := 0; len(a.subscribed) < c.joins; i++ {
			if topic := "new" + strconv.Itoa(i); ring.Group(topic) == group {
				a.add(topic)
				a.Head(topic)
			}
		}
		equal(t, name+": the listed topics", len(a.heads.postponed[group]), min(c.joins, maxPostponed))
		c.meanwhile(a)
		f.run(5 * tick)
		equal(t, name+": the heads", len(a.announced), maxHeadReads+c.joins)
	}
}

// duringOutage returns a router that has failed to read the heads of all its topics.
func duringOutage(m *testkit.Meter, topics int) (*fleet, *audience) {
	s := &store{err: errors.New("no response")}
	f, a := withSubscribers(s, m, topics)
	for topic := range a.subscribed {
		a.Head(topic)
		s.respond()
	}
	m.Start()
	return f, a
}

func TestStepsDoNotGrowWithTheFailedHeads(t *testing.T) {
	t.Run("search for appends", func(t *testing.T) { testkit.CheckSteps(t, 10_000, searchAppends) })
	t.Run("subscribers leave", func(t *testing.T) { testkit.CheckSteps(t, 10_000, forgetFailedHeads) })
}

func BenchmarkSteps(b *testing.B) {
	b.Run("subscribers leave in an outage", func(b *testing.B) { testkit.BenchmarkSteps(b, 1_000_000, forgetFailedHeads) })
}

func searchAppends(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	_, a := duringOutage(m, size)
	a.publish("0", "a", 0)

	m.Step(func() { a.log.(*stored).each(func(*topicWork) { m.Count(1) }) })
	if !a.AppendsAny(func(topic string) bool { return topic == "0" }) {
		tb.Error("the append is not found")
	}
}

func forgetFailedHeads(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	f, a := duringOutage(m, size)
	clear(a.subscribed)
	clear(a.groups[:])

	f.now = f.now.Add(roundInterval)
	for busy := true; busy; f.now = f.now.Add(tick) {
		m.Step(func() { busy = a.Tick(f.now) })
		a.Logs.Announce()
	}
	for group, left := range &a.log.(*stored).groups {
		if len(left) > 0 {
			tb.Fatalf("group %d still has work for %d topics", group, len(left))
		}
	}
}
