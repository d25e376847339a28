package cluster

import (
	"fmt"
	"slices"
	"testing"
)

// This file tries to get a good verdict from a fleet whose counters look better than it is.

func TestVisitorsNoticeEachFlaw(t *testing.T) {
	for _, mistake := range []flaw{wrongOrigin, missingNamespace} {
		t.Run(string(mistake), func(t *testing.T) {
			twoGroups(t, 5, mistake, func(o *operator) {
				o.command(toGreen)
				o.wait(8)
				if n := o.countOn("green", o.visitors.now(), func(c visitor) bool { return !c.rejected.IsZero() }); n != 5 {
					o.fail("%d visitors know that green rejects them, want 5", n)
				}
			})
		})
	}
}

// The clients have all moved before the second command, and try again only every few seconds.
func TestRepeatedRolloutFailsAgain(t *testing.T) {
	for _, mistake := range []flaw{wrongOrigin, missingNamespace} {
		for _, seconds := range []int{12, 18} {
			t.Run(fmt.Sprint(mistake, " after ", seconds), func(t *testing.T) {
				twoGroups(t, 15, mistake, func(o *operator) {
					o.finishes(o.begin(toGreen, "green", nil), false, "green rejects")
					o.wait(seconds)
					o.finishes(o.begin(toGreen, "green", nil), false, "green rejects")
				})
			})
		}
	}
}

// besidePlanner starts two presence instances, and gives the commands to the one that does not plan.
func besidePlanner(t *testing.T, mistake flaw, f func(o *operator, planner *presenceNode)) {
	t.Helper()
	operate(t, 1, 2, func(o *operator) {
		o.add("blue", "")
		o.deploy("blue", 30)
		o.flaws["green"] = mistake
		o.add("green", "")
		o.wait(11)

		if status, _ := o.status(); status.Planner == o.presence[0].id {
			slices.Reverse(o.presence)
		}
		f(o, o.presence[1])
	})
}

func TestTesterDoesNotStandInForACanary(t *testing.T) {
	besidePlanner(t, flawless, func(o *operator, planner *presenceNode) {
		j := o.begin(toGreen+" --canary 5", "green", nil)
		o.endInstance(planner, true)
		o.test(o.edgesOf("green")[0], 1)
		o.finishes(j, false, "no client has moved")
	})
}

func TestBadCanaryGoesBackWhenItsPlannerCrashes(t *testing.T) {
	for _, seconds := range []int{0, 4, 7} {
		t.Run(fmt.Sprint(seconds), func(t *testing.T) {
			besidePlanner(t, brokenJoins, func(o *operator, planner *presenceNode) {
				j := o.begin(toGreen+" --canary 5", "green", nil)
				o.wait(seconds)
				o.endInstance(planner, true)
				o.finishes(j, false, "The clients go back")
				o.wait(2)
				o.wantOn("blue", 30, 30)
			})
		})
	}
}

func TestCanaryFailsIfGreenEnds(t *testing.T) {
	for output, end := range map[string]func(*operator, *edgeNode){
		"none of its edges is ready": (*operator).terminate, "has crashed": (*operator).crash,
	} {
		t.Run(output, func(t *testing.T) {
			twoGroups(t, 30, flawless, func(o *operator) {
				j := o.begin(toGreen+" --canary 5", "green", nil)
				o.wait(30) // the shortest watch is over, so the verdict does not race with the exit of the edge
				end(o, o.edgesOf("green")[0])
				o.finishes(j, false, output)
			})
		})
	}
}

func TestCanaryNoticesClientsThatItsFirstReportsLacked(t *testing.T) {
	twoGroups(t, 0, wrongOrigin, func(o *operator) {
		j := o.begin(toGreen+" --canary 5", "green", nil)
		o.test(o.edgesOf("blue")[0], 3)
		o.finishes(j, false, "only after the start")
	})
}

func TestCanaryJudgesBesideASilentOldEdge(t *testing.T) {
	twoGroups(t, 30, flawless, func(o *operator) {
		o.separate(o.presence[0], o.edgesOf("blue")[:1], false)
		o.wait(70)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), true, "The canary has passed")
	})
}

func TestSilentOldEdgeMayHaveAllClients(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		full := o.deploy("blue", 5)
		o.separate(o.presence[0], []*edgeNode{full}, false)
		o.add("blue", "")
		o.add("green", "")
		o.wait(70)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), false, "does not report to presence")
	})
}
