package overview

import (
	"strings"
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// afterFailedCanary returns a fleet whose clients have returned from e2 in green to e1 in blue.
func afterFailedCanary(blueRejects, greenRejects uint64) *world {
	w := newWorld()
	blue, green := w.edges[0], w.edges[1]
	blue.Group, green.Group, green.Connections = "blue", "green", 0
	w.tick(10)

	blue.Activity.RejectedSockets = []*fleetv1.ReasonCount{{Reason: "origin", Count: blueRejects}}
	green.Activity.RejectedSockets = []*fleetv1.ReasonCount{{Reason: "origin", Count: greenRejects}}
	w.tick(5)

	w.status.Overrides = &fleetv1.Overrides{
		Seq: 2, Rollout: &fleetv1.Rollout{From: "green", To: "blue", Abort: true},
		Verdict: &fleetv1.Verdict{From: "blue", To: "green", Canary: 7, Result: fleetv1.VerdictResult_VERDICT_RESULT_FAILED},
	}
	return w
}

func TestAFailedCanaryPrecedesItsRejectionsInTheHeadline(t *testing.T) {
	w := afterFailedCanary(3, 200)
	for second := range 70 {
		o := w.tick(1)
		if got, want := o.GetHeadline().GetTitle(), "The canary in group green has failed"; got != want {
			t.Fatalf("after %d s: got %q, want %q", second, got, want)
		}

		listed := len(o.GetProblems()) > 0
		isTrouble := o.GetHeadline().GetLevel() == fleetv1.Level_LEVEL_TROUBLE
		if isTrouble != listed || second == 0 && !listed {
			t.Fatalf("after %d s: the headline is %v, and the problems are %v", second, o.GetHeadline(), o.GetProblems())
		}
	}
}

func TestAFailedCanaryHidesNoRejectionsOfTheOldGroup(t *testing.T) {
	w := afterFailedCanary(200, 200)
	if got, want := w.tick(1).GetHeadline().GetTitle(), "Edges reject many clients"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFailedCanaryHidesNoOtherTrouble(t *testing.T) {
	w := afterFailedCanary(0, 200)
	w.vanish("r2")
	if got, want := w.tick(5).GetHeadline().GetTitle(), "r2 vanished"; !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}
