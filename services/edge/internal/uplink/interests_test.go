package uplink

import (
	"fmt"
	"testing"
)

func TestAcknowledgementVisitsOnlyItsJoins(t *testing.T) {
	for _, size := range []int{1_000, 10_000} {
		in := newInterests(&clock{}, newFleet())
		stream := in.fleet.connect("a", "a")
		for i := range size {
			in.subscribe(fmt.Sprint("room:", i))
		}
		last := &stream.waiting[size-1]

		var fx effects
		stream.ackedStep, stream.ackedView = 1, stream.view.hash
		in.confirmJoins(stream, &fx)
		if moved := last != &stream.waiting[size-2]; moved || len(fx.confirmed) != 1 {
			t.Errorf("%d of %d joins are confirmed, want 1; the others were moved: %t", len(fx.confirmed), size, moved)
		}
	}
}

func TestAcknowledgementOfARemovedTopicDoesNotConfirmItsNextJoin(t *testing.T) {
	in := newInterests(&clock{}, newFleet())
	stream := in.fleet.connect("a", "a")
	in.subscribe("room:1")
	in.unsubscribe("room:1")
	in.subscribe("room:1")

	for step, want := range []bool{false, false, false, true} {
		stream.ackedStep, stream.ackedView = uint64(step), stream.view.hash
		in.confirmJoins(stream, &effects{})
		if got := in.hasConfirmedTopics(); got != want {
			t.Errorf("after step %d, the join is confirmed: %t, want %t", step, got, want)
		}
	}
}
