package uplink

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestBarrierEnds(t *testing.T) {
	both := viewOf("r1", "r2")
	acknowledge := func(s *stream) {
		s.carryAll()
		s.ackInterest(both.GetHash())
	}
	for name, end := range map[string]func(b *bench, r1, r2 *stream){
		"with its acknowledgement": func(_ *bench, r1, _ *stream) { acknowledge(r1) },
		"on the next stream":       func(b *bench, r1, _ *stream) { r1.end(); acknowledge(b.attach("r1", both)) },
		"when the router has left": func(b *bench, r1, r2 *stream) { r1.end(); r2.report(viewOf("r2")); b.pass(TickInterval) },
		"at the timeout":           func(b *bench, _, _ *stream) { b.pass(OwnerTimeout) },
		"when the edge stops":      func(b *bench, _, _ *stream) { b.core.close(&b.fx); b.apply() },
	} {
		t.Run(name, func(t *testing.T) {
			b, calls := newBench(t), 0
			r1, r2 := b.attach("r1", both), b.attach("r2", both)
			r1.carryAll()
			(&Uplink{core: b.core}).FlushUntil([]string{"unknown", "r1"}, nil, func() { calls++ })
			r1.ackInterest(both.GetHash()) // of the steps before the barrier
			acknowledge(r2)
			if b.pass(time.Second); calls != 0 {
				t.Fatal("the barrier ended early")
			}
			if end(b, r1, r2); calls != 1 || len(b.core.barriers.waiting) > 0 {
				t.Errorf("%d calls, barriers %v", calls, b.core.barriers.waiting)
			}
		})
	}
}

func TestBarrierWithAPositionNeedsNoStep(t *testing.T) {
	both := viewOf("r1", "r2")
	deliver := func(s *stream, session, number uint64) {
		s.bench.core.handleDelivered(s.stream, &meshv1.Position{Session: session, Number: number + 1}, &s.bench.fx)
		s.bench.apply()
	}
	acknowledge := func(s *stream) {
		s.carryAll()
		s.ackInterest(both.GetHash())
	}
	for name, tc := range map[string]struct {
		session uint64
		steps   uint64
		end     func(b *bench, r1 *stream)
	}{
		"the delivery arrives":     {7, 0, func(_ *bench, r1 *stream) { deliver(r1, 7, 5) }},
		"the stream breaks":        {7, 0, func(b *bench, r1 *stream) { r1.end(); acknowledge(b.attach("r1", both)) }},
		"it is of another session": {8, 1, func(_ *bench, r1 *stream) { acknowledge(r1) }},
	} {
		t.Run(name, func(t *testing.T) {
			b, calls := newBench(t), 0
			r1, r2, u := b.attach("r1", both), b.attach("r2", both), &Uplink{core: b.core}
			deliver(r1, 7, 3)
			before := r1.stream.lastStep
			u.FlushUntil([]string{"r1"}, &meshv1.Position{Session: 7, Number: 3}, func() { calls++ })
			u.FlushUntil([]string{"r1"}, &meshv1.Position{Session: tc.session, Number: 5}, func() { calls++ })
			deliver(r1, 7, 4)
			deliver(r2, 8, 9)
			if steps := r1.stream.lastStep - before; calls != 1 || steps != tc.steps {
				t.Fatalf("%d calls after %d steps", calls, steps)
			}
			if tc.end(b, r1); calls != 2 || len(b.core.barriers.waiting) > 0 {
				t.Errorf("%d calls, barriers %v", calls, b.core.barriers.waiting)
			}
		})
	}
}

func TestBarrierDoesNotOvertakeAnEarlierOne(t *testing.T) {
	bs := newBarriers(&clock{}, newFleet())
	stream := bs.fleet.connect("a", "a")
	stream.session = 7
	bs.add("a", nil, nil)
	bs.add("a", &meshv1.Position{Session: 7, Number: 1}, nil)

	var fx effects
	stream.delivered = 1
	bs.complete("a", &fx)
	early := len(fx.flushed)

	stream.ackedStep = stream.lastStep
	bs.complete("a", &fx)
	if early != 0 || len(fx.flushed) != 2 {
		t.Errorf("%d barriers ended before the ping returned and %d after it, want 0 and 2", early, len(fx.flushed))
	}
}

func TestOnlyDurablePublishHasItsKey(t *testing.T) {
	for durable, want := range map[bool]string{true: "k", false: ""} {
		if got := newPublish(channel.Broadcast{Key: "k", Durable: durable}, nil, time.Time{}).message.GetKey(); string(got) != want {
			t.Errorf("durable %v: key %q", durable, got)
		}
	}
}
