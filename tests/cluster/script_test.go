package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// This file follows the steps of a deployment script, while an operator acts between them.

const (
	tryGreen      = toGreen + " --canary 5"
	continueGreen = toGreen + " --continue"
)

func TestCanaryWithOtherNamespacesMovesNobody(t *testing.T) {
	twoGroups(t, 30, missingNamespace, func(o *operator) {
		before := o.visitors.now()
		o.finishes(o.begin(tryGreen, "green", nil), false, "reload it on blue and the routers first")
		o.finishes(o.begin("rollout abort --back-to blue", "blue", nil), true, "green has no connections left")

		for i, c := range o.visitors.now() {
			if !c.opened.Equal(before[i].opened) {
				o.fail("client %d has reconnected", i)
			}
		}
	})
}

// A throttled client has no moment without pending requests.
func TestThrottledClientsReturnFromAFailedCanary(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		o.visitors.change(func() { o.visitors.talk = 200 * time.Millisecond })
		o.deploy("blue", 10)
		o.flaws["green"] = lowRate
		o.add("green", "")
		o.wait(11)

		j := o.begin(tryGreen, "green", nil)
		o.finishes(j, false, "s with rate_limited")
		o.finishes(j, false, "waits for clients with pending requests")
		o.wait(2)
		o.wantOn("blue", 10, 10)
	})
}

func TestContinueNeedsACanaryThatHasPassed(t *testing.T) {
	twoGroups(t, 30, flawless, func(o *operator) {
		o.finishes(o.begin(continueGreen, "green", nil), false, "there is no canary")

		killed := o.begin(tryGreen, "green", nil)
		o.stop(killed, true)
		o.finishes(o.begin(continueGreen, "green", nil), false, "has stored no verdict")

		o.finishes(o.begin(tryGreen, "green", nil), true, "--continue")
		o.command("rollout abort")
		o.finishes(o.begin(continueGreen, "green", nil), false, "was aborted")
		o.wait(10)
		o.wantOn("blue", 30, 30)
	})
}

func TestContinueRespectsAPauseAndOutlastsPresence(t *testing.T) {
	operate(t, 1, 2, func(o *operator) {
		o.deploy("blue", 30)
		o.add("green", "")
		o.wait(11)
		o.finishes(o.begin(tryGreen, "green", nil), true, "")

		o.endInstance(o.presence[0], true)
		o.wait(25)
		if out, _ := o.skein("rollout", "status"); !strings.Contains(out, "The canary from blue to green has passed") {
			o.fail("the verdict is lost:\n%s", out)
		}

		o.command("rollout pause")
		j := o.begin(continueGreen, "green", nil)
		o.wait(20)
		o.wantOn("green", 4, 5)

		o.command("rollout resume")
		o.finishes(j, true, "green has 30")
	})
}

func TestEitherTheAbortOrTheRemovalWins(t *testing.T) {
	for _, lines := range [][2]string{{"rollout abort", "rollout retire blue"}, {"rollout retire blue", "rollout abort"}} {
		t.Run(lines[0], func(t *testing.T) {
			twoGroups(t, 15, flawless, func(o *operator) {
				o.finishes(o.begin(tryGreen, "green", nil), true, "")
				if o.command("rollout retire blue") || o.command("rollout retire green") {
					o.fail("a group of a paused rollout was retired")
				}

				o.finishes(o.begin(continueGreen, "green", nil), true, "green has 15")
				if !o.command(lines[0]) || o.command(lines[1]) {
					o.fail("want that only the first of %q succeeds", lines)
				}
			})
		})
	}
}

func TestAbortReachesAGroupThatPresenceCannotHear(t *testing.T) {
	twoGroups(t, 10, flawless, func(o *operator) {
		o.finishes(o.begin(toGreen, "green", nil), true, "green has 10")
		o.separate(o.presence[0], o.edgesOf("blue"), false)
		o.wait(10)

		o.finishes(o.begin("rollout abort --back-to blue", "blue", nil), false, "no client can move to blue")
		if weights := o.checkEdges(); slices.Min(weights["blue"]) == 1 || slices.Max(weights["green"]) > 1 {
			o.fail("got the weights %v, want that blue gets the new clients", weights)
		}

		o.heal()
		o.wait(30)
		o.wantOn("blue", 10, 10)
	})
}

// Presence hears nothing while no edge runs, which it must not take for a restart that it has missed.
func TestRolloutEndsWhenAllEdgesWereLost(t *testing.T) {
	twoGroups(t, 0, flawless, func(o *operator) {
		o.finishes(o.begin(toGreen, "green", nil), true, "")
		o.crash(o.edgesOf("green")[0])
		for _, e := range o.edgesOf("blue") {
			o.remove(e)
		}

		o.wait(7)
		o.add("blue", "")
		o.wait(14)
		o.add("green", "")
		o.wait(10)
	})
}

// Commands still see the first abort while presence is not yet certain that its green has gone.
func TestAbortOfTheNextAttemptSucceeds(t *testing.T) {
	const back = "rollout abort --back-to blue"
	for pause := range 7 {
		twoGroups(t, 10, missingNamespace, func(o *operator) {
			o.finishes(o.begin(back, "blue", nil), true, "green has no connections left")
			for _, e := range o.edgesOf("green") {
				o.remove(e)
			}
			o.add("green", "")
			o.wait(pause)

			o.finishes(o.begin(back, "blue", nil), true, "green has no connections left")
			o.wantOn("blue", 10, 10)
		})
	}
}
