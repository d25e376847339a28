package ownership

import (
	"math"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// The router has served without b. Its crash can therefore lose messages of topics that move from b to a.
func TestRouterThatAPeerMissesDoesNotCountAsCrashed(t *testing.T) {
	f := newFleet("a b x")
	a, x := f.get("a"), f.get("x")
	absent := []*meshv1.AbsentRouter{{Id: "x", Incarnation: x.GetIncarnation()}}
	a.absence.Reported("b", &meshv1.Absence{Absent: absent}, f.now)
	if got := f.play(t, script{100: "kx"}, 150); !slices.Equal(got, []int{130}) {
		t.Errorf("the rounds are at the seconds %v, want one 30 s after the crash", got)
	}
}

func TestRouterWithHistoriesMakesUpForTheRoundsThatItHasMissed(t *testing.T) {
	for _, age := range []*durationpb.Duration{durationpb.New(time.Hour), {Seconds: math.MaxInt64}} {
		f := newFleet("a b")
		f.get("a").absence.Learn([]*meshv1.AbsentRouter{{Id: "x", Incarnation: 9, Age: age}}, f.now)
		if got := f.play(t, nil, 100); !slices.Equal(got, []int{0}) {
			t.Errorf("age %v: the rounds are at the seconds %v, want one at once", age, got)
		}
	}
}

func TestRouterRunsTheLastRoundOfAStrangerWhoseExitItHearsFirst(t *testing.T) {
	f := newFleet("a b")
	a := f.get("a").absence
	a.Reported("b", &meshv1.Absence{Ended: []*meshv1.EndedRouter{{Id: "x", Incarnation: 9}}}, f.now)

	for _, second := range []int{1, 20} { // an edge repeats its report
		f.runUntil(second)
		a.Learn([]*meshv1.AbsentRouter{{Id: "x", Incarnation: 9}}, f.now)
	}
	if got := f.play(t, nil, 200); !slices.Equal(got, []int{1}) {
		t.Errorf("the rounds are at the seconds %v, want one after the first report", got)
	}
}

func TestRouterNeedsNoRoundForItsPredecessorAtTheSameAddress(t *testing.T) {
	f := newFleet("a")
	a := f.get("a")
	a.absence.Learn([]*meshv1.AbsentRouter{{Id: "a", Incarnation: 9, Address: a.GetAddress(), Fleet: 1}}, f.now)
	if got := f.play(t, nil, 200); len(got) > 0 {
		t.Errorf("the rounds are at the seconds %v, want none", got)
	}
}
