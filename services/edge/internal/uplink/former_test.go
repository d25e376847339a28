package uplink

import (
	"fmt"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
)

// formerOf returns the routers that the next heartbeats of a stream name.
func formerOf(s *stream) (ids []string) {
	next := s.bench.core.formerChanges(s.stream)
	for former := next(); former != nil; former = next() {
		for _, r := range former.GetRouters() {
			ids = append(ids, r.GetId())
		}
	}
	return ids
}

func TestEachLostGroupReachesTheNextRouters(t *testing.T) {
	b := newBench(t)
	b.attach("far", viewOf("far")).end()
	b.attach("near", viewOf("near")).end() // before its first heartbeat

	near := b.attach("near", viewOf("near"))
	if got := formerOf(near); !slices.Equal(got, []string{"far", "near"}) {
		t.Errorf("got %v, want both groups", got)
	}

	b.pass(handOnTime + SweepInterval)
	if got := formerOf(b.attach("late", viewOf("near", "late"))); got != nil {
		t.Errorf("a later router has got %v, want nothing", got)
	}
}

func TestCrashLoopKeepsTheFirstAndTheLastLostGroup(t *testing.T) {
	b := newBench(t)
	for i := range 100 {
		b.attach(fmt.Sprint(i), viewOf(fmt.Sprint(i))).end()
	}

	got := formerOf(b.attach("r", viewOf("r")))
	if len(got) != maxFormer || got[0] != "0" || got[maxFormer-1] != "99" {
		t.Errorf("got %v, want %d groups from 0 to 99", got, maxFormer)
	}
}

func TestStrayRouterIsNoFormerOne(t *testing.T) {
	b := newBench(t)
	own := b.attach("r", viewOf("r"))
	b.core.setOutside(map[ring.Member]bool{{ID: "x", Incarnation: 1}: true})
	b.attach("x", viewOf("x")).end()

	if got := formerOf(own); got != nil {
		t.Errorf("got %v, want nothing", got)
	}
}
