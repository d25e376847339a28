package uplink

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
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
		"when the router has left": func(b *bench, r1, r2 *stream) { r1.end(); r2.report(viewOf("r2")); b.pass(SweepInterval) },
		"at the timeout":           func(b *bench, _, _ *stream) { b.pass(OwnerTimeout) },
		"when the edge stops":      func(b *bench, _, _ *stream) { b.core.close(&b.fx); b.apply() },
	} {
		t.Run(name, func(t *testing.T) {
			b, calls := newBench(t), 0
			r1, r2 := b.attach("r1", both), b.attach("r2", both)
			r1.carryAll()
			(&Uplink{core: b.core}).Flush([]string{"unknown", "r1"}, func() { calls++ })
			r1.ackInterest(both.GetHash()) // of the steps before the barrier
			acknowledge(r2)
			if b.pass(time.Second); calls != 0 {
				t.Fatal("the barrier ended early")
			}
			if end(b, r1, r2); calls != 1 || len(b.core.barriers) > 0 {
				t.Errorf("%d calls, barriers %v", calls, b.core.barriers)
			}
		})
	}
}

func TestOnlyDurablePublishHasItsKey(t *testing.T) {
	for durable, want := range map[bool]string{true: "k", false: ""} {
		if got := newPublish(channel.Broadcast{Key: "k", Durable: durable}, nil, time.Time{}).message.GetKey(); string(got) != want {
			t.Errorf("durable %v: key %q", durable, got)
		}
	}
}
