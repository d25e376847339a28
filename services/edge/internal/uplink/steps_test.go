package uplink

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// busyHub is a hub whose work takes time.
type busyHub struct {
	three

	loops proc.Loops
	stuck error // what the watchdog has reported
}

func (h *busyHub) work() {
	time.Sleep(time.Second) // virtual time
	if err := h.loops.Check(); err != nil {
		h.stuck = err
	}
}

func (h *busyHub) Deliver(channel.Broadcast) int { h.work(); return 1 }
func (h *busyHub) Confirm(string, error)         { h.work() }

func (*busyHub) Fail(func(string) bool)                       { time.Sleep(time.Minute) } // virtual time
func (*busyHub) Interrupt(func(string) bool, time.Time, bool) { time.Sleep(time.Minute) } // virtual time

// watched begins a stream to the only router.
func (h *busyHub) watched(t *testing.T, u *Uplink) (r *receiver, receive func(*meshv1.AttachResponse)) {
	t.Helper()
	r = &receiver{
		link:   &link{target: target{id: "r1"}, uplink: u, local: h},
		stream: newRouterStream(false, 1<<20, nil), accepted: func(string) {}, watch: h.loops.Add("receives"),
	}
	receive = func(m *meshv1.AttachResponse) {
		r.watch.Begin()
		defer r.watch.End()
		if err := r.handle(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	receive(&meshv1.AttachResponse{
		Hello: &meshv1.Hello{Id: "r1", Incarnation: 1}, View: viewOf("r1"),
		Next: &meshv1.Position{Session: 7, Number: 1},
	})
	return r, receive
}

func TestLongBatchDoesNotFailTheHealthCheck(t *testing.T) {
	for _, size := range []int{25, 250} {
		testkit.Bubble(t, func(t *testing.T) {
			u, _ := traced(t, 0)
			h := &busyHub{}
			u.deps.Suspend = func(Missed) {
				for range size {
					h.work()
				}
			}
			r, receive := h.watched(t, u)
			for i := range size {
				u.Subscribe(fmt.Sprint("room:", i))
			}

			began := time.Now()
			receive(&meshv1.AttachResponse{
				Tallies:     []*meshv1.Tally{{Router: "r1", Incarnation: 1, Latest: 1}},
				Deliveries:  slices.Repeat([]*meshv1.Broadcast{{Topic: "room:1"}}, size),
				InterestAck: &meshv1.InterestAck{Seq: r.stream.lastStep, View: viewOf("r1").GetHash()},
			})
			if took, want := time.Since(began), time.Duration(3*size)*time.Second; took != want || h.stuck != nil {
				t.Errorf("after %s of work, the watchdog reports %v, want %s and nothing", took, h.stuck, want)
			}
		})
	}
}

func TestTickDoesNotWaitForAVisitOfAllTopics(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		u, _ := traced(t, 0)
		began := time.Now()
		u.apply(&effects{lost: func(string) bool { return true }, gaps: []gap{{}}}, &busyHub{}, nil)
		synctest.Wait()
		returned := time.Since(began)

		u.running.Wait()
		if visited := time.Since(began); returned != 0 || visited != time.Minute {
			t.Errorf("apply returned after %s, and the visits after %s, want 0s and 1m", returned, visited)
		}
	})
}

func TestReceiverAnnouncesOnlyTheFirstTopics(t *testing.T) {
	for _, size := range []int{10_000, 100_000} {
		b := newBench(t)
		for i := range size {
			b.core.interests.subscribe(fmt.Sprint("room:", i))
		}

		s := b.greet("a", 1)
		b.core.handleView(s.stream, viewOf("a"), &b.fx)
		s.carryAll()
		inline := s.added

		b.apply()
		s.carryAll()
		if inline > 3*stepTopics || s.added != size {
			t.Errorf("the receiver has announced %d of %d topics, want at most %d of %d",
				inline, s.added, 3*stepTopics, size)
		}
	}
}
