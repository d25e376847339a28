package uplink

import (
	"slices"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestCursorTakesEachDeliveryOnce(t *testing.T) {
	b := &deliveryCursor{}
	var got []string
	take := func(next *meshv1.Position, topics ...string) {
		var deliveries []*meshv1.Broadcast
		for _, topic := range topics {
			deliveries = append(deliveries, &meshv1.Broadcast{Topic: topic})
		}
		b.take(next, deliveries, func(d *meshv1.Broadcast) { got = append(got, d.GetTopic()) })
	}
	if b.position() != nil {
		t.Error("a position before the first stream")
	}
	first := &meshv1.Position{Session: 7, Number: 1}
	if b.begin(first) {
		t.Error("there was nothing before the first stream")
	}
	take(first, "a", "b")
	if p := b.position(); p.GetSession() != 7 || p.GetNumber() != 2 {
		t.Errorf("position %v", p)
	}
	second := &meshv1.Position{Session: 7, Number: 3}
	if b.begin(second) {
		t.Error("the session must continue")
	}
	take(first, "c") // the first stream delivers it late
	take(second, "c", "d")
	take(first, "d")
	if want := []string{"a", "b", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if !b.begin(&meshv1.Position{Session: 8, Number: 1}) {
		t.Error("another session: deliveries may be missing")
	}
}

// fakeHub records the calls of the uplink.
type fakeHub struct {
	three
	failed bool
}

func (h *fakeHub) Fail(func(topic string) bool) { h.failed = true }

func (h *fakeHub) Interrupt(func(topic string) bool, time.Time, bool) { h.failed = true }
func (h *fakeHub) Doubt()                                             { h.failed = true }

// Deliveries that a disconnected router has acknowledged must arrive after it
// reconnects, even if another router owns the topic now.
func TestDeliveriesArriveAfterTheirTopicMoved(t *testing.T) {
	u, _ := traced(t, 0)
	h := &fakeHub{}
	both, alone := viewOf("a", "b"), viewOf("a")
	topic := owned("b", "a", "b")
	stream := func(id string, number uint64, repeated ...*meshv1.Broadcast) *receiver {
		r := &receiver{
			link: &link{target: target{id: id}, uplink: u, local: h}, stream: newRouterStream(false, 1<<20, nil), accepted: func(string) {},
		}
		for _, m := range []*meshv1.AttachResponse{
			{Hello: &meshv1.Hello{Id: id, Incarnation: 1}, View: both, Next: &meshv1.Position{Session: 7, Number: number}, Deliveries: repeated},
			{Next: &meshv1.Position{Session: 7, Number: number + uint64(len(repeated))}},
		} {
			if err := r.handle(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
		return r
	}
	a, b := stream("a", 1), stream("b", 1)
	u.core.detach(b.stream, &b.fx)
	if err := a.handle(t.Context(), &meshv1.AttachResponse{View: alone}); err != nil {
		t.Fatal(err)
	}
	if u.Owner(topic) != "a" {
		t.Fatal("the topic did not move")
	}
	stream("b", 1, &meshv1.Broadcast{Topic: topic})
	u.running.Wait()
	if len(h.got) != 1 || h.failed {
		t.Errorf("got %v, failed: %v", h.got, h.failed)
	}
}
