package cluster

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/edge"
)

// twoGroups starts two blue edges with clients, and a green one with a flaw.
func twoGroups(t *testing.T, clients int, mistake flaw, f func(o *operator)) {
	t.Helper()
	operate(t, 1, 1, func(o *operator) {
		o.add("blue", "")
		o.deploy("blue", clients)
		o.flaws["green"] = mistake
		o.add("green", "")
		o.wait(11)
		f(o)
	})
}

// finishes waits for a job, and checks its result and a part of its output.
func (o *operator) finishes(j *job, succeeds bool, output string) {
	o.t.Helper()
	o.await(90)
	if !j.hasEnded() || j.succeeded != succeeds || !strings.Contains(j.output(), output) {
		o.fail("got success %v, want %v and %q in:\n%s", j.hasEnded() && j.succeeded, succeeds, output, j.output())
	}
}

// wantOn checks how many ordinary clients have a socket in a group.
func (o *operator) wantOn(group string, least, most int) {
	o.t.Helper()
	got := o.countOn(group, o.visitors.now(), func(c visitor) bool { return !c.opened.IsZero() })
	if got < least || got > most {
		o.fail("%s has %d clients, want %d to %d", group, got, least, most)
	}
}

func TestVerdicts(t *testing.T) {
	const canary = " --canary 5"
	usual := func(*operator) {}
	hidden := func(o *operator) { o.visitors.hide(100) }
	churn := func(o *operator) { o.visitors.comeAndGo(200 * time.Millisecond) }
	slow := func(o *operator) { o.visitors.change(func() { o.visitors.slowness = 12 * time.Second }) }
	strays := func(o *operator) {
		o.visitors.stray(20)
		o.wait(30)
	}
	misbehaving := func(o *operator) {
		o.visitors.change(func() { o.visitors.talk = 10 * time.Second }) // from their next socket on
		o.visitors.misbehave(2)
		o.wait(60)
	}
	earlierStrays := func(o *operator) {
		o.visitors.stray(40)
		o.wait(4)
		o.visitors.calm()
		o.wait(90)
	}

	for _, c := range []struct {
		name     string
		clients  int
		mistake  flaw
		prepare  func(*operator)
		flags    string
		succeeds bool
		output   string
	}{
		{"canary", 30, flawless, usual, canary, true, "accepted 5 connections with 5 channels.\nA canary cannot see"},
		{"canary without clients", 0, flawless, usual, canary, false, "could not tell whether green works"},
		{"canary above the clients", 2, flawless, usual, canary, true, "The canary moves 2 clients"},
		{"canary beside strays", 30, flawless, strays, canary, true, "with origin_refused, as blue does too"},
		{"canary of hidden tabs", 30, flawless, hidden, canary, false, "could not tell"},
		{"canary with a wrong origin", 30, wrongOrigin, churn, canary, false, "with origin_refused."},
		{"canary with broken joins", 30, brokenJoins, usual, canary, false, "rejects the joins of 5 of 5 clients"},
		{"canary with a short idle timeout", 30, shortIdle, usual, canary, false, "idle_timeout: 8s instead of"},
		{"canary with a harmless limit", 30, largeFrames, usual, canary, true, "in these options:\n  max_fragmented"},
		{"canary beside misbehaving clients", 30, largeFrames, misbehaving, canary, true, "too_big, as blue does too"},
		{"canary with small frames beside them", 30, smallFrames, misbehaving, canary, false, "max_frame_size: 1KiB"},
		{"misbehaving clients", 30, largeFrames, misbehaving, "", true, "too_big, as blue does too"},
		{"no clients", 0, flawless, usual, "", true, "has the same options"},
		{"a short idle timeout", 30, shortIdle, usual, "", false, "green closes or loses"},
		{"a harmless limit", 30, largeFrames, usual, "", true, "green has 30"},
		{"hidden tabs and strays", 30, flawless, func(o *operator) { strays(o); hidden(o) }, "", true, "no connections left"},
		{"slowly beside strays", 30, flawless, strays, " --rate 1", true, "no connections left"},
		{"a wrong origin", 3, wrongOrigin, usual, "", false, "Go back with: skein rollout abort"},
		{"a wrong origin after strays", 30, wrongOrigin, earlierStrays, "", false, "check_origin"},
		{"slow clients", 30, flawless, slow, "", true, "green has 30"},
		{"a missing namespace", 1, missingNamespace, usual, "", false, "join_unmatched"},
	} {
		t.Run(c.name, func(t *testing.T) {
			twoGroups(t, c.clients, c.mistake, func(o *operator) {
				c.prepare(o)
				o.finishes(o.begin(toGreen+c.flags, "green", nil), c.succeeds, c.output)

				want := map[bool]string{true: " has passed: ", false: " has failed: "}[c.succeeds]
				if out, _ := o.skein("rollout", "status"); !strings.Contains(out, want) {
					o.fail("the status lacks %q:\n%s", want, out)
				}

				status, _ := o.status()
				wentBack := status.Overrides.Rollout.To == "blue"
				if isCanary := c.flags == canary; wentBack != (isCanary && !c.succeeds) {
					o.fail("got %+v, want that only a failed canary goes back", status.Overrides)
				}
			})
		})
	}
}

func TestVerdictsCountStreamsThatNeverTryAgain(t *testing.T) {
	for _, c := range []struct {
		name             string
		sockets, streams int
		mistake          flaw
		flags, output    string
	}{
		{"a good green", 16, 4, flawless, " --canary 20", "accepted 20 connections"},
		{"a canary with few streams", 16, 4, noStreams, " --canary 20", "rejects 4 of 4 streams"},
		{"a plain rollout", 25, 25, noStreams, "", "rejects about 25 of 50 clients"},
	} {
		t.Run(c.name, func(t *testing.T) {
			twoGroups(t, c.sockets, c.mistake, func(o *operator) {
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(o.t.Context())
				defer cancel()
				for range c.streams {
					o.balancer.eventSource(ctx, &running, "topic=room:1")
				}
				o.wait(3)

				o.finishes(o.begin(toGreen+c.flags, "green", nil), c.mistake == flawless, c.output)
			})
		})
	}
}

func TestCanaryKeepsItsShareAcrossEdgesAndPlanners(t *testing.T) {
	operate(t, 1, 2, func(o *operator) {
		for range 6 {
			o.add("blue", "")
		}
		o.deploy("blue", 21)
		o.add("green", "")
		o.wait(11)

		o.visitors.balancer.forgetOnChanges() // seven edges have much credit between them
		o.finishes(o.begin(toGreen+" --canary 10%", "green", nil), true, "10% (3 clients)")
		o.wantOn("green", 3, 3)
		if out, _ := o.skein("rollout", "status"); !strings.Contains(out, "canary of 10% (3 clients)") {
			o.fail("the status lacks the canary:\n%s", out)
		}

		o.endInstance(o.presence[0], true)
		o.wait(25)
		o.wantOn("green", 3, 3)

		o.finishes(o.begin(toGreen+" --canary 4", "green", nil), true, "4 connections")
		o.wantOn("green", 7, 7)
		o.finishes(o.begin(toGreen, "green", nil), true, "blue has no connections left")
		o.finishes(o.begin(toGreen+" --canary 4", "green", nil), false, "already in effect")
		o.wantOn("green", 21, 21)
	})
}

func TestCanaryWaitsForTheFirstReportOfGreen(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		o.add("blue", "")
		o.deploy("blue", 30)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), false, `has not started: no edge in group "green"`)

		done := make(chan int, 1)
		var out strings.Builder
		args := append(strings.Fields(toGreen+" --canary 5"), "--presence", o.presenceAddress())
		go func() { done <- o.main(o.t.Context(), "10.8.2.1", args, &out) }()
		time.Sleep(time.Second) // virtual time
		o.add("green", "")
		for len(done) == 0 {
			time.Sleep(time.Second) // virtual time
			o.checkEdges()
		}

		if status := <-done; status != 0 {
			o.fail("got the status %d:\n%s", status, out.String())
		}
	})
}

func TestDrainEndsACanary(t *testing.T) {
	twoGroups(t, 30, flawless, func(o *operator) {
		j := o.begin(toGreen+" --canary 2", "green", nil)
		o.remove(o.edgesOf("blue")[0])
		o.wantOn("green", 0, 2)
		o.finishes(j, false, "drains")
	})
}

func TestVerdictNamesAPauseOfRebalancing(t *testing.T) {
	for _, seconds := range []int{0, 2, 5} {
		twoGroups(t, 30, flawless, func(o *operator) {
			j := o.begin(toGreen+" --canary 20", "green", nil)
			o.wait(seconds)
			o.command("rebalance pause")
			o.finishes(j, false, "because an operator has paused rebalancing")
			o.wait(2)
			o.wantOn("blue", 30, 30)
		})
	}
}

func TestAbortMovesTheClientsBackWhileRebalancingIsPaused(t *testing.T) {
	twoGroups(t, 60, flawless, func(o *operator) {
		o.command(toGreen + " --rate 4")
		o.wait(14)
		o.command("rebalance pause")
		o.wait(3)
		o.wantOn("green", 10, 50)
		if out, _ := o.skein("rollout", "status"); !strings.Contains(out, "because rebalancing is paused") {
			o.fail("the status does not name the pause:\n%s", out)
		}

		o.add("blue", "") // only a rebalance would move the clients of blue to it
		before := o.visitors.now()
		o.finishes(o.begin("rollout abort", "blue", nil), true, "green has no connections left")
		o.wait(20)
		o.wantOn("blue", 60, 60)

		for i, c := range o.visitors.now() {
			if o.groups[before[i].edge] == "blue" && !c.opened.Equal(before[i].opened) {
				o.fail("client %d of blue has reconnected", i)
			}
		}
		if status, _ := o.status(); !status.Overrides.Paused {
			o.fail("the abort has ended the pause")
		}
	})
}

func TestLostGreenDoesNotBlameTheLoadBalancer(t *testing.T) {
	twoGroups(t, 100, flawless, func(o *operator) {
		o.finishes(o.begin(toGreen, "green", nil), true, "")
		o.crash(o.edgesOf("green")[0])
		for range 50 {
			time.Sleep(100 * time.Millisecond) // virtual time
			if out, _ := o.skein("rebalance", "status"); strings.Contains(out, "ignore the weights") {
				o.fail("got %s", out)
			}
		}
	})
}

func TestCanaryFollowsAFailedOneAtOnce(t *testing.T) {
	twoGroups(t, 30, brokenJoins, func(o *operator) {
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), false, "join_unmatched")
		o.command("rollout pause")
		o.test(o.edgesOf("green")[0], 3) // their drain begins a cooldown
		o.wait(2)
		o.remove(o.edgesOf("green")[0])

		o.flaws["green"] = flawless
		o.add("green", "")
		o.wait(2)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), true, "5 connections")
	})
}

func TestInterruptedCanaryGoesBack(t *testing.T) {
	twoGroups(t, 30, brokenJoins, func(o *operator) {
		j := o.begin(toGreen+" --canary 5", "green", nil)
		o.wait(6)
		o.wantOn("green", 5, 5)

		o.stop(j, false)
		o.finishes(j, false, "interrupted")
		o.wait(10)
		o.wantOn("blue", 30, 30)
	})
}

func TestRolloutNoticesAnAbortBetweenTwoUpdates(t *testing.T) {
	twoGroups(t, 15, flawless, func(o *operator) {
		j := o.begin(toGreen, "green", nil)
		o.command("rollout abort")
		o.command(toGreen)
		o.finishes(j, false, "")

		// The command looks once a second, so it may or may not see the abort itself.
		if out := j.output(); !strings.Contains(out, "was reversed") && !strings.Contains(out, "was aborted") {
			o.fail("the command does not name the abort:\n%s", out)
		}
	})
}

func TestScriptDoesNotUndoAnOperatorsWayBack(t *testing.T) {
	twoGroups(t, 15, flawless, func(o *operator) {
		o.pipeline("green", "")
		o.wait(6)
		o.command(toBlue)
		o.await(60)
		o.wantOn("blue", 15, 15)
	})
}

func TestRolloutWaitsForAnOldEdgeThatOnlyPresenceCannotReach(t *testing.T) {
	twoGroups(t, 30, flawless, func(o *operator) {
		o.separate(o.presence[0], o.edgesOf("blue")[:1], false)
		o.wait(5)
		o.finishes(o.begin(toGreen, "green", nil), false, "does not report to presence")
	})
}

func TestRolloutNamesAnEdgeThatCrashesUnderLoad(t *testing.T) {
	twoGroups(t, 60, flawless, func(o *operator) {
		j := o.begin(toGreen, "green", nil)
		for !j.hasEnded() {
			o.wait(1)
			if e := o.edgesOf("green")[0]; o.countOn("green", o.visitors.now(), func(c visitor) bool { return c.joined }) > 0 {
				o.crash(e)
				o.wait(1)
				o.add("green", e.id)
			}
		}
		o.finishes(j, false, "edge e3 of green")
	})
}

func TestAbortDoesNotWaitForGreen(t *testing.T) {
	restart := func(end func(*operator, *edgeNode)) func(*operator) {
		return func(o *operator) {
			e := o.edgesOf("green")[1]
			o.test(e, 1)
			o.wait(1)
			end(o, e)
			o.add("green", e.id)
		}
	}

	for name, trouble := range map[string]func(*operator){
		"crashes":  restart((*operator).crash),
		"restarts": restart((*operator).remove),
		"lost router": func(o *operator) {
			o.network.cut(o.edgesOf("green")[0].host, o.routers[0].host, true)
			o.wait(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoGroups(t, 30, flawless, func(o *operator) {
				o.add("green", "")
				o.finishes(o.begin(toGreen, "green", nil), true, "")
				for range 4 {
					trouble(o)
				}

				o.command("rollout abort")
				for end := time.Now().Add(7 * time.Second); time.Now().Before(end); {
					trouble(o)
				}
				o.wantOn("blue", 30, 30)
			})
		})
	}
}

func TestAbortPrintsHowToExamineGreen(t *testing.T) {
	twoGroups(t, 5, flawless, func(o *operator) {
		o.finishes(o.begin(toGreen, "green", nil), true, "")
		o.finishes(o.begin("rollout abort", "blue", nil), true, "first run: skein rollout pause")
		o.command("rollout pause")
		o.wait(6)
		o.test(o.edgesOf("green")[0], 3)
		o.wait(15) // the expectations notice a disconnect
	})
}

func TestPauseOutlastsRestartsOfBlue(t *testing.T) {
	twoGroups(t, 30, flawless, func(o *operator) {
		o.finishes(o.begin(toGreen+" --canary 3", "green", nil), true, "")
		o.replaceEdges("blue")
		o.wantOn("green", 3, 4)

		for _, e := range o.edgesOf("blue") {
			o.remove(e)
		}
		o.wait(10)
		o.add("blue", "")
		o.wait(10)
		o.visitors.arrive(30)
		o.wait(2)
		o.wantOn("blue", 29, 30)
	})
}

func TestFirstDeploymentNeedsNoGroup(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		o.unnamed = true
		o.add("blue", "")
		o.deploy("blue", 30)
		o.flaws["green"] = wrongOrigin
		bad := o.add("green", "")
		o.wait(5)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), false, "check_origin")
		o.remove(bad)
		o.wait(10)

		o.flaws["green"] = flawless
		o.add("green", "")
		o.wait(5)
		o.finishes(o.begin(toGreen+" --canary 5", "green", nil), true, "5 connections")
		o.finishes(o.begin(toGreen, "green", nil), true, "blue has no connections left, green has 30")
		o.endInstance(o.presence[0], true)
		o.wait(10) // the old edges keep waiting
	})
}

func TestNamedGroupsLeaveEdgesWithoutAGroupAlone(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		o.add("", "")
		o.wait(5)
		o.visitors.arrive(30)
		o.wait(2)
		o.add("blue", "")
		o.wait(10)
		if weights := o.checkEdges(); weights["blue"][0] != 1 {
			o.fail("got the weights %v, want that blue waits", weights)
		}

		o.add("green", "")
		o.wait(5)
		o.command(toGreen)
		o.wait(15)
		o.wantOn("", 30, 30)
	})
}

// The manual's recipe for a lasting canary.
func TestSmallCapacityHoldsAShare(t *testing.T) {
	operate(t, 1, 1, func(o *operator) {
		o.add("blue", "")
		o.add("blue", "")
		o.deploy("blue", 120)
		o.size.tuneEdge = func(cfg *edge.Config) {
			flawless.configure(cfg)
			cfg.Group, cfg.Revision, cfg.Capacity = "blue", "next", 33
		}
		canary := o.startEdge("canary", o.edgeHost())
		o.groups[canary.clients], o.expects = "canary", nil
		o.wait(5)

		o.command("rebalance apply")
		o.wait(30)
		o.wantOn("canary", 11, 13)

		o.visitors.depart(120)
		o.visitors.arrive(120)
		o.wait(2)
		o.wantOn("canary", 11, 13)
	})
}

func TestRestartsOfTheOldGroupDelayNoMove(t *testing.T) {
	for name, end := range map[string]func(*operator, *edgeNode){
		"crash": (*operator).crash, "stop": (*operator).remove,
	} {
		t.Run(name, func(t *testing.T) {
			twoGroups(t, 200, flawless, func(o *operator) {
				o.command(toGreen + " --rate 4")
				o.wait(14)
				e := o.edgesOf("blue")[0]
				end(o, e)
				o.wait(4)
				o.add("blue", e.id)

				for range 14 {
					o.wait(1)
					if out, _ := o.skein("rollout", "status"); strings.Contains(out, "waits for") {
						o.fail("got %s", out)
					}
				}
			})
		})
	}
}
