package outbox

import (
	"testing"
	"time"
)

func TestSecondInWhichAReaderBegins(t *testing.T) {
	const ours, sibling, other, start, never = 1, 2, 3, 100, 1000
	// runs describes a fleet that renews its stamp up to a second. A pooler keeps the last one.
	runs := func(kind stampKind, fleet, last uint32, pooled bool) func(uint32) []stamp {
		return func(now uint32) []stamp {
			if now > last && !pooled {
				return nil
			}
			return []stamp{{kind, fleet, min(now, last)}}
		}
	}
	ended := func(uint32) []stamp { return []stamp{{production, other, start}, {stopped, other, start}} }
	// withdraws describes a server that stops in a second, and whose successor claims from another one on.
	withdraws := func(last, back uint32) func(uint32) []stamp {
		return func(now uint32) []stamp {
			if now <= last {
				return []stamp{{production, other, now}}
			}
			return append(runs(production, other+1, now*min(now/back, 1), false)(now), stamp{stopped, other, last})
		}
	}
	for _, c := range []struct {
		name   string
		kind   stampKind
		stamps func(now uint32) []stamp
		outage uint32 // the database is away from second 105 to this one
		want   uint32
	}{
		{"the table is free", production, runs(production, other, 0, false), 0, start},
		{"its own fleet reads", production, runs(production, sibling, never, false), 0, start},
		{"another fleet reads", production, runs(production, other, never, false), 0, never},
		{"another fleet stops", production, runs(production, other, 110, false), 0, 126},
		{"another fleet stops at once", production, runs(production, other, start, false), 0, 116},
		{"its predecessor withdraws", production, withdraws(110, never), 0, 117},
		{"another server restarts", production, withdraws(110, 116), 0, never},
		{"production restarts slowly beside staging", production, withdraws(800, 814), 0, never},
		{"production ends beside staging", production, withdraws(800, never), 0, 816},
		{"another fleet hangs", production, runs(production, other, 110, true), 0, 125},
		{"both lose the database", production, runs(production, other, 102, false), 150, 165},
		{"its predecessor has crashed", production, runs(production, other, start, true), 0, 104},
		{"its predecessor has stopped", production, ended, 0, start},
		{"the clock has jumped back", production, func(uint32) []stamp { return []stamp{{production, other, 4000}} }, 0, start},
		{"production meets dev", production, runs(development, other, never, false), 0, start},
		{"dev has seen production", development, runs(production, other, start, false), 0, never},
		{"dev starts while production restarts", development, ended, 0, never},
		{"another dev stops", development, runs(development, other, 110, false), 0, 126},
	} {
		var p precedence
		second := uint32(start)
		for ; second < never; second++ {
			now := time.Unix(int64(second), 0)
			p.setFleet(c.kind, []uint32{ours, sibling}, now)
			if second >= 105 && second <= c.outage {
				p.noteFailedRead(now)
			} else if p.update(c.stamps(second), second, now) {
				break
			}
		}
		if second != c.want || p.waiting() != (c.want == never) {
			t.Errorf("%s: got %d, want %d; waiting: %t", c.name, second, c.want, p.waiting())
		}
	}
}

func TestMarkOfAReplacedRouterIsNoRival(t *testing.T) {
	var p precedence
	p.setFleet(production, []uint32{1}, time.Unix(100, 0))
	p.setFleet(production, []uint32{2}, time.Unix(101, 0))
	if !p.update([]stamp{{production, 1, 100}}, 101, time.Unix(101, 0)) {
		t.Error("the reader waits for its own mark")
	}
}
