package hub_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

// interest records subscriptions.
type interest struct {
	mu  sync.Mutex
	log []string
}

func (i *interest) Subscribe(topic string)   { i.note("want " + topic) }
func (i *interest) Unsubscribe(topic string) { i.note("drop " + topic) }

func (i *interest) note(s string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.log = append(i.log, s)
}

func (i *interest) take() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	log := i.log
	i.log = nil
	return log
}

// listener records its events.
type listener struct {
	hub.Subscription
	connection uint64
	log        []string
}

func listen(connection uint64) *listener {
	return &listener{connection: connection}
}

func (l *listener) Subscribed(err error) {
	if err != nil {
		l.log = append(l.log, "refused: "+err.Error())
		return
	}
	l.log = append(l.log, "joined")
}

func (l *listener) Deliver(m *hub.Message) {
	f, _ := m.Frame(hub.Format{})
	l.log = append(l.log, string(f.Payload()))
}
func (l *listener) Missed()                 { l.log = append(l.log, "missed") }
func (l *listener) Failed()                 { l.log = append(l.log, "failed") }
func (*listener) Excluded(channel.Position) {}
func (*listener) Reached(channel.Position)  {}

func (l *listener) Excludes(b *channel.Broadcast) bool { return b.Except.ID == l.connection }

func (l *listener) got(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(l.log, want) {
		t.Errorf("got %q, want %q", l.log, want)
	}
	l.log = nil
}

func newHub(tb testing.TB) (*hub.Hub, *interest) {
	tb.Helper()
	i := &interest{}
	h, err := hub.New(i, nil, noop.Meter{})
	if err != nil {
		tb.Fatal(err)
	}
	return h, i
}

func broadcast() channel.Broadcast {
	return channel.Broadcast{Topic: "t", Event: "e", Payload: []byte(`{}`)}
}

const frame = `[null,null,"t","e",{}]`

func TestJoinWaitsForConfirmation(t *testing.T) {
	h, mesh := newHub(t)
	a, b, c := listen(1), listen(2), listen(3)
	h.Join("t", a)
	h.Join("t", b)
	h.Deliver(broadcast())
	a.got(t)
	h.Confirm("t", nil)
	h.Confirm("t", errors.New("late"))
	h.Deliver(broadcast())
	h.Join("t", c)
	a.got(t, "joined", frame)
	b.got(t, "joined", frame)
	c.got(t, "joined")
	if log := mesh.take(); !slices.Equal(log, []string{"want t"}) {
		t.Errorf("subscriptions: %q", log)
	}
	if s := h.Stats(); s != (hub.Stats{Topics: 1, Subscribers: 3, Delivered: 2, NoSubscriber: 1}) {
		t.Errorf("%+v", s)
	}
}

func TestFailedJoin(t *testing.T) {
	h, mesh := newHub(t)
	a, b := listen(1), listen(2)
	h.Join("t", a)
	h.Join("t", b)
	h.Leave("t", b, nil)
	h.Confirm("t", channel.ErrUnavailable)
	a.got(t, "refused: unavailable")
	b.got(t)
	if h.Leave("t", a, nil) {
		t.Error("a is still subscribed")
	}
	h.Join("t", a)
	h.Confirm("t", nil)
	a.got(t, "joined")
	if log := mesh.take(); !slices.Equal(log, []string{"want t", "drop t", "want t"}) {
		t.Errorf("subscriptions: %q", log)
	}
}

func TestReplace(t *testing.T) {
	h, _ := newHub(t)
	old, other, later := listen(1), listen(2), listen(1)
	h.Join("t", old)
	h.Join("t", other)
	h.Confirm("t", nil)
	if !h.Replace("t", old, later) {
		t.Error("not replaced")
	}
	h.Deliver(broadcast())
	old.got(t, "joined")
	later.got(t, frame)
	other.got(t, "joined", frame)
	if h.Leave("t", old, nil) || h.Replace("t", old, listen(1)) {
		t.Error("the replaced subscriber is still subscribed")
	}
	if s := h.Stats(); s.Subscribers != 2 {
		t.Errorf("%+v", s)
	}
}

func TestFail(t *testing.T) {
	h, mesh := newHub(t)
	a, b, waits := listen(1), listen(2), listen(3)
	h.Join("t", a)
	h.Join("u", b)
	h.Confirm("t", nil)
	h.Confirm("u", nil)
	h.Join("w", waits)
	h.Fail(func(topic string) bool { return topic != "u" })
	h.Deliver(broadcast())
	a.got(t, "joined", "failed")
	b.got(t, "joined")
	waits.got(t)
	if n := h.Stats().Topics; n != 2 {
		t.Errorf("%d topics", n)
	}
	if log := mesh.take(); log[len(log)-1] != "drop t" {
		t.Errorf("subscriptions: %q", log)
	}
}

func TestExcept(t *testing.T) {
	for _, c := range []struct {
		name      string
		except    channel.Connection
		delivered []bool
	}{
		{"no connection", channel.Connection{}, []bool{true, true}},
		{"the connection of a subscriber", channel.Connection{Edge: "edge-1", ID: 2}, []bool{true, false}},
		{"an unknown connection", channel.Connection{Edge: "edge-1", ID: 9}, []bool{true, true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := newHub(t)
			listeners := []*listener{listen(1), listen(2)}
			for _, l := range listeners {
				h.Join("t", l)
			}
			h.Confirm("t", nil)
			b := broadcast()
			b.Except = c.except
			h.Deliver(b)
			n := uint64(0)
			for i, l := range listeners {
				if want := []string{"joined", frame}; c.delivered[i] {
					l.got(t, want...)
					n++
				} else {
					l.got(t, want[:1]...)
				}
			}
			if got := h.Stats().Delivered; got != n {
				t.Errorf("%d deliveries counted, want %d", got, n)
			}
		})
	}
}

func TestInvalidBroadcastsAreDropped(t *testing.T) {
	h, _ := newHub(t)
	long := strings.Repeat("t", channel.MaxBinaryTopicLen+1)
	l := listen(1)
	h.Join(long, l)
	h.Confirm(long, nil)
	h.Deliver(channel.Broadcast{Topic: long, Event: "e", Payload: []byte("x"), Binary: true})
	h.Deliver(channel.Broadcast{Topic: long, Event: channel.EventClose, Payload: []byte(`{}`)})
	l.got(t, "joined")
	if s := h.Stats(); s.Invalid != 2 || s.Delivered != 0 {
		t.Errorf("%+v", s)
	}
}

func TestIfSubscribed(t *testing.T) {
	h, _ := newHub(t)
	l := listen(1)
	calls := 0
	try := func() bool { return h.IfSubscribed("t", l, func() { calls++ }) }
	if try() {
		t.Error("subscribed before the join")
	}
	h.Join("t", l)
	h.Confirm("t", nil)
	if !try() {
		t.Error("not subscribed")
	}
	h.Leave("t", l, nil)
	if try() || calls != 1 {
		t.Errorf("%d calls", calls)
	}
}

func TestUnsubscribeDelay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, mesh := newHub(t)
		var wait sync.WaitGroup
		defer wait.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		wait.Go(func() { _ = h.Run(ctx) })
		subscriptions := func(want ...string) {
			t.Helper()
			synctest.Wait()
			if log := mesh.take(); !slices.Equal(log, want) {
				t.Errorf("after %v subscriptions: %q, want %q", time.Now(), log, want)
			}
		}
		a := listen(1)
		h.Join("t", a)
		h.Confirm("t", nil)
		subscriptions("want t")
		h.Leave("t", a, nil)
		time.Sleep(900 * time.Millisecond) // virtual time
		h.Join("t", a)                     // within the delay: no unsubscription
		time.Sleep(5 * time.Second)        // virtual time
		subscriptions()
		h.Leave("t", a, nil)
		h.Join("t", a)
		time.Sleep(500 * time.Millisecond) // virtual time
		h.Leave("t", a, nil)               // the delay starts again
		time.Sleep(900 * time.Millisecond) // virtual time
		subscriptions()
		time.Sleep(300 * time.Millisecond) // virtual time
		subscriptions("drop t")
		a.got(t, "joined", "joined", "joined")

		h.Join("t", a) // leaves before the confirmation: the topic is kept until then
		h.Leave("t", a, nil)
		time.Sleep(10 * time.Second) // virtual time
		subscriptions("want t")
		h.Confirm("t", nil)
		time.Sleep(1100 * time.Millisecond) // virtual time
		subscriptions("drop t")
		a.got(t)
		if s := h.Stats(); s.Topics != 0 || s.Subscribers != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// Compares the hub with a set: each member receives a broadcast once, and no one else
// does. There are enough subscribers that lists shrink.
func TestMembership(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		h, _ := newHub(t)
		all := make([]*listener, 200)
		for i := range all {
			all[i] = listen(uint64(i) + 1)
		}
		member := make(map[*listener]bool)
		h.Join("t", listen(999))
		h.Confirm("t", nil)
		for range rapid.IntRange(1, 30).Draw(rt, "steps") {
			join := rapid.Bool().Draw(rt, "join")
			from := rapid.IntRange(0, len(all)-1).Draw(rt, "from")
			for _, l := range all[from:min(from+rapid.IntRange(1, 120).Draw(rt, "n"), len(all))] {
				if join && !member[l] {
					h.Join("t", l)
				} else if !join && h.Leave("t", l, nil) != member[l] {
					rt.Fatalf("leave of %d, member: %v", l.connection, member[l])
				}
				member[l] = join
				l.log = nil
			}
			h.Deliver(broadcast())
			for _, l := range all {
				if received := len(l.log); received > 1 || member[l] != (received == 1) {
					rt.Fatalf("%d received it %d times, member: %v", l.connection, received, member[l])
				}
				l.log = nil
			}
		}
	})
}

// frameKeeper is a subscriber that stores the frame, as a socket does.
type frameKeeper struct {
	hub.Subscription
	last wsframe.Frame
}

func (*frameKeeper) Subscribed(error)                 {}
func (k *frameKeeper) Deliver(m *hub.Message)         { k.last, _ = m.Frame(hub.Format{}) }
func (*frameKeeper) Missed()                          {}
func (*frameKeeper) Failed()                          {}
func (*frameKeeper) Excluded(channel.Position)        {}
func (*frameKeeper) Reached(channel.Position)         {}
func (*frameKeeper) Excludes(*channel.Broadcast) bool { return false }

func TestEncodedOnce(t *testing.T) {
	h, _ := newHub(t)
	var keepers [100]frameKeeper
	for i := range keepers {
		h.Join("t", &keepers[i])
	}
	h.Confirm("t", nil)
	b := broadcast()
	h.Deliver(b)
	for i := range keepers {
		if &keepers[i].last.Wire()[0] != &keepers[0].last.Wire()[0] {
			t.Fatal("encoded more than once")
		}
	}
	if want, err := phx.V2.Broadcast(b); err != nil || string(keepers[0].last.Wire()) != string(want.Wire()) {
		t.Errorf("got %q", keepers[0].last.Wire())
	}
	if n := testing.AllocsPerRun(100, func() { h.Deliver(b) }); n > 2 {
		t.Errorf("%v allocations for a broadcast to %d subscribers", n, len(keepers))
	}
}

func BenchmarkDeliver(b *testing.B) {
	for _, n := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("subscribers=%d", n), func(b *testing.B) {
			h, _ := newHub(b)
			for range n {
				h.Join("room:lobby", &frameKeeper{})
			}
			h.Confirm("room:lobby", nil)
			m := channel.Broadcast{Topic: "room:lobby", Event: "new_msg", Payload: fmt.Appendf(nil, `{"body":"%0200d"}`, 7)}
			b.ReportAllocs()
			for b.Loop() {
				h.Deliver(m)
				for waited := true; waited; {
					waited = h.AwaitRoom(m.Topic)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/delivery")
		})
	}
}
