package hub_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backlog"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
)

// meter counts the work that a hub does without releasing its lock.
type meter struct {
	*hub.Hub
	slowHistory

	step           atomic.Int64 // its end is reported outside of the hub's lock
	longest, total int
}

func newMeter(t *testing.T) *meter {
	t.Helper()
	m := &meter{}
	var err error
	if m.Hub, err = hub.New(&interest{}, &m.slowHistory, noop.Meter{}); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *meter) count() {
	if m.step.Load() == hub.StepSize {
		time.Sleep(time.Nanosecond) // virtual time, in which the previous holder of the lock reports its end
	}

	step := int(m.step.Add(1))
	if step == 1 {
		m.Later(func() { m.step.Store(0) })
	}
	m.total++
	m.longest = max(m.longest, step)
}

// metered is a subscriber whose calls are work.
type metered struct {
	frameKeeper

	meter *meter
}

func (s *metered) Deliver(*hub.Message)     { s.meter.count() }
func (s *metered) Reached(channel.Position) { s.meter.count() }

func (m *meter) fill(topic string, subscribers int, resumes bool) {
	for range subscribers {
		s := &metered{meter: m}
		s.Resumes = resumes
		m.Join(topic, s)
	}
	m.Confirm(topic, nil)
	synctest.Wait()
}

func at(offset int) channel.Broadcast {
	b := broadcast()
	b.Position = channel.Position{Epoch: 1, Offset: uint64(offset)}
	return b
}

func TestStepsDoNotGrowWithTheEdge(t *testing.T) {
	for name, work := range map[string]func(m *meter, size int){
		"a broadcast": func(m *meter, size int) {
			m.fill("t", size, false)
			m.Deliver(broadcast())
		},
		"a broadcast with a position": func(m *meter, size int) {
			m.fill("t", size, true)
			m.Deliver(at(1))
		},
		"the first position": func(m *meter, size int) {
			m.fill("t", size, true)
			m.Deliver(channel.Broadcast{Topic: "t", Position: channel.Position{Epoch: 1}})
		},
		"a long page for a small topic": func(m *meter, size int) {
			const subscribers = 100
			m.fill("t", subscribers, false)
			page := &hub.Page{Last: at(size / subscribers).Position}
			for offset := 2; offset <= size/subscribers; offset++ {
				page.Broadcasts = append(page.Broadcasts, at(offset))
			}
			m.Deliver(at(1))
			m.Interrupt(everyTopic, time.Time{}, false)
			m.done(page, nil)
		},
		"the search for the topics of a router": func(m *meter, size int) {
			for i := range size {
				m.Join(fmt.Sprint(i), &frameKeeper{})
				m.Confirm(fmt.Sprint(i), nil)
			}
			m.Fail(func(string) bool { m.count(); return false })
		},
	} {
		for _, size := range []int{10_000, 100_000} {
			testkit.Bubble(t, func(t *testing.T) {
				m := newMeter(t)
				work(m, size)
				synctest.Sleep(time.Millisecond)
				if m.total != size || m.longest > hub.StepSize {
					t.Errorf("%s: got %d visits, %d of them in one step, want %d and at most %d",
						name, m.total, m.longest, size, hub.StepSize)
				}
			})
		}
	}
}

// stalled returns a hub whose topic has a backlog that continues after a call of resume.
func stalled(t *testing.T, subscribers int) (h *hub.Hub, all []*listener, resume func()) {
	t.Helper()
	h, _ = newHub(t)
	writable := make(chan struct{})
	h.AwaitWriters = func() { <-writable }
	for i := range subscribers {
		all = append(all, listen(uint64(i)+1))
		h.Join("t", all[i])
	}
	h.Confirm("t", nil)
	synctest.Wait()

	large := broadcast()
	large.Event, large.Except.ID = "large", 1
	large.Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", queue.ProgressStep))
	h.Deliver(large)
	synctest.Wait()
	for _, l := range all {
		l.log = nil
	}

	return h, all, func() {
		close(writable)
		synctest.Wait()
	}
}

func TestGapsOfALargeTopicWaitInItsBacklog(t *testing.T) {
	for want, gap := range map[string]func(*hub.Hub){
		"failed": func(h *hub.Hub) { h.Fail(everyTopic) },
		"missed": (*hub.Hub).Doubt,
	} {
		testkit.Bubble(t, func(t *testing.T) {
			h, all, resume := stalled(t, 2*hub.StepSize)
			h.Deliver(broadcast())
			gap(h)
			all[len(all)-1].got(t)

			resume()
			time.Sleep(time.Second) // virtual time
			synctest.Wait()
			for _, l := range all {
				l.got(t, frame, want)
			}
			if removed := h.Stats().Topics == 0; removed != (want == "failed") {
				t.Errorf("after the subscribers have %s, the hub has %+v", want, h.Stats())
			}
		})
	}
}

// ranked notes the place of each of its deliveries among all that share the counter.
type ranked struct {
	listener

	deliveries *int
	ranks      []int
}

func (r *ranked) Deliver(*hub.Message) {
	*r.deliveries++
	r.ranks = append(r.ranks, *r.deliveries)
}

func TestBurstReachesEachSubscriberAtOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const burst = 10
		h, _, resume := stalled(t, 2*hub.StepSize)
		var deliveries int
		both := []*ranked{{deliveries: &deliveries}, {deliveries: &deliveries}}
		for _, r := range both {
			r.connection = 1
			h.Join("t", r)
		}

		for range burst {
			h.Deliver(broadcast())
		}
		resume()
		for _, r := range both {
			if len(r.ranks) != burst || r.ranks[burst-1]-r.ranks[0] != burst-1 {
				t.Errorf("a subscriber got the deliveries %v, want %d in a row", r.ranks, burst)
			}
		}
	})
}

func TestFailedLargeTopicConfirmsNoRejoin(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _, resume := stalled(t, 2*hub.StepSize)
		meanwhile, again := listen(1), listen(1)
		h.Fail(everyTopic)
		h.Join("t", meanwhile)

		resume()
		h.Join("t", again)
		time.Sleep(time.Second) // virtual time
		synctest.Wait()
		meanwhile.got(t, "joined", "failed")
		again.got(t)
	})
}

func TestLargeTopicDelaysOnlyWhatMustFollowIt(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, all, resume := stalled(t, 2*hub.StepSize)
		small, banned, late := listen(1), all[0], listen(1)
		h.Join("small", small)
		h.Confirm("small", nil)

		h.Deliver(broadcast())
		h.Deliver(channel.Broadcast{Topic: "small", Event: "e", Payload: []byte("{}")})
		small.got(t, "joined", `[null,null,"small","e",{}]`)
		h.Leave("t", banned, nil)
		h.Join("t", late)

		if !h.AwaitDeliveries(t.Context(), func(topic string) bool { return topic == "small" }) {
			t.Error("the wait for the small topic has failed")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if h.AwaitDeliveries(ctx, everyTopic) {
			t.Error("the wait for all topics has overtaken the backlog")
		}

		for _, l := range []*listener{all[1], all[1], banned, late} {
			h.Expedite("t", l)
		}
		all[1].got(t, frame)
		all[2].got(t)

		resume()
		all[1].got(t)
		all[2].got(t, frame)
		banned.got(t)
		late.got(t, "joined")
		if h.Backlogged("t") {
			t.Error("the backlog has not ended")
		}
	})
}

func TestBacklogIsBoundedByItsSubscribers(t *testing.T) {
	for _, size := range []int{4_000, 16_000} {
		testkit.Bubble(t, func(t *testing.T) {
			h, all, resume := stalled(t, size)
			b := broadcast()
			b.Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", 10_000))

			var accepted atomic.Int64
			go func() {
				for range 60 {
					h.Deliver(b)
					accepted.Add(1)
					for waited := true; waited; {
						waited = h.AwaitRoom("t")
					}
				}
			}()
			synctest.Wait()

			if got := int(accepted.Load()) * len(b.Payload) / size; got < 20 || got > 32 {
				t.Errorf("the backlog has %d bytes for each of %d subscribers, want 20 to 32", got, size)
			}
			for _, l := range all {
				h.Leave("t", l, nil)
			}
			resume()
			if accepted.Load() != 60 {
				t.Errorf("the source has passed on %d of 60 broadcasts", accepted.Load())
			}
		})
	}
}

func TestSendQueueTakesAClientsShareOfAFullBacklog(t *testing.T) {
	for name, limits := range map[string]backlog.Limits{
		"the defaults":   {Bytes: 256 << 10},
		"a short memory": {Bytes: 256 << 10, Scarce: func() bool { return true }},
		"a small queue":  {Bytes: 32 << 10},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			limits.Now = func() int64 { return 1 }
			h, all, resume := stalled(t, 16_000)
			h.SendQueueBytes = limits.Most
			b := broadcast()
			b.Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", 4000))
			go func() {
				for range 150 {
					h.Deliver(b)
					for waited := true; waited; {
						waited = h.AwaitRoom("t")
					}
				}
			}()
			synctest.Wait()

			h.Expedite("t", all[1])
			var unread backlog.Queue
			for i, text := range all[1].log {
				if fits, _ := unread.Push(wsframe.New(wsframe.Text, []byte(text)), limits); !fits {
					t.Errorf("with %s, the send queue overflows at %d of %d broadcasts", name, i, len(all[1].log))
					break
				}
			}
			if len(all[1].log) < 20 {
				t.Errorf("with %s, the backlog had only %d broadcasts", name, len(all[1].log))
			}

			for _, l := range all {
				h.Leave("t", l, nil)
			}
			resume()
		})
	}
}

func TestBacklogsAreBoundedByTheirWork(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const size = 50_000
		h, all, resume := stalled(t, size)
		var accepted atomic.Int64
		go func() {
			for range 2 * hub.MaxVisits / size {
				h.Deliver(broadcast())
				accepted.Add(1)
				for waited := true; waited; {
					waited = h.AwaitRoom("t")
				}
			}
		}()
		synctest.Wait()

		// The pass that has stalled still counts.
		if got := accepted.Load() * size; got != hub.MaxVisits {
			t.Errorf("the backlog has accepted %d visits, want %d", got, hub.MaxVisits)
		}
		if h.AwaitRoom("small") {
			t.Error("a topic without a backlog has waited")
		}
		for _, l := range all {
			h.Leave("t", l, nil)
		}
		resume()
	})
}

// restless is a subscriber that changes the topic when the hub has released its lock.
type restless struct {
	frameKeeper

	hub    *hub.Hub
	change func()
	events string
}

func (r *restless) Deliver(m *hub.Message) {
	r.events += fmt.Sprint(m.Latest())
	if r.change != nil {
		r.hub.Later(r.change)
		r.change = nil
	}
}

func TestMembersThatStayReceiveEachBroadcastOnceAndInOrder(t *testing.T) {
	const size = 3 * hub.StepSize
	member := rapid.IntRange(0, size-1)
	rapid.Check(t, func(rt *rapid.T) {
		h, _ := newHub(t)
		all, left := make([]*restless, size), map[int]bool{}
		for i := range all {
			all[i] = &restless{hub: h}
			h.Join("t", all[i])
		}
		h.Confirm("t", nil)

		for range 4 {
			first, count := member.Draw(rt, "first"), rapid.IntRange(1, hub.StepSize).Draw(rt, "count")
			leaving := all[first:min(first+count, size)]
			for i := range leaving {
				left[first+i] = true
			}
			all[member.Draw(rt, "trigger")].change = func() {
				for _, r := range leaving {
					h.Leave("t", r, nil)
				}
				h.Join("t", &frameKeeper{})
			}
		}

		for key := range uint64(3) {
			b := broadcast()
			b.Latest = key + 1
			h.Deliver(b)
		}
		delivered := make(chan struct{})
		h.AfterDeliveries("t", func() { close(delivered) })
		<-delivered

		for i, r := range all {
			endsEarly := left[i] && r.events == "123"[:min(len(r.events), 3)]
			if r.events != "123" && !endsEarly {
				rt.Fatalf("member %d got the broadcasts %q, want 123", i, r.events)
			}
		}
	})
}

// waiter is a subscriber whose join takes time.
type waiter struct {
	frameKeeper

	joined *atomic.Int64
}

func (w *waiter) Subscribed(error) {
	time.Sleep(time.Millisecond) // virtual time
	w.joined.Add(1)
}

func TestConfirmationDoesNotWaitForACrowd(t *testing.T) {
	for _, size := range []int{2_000, 20_000} {
		testkit.Bubble(t, func(t *testing.T) {
			h, _ := newHub(t)
			var joined atomic.Int64
			for range size {
				h.Join("t", &waiter{joined: &joined})
			}

			h.Confirm("t", nil)
			inline := joined.Load()
			time.Sleep(time.Minute) // virtual time
			if inline != 0 || joined.Load() != int64(size) {
				t.Errorf("got %d joins within the call and %d in all, want 0 and %d", inline, joined.Load(), size)
			}
		})
	}
}
