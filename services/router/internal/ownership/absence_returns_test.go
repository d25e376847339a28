package ownership

import (
	"testing"
	"time"
)

// A router that has kept serving ends its epochs only after the others have had the time to connect.
func TestHistoriesThatMoveRightAfterAReturnAreSuperseded(t *testing.T) {
	for name, oneIsGone := range map[string]bool{"all are back": false, "one is gone": true} {
		f := newFleet("a b c")
		a, c := f.get("a"), f.get("c")
		f.move(a, true)
		f.now = f.now.Add(10 * time.Second)
		f.update()

		if oneIsGone {
			f.routers = f.routers[:2]
			delete(f.get("b").owners.peers, c.GetId())
		}
		a.absence.own.noteMissed(start, f.now)
		f.move(a, false)

		if got := a.absence.Superseded(f.now); got != oneIsGone {
			t.Errorf("%s: superseded is %t", name, got)
		}
	}
}
