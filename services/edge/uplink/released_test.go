package uplink

import (
	"testing"
)

func TestFlushWaitsForTheRouter(t *testing.T) {
	b, view, calls := newBench(t), viewOf("r1"), 0
	s := b.attach("r1", view)
	(&Uplink{core: b.core}).Flush([]string{"r1"}, func() { calls++ })
	s.carryAll()
	early := calls
	s.ackInterest(view.GetHash())
	if early != 0 || calls != 1 {
		t.Errorf("%d calls before the acknowledgement and %d after it, want 0 and 1", early, calls)
	}
}
