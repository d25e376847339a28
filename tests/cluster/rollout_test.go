package cluster

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

const (
	toGreen = "rollout --from blue --to green"
	toBlue  = "rollout --from green --to blue"
)

// deploy starts the first group alone, and connects clients to it.
func (o *operator) deploy(group string, clients int) *edgeNode {
	e := o.add(group, "")
	o.wait(7)
	o.expects = expectChosen(group)
	o.visitors.arrive(clients)
	o.wait(2)
	return e
}

// rejectGreen rolls a green edge out, and aborts that.
func (o *operator) rejectGreen() *edgeNode {
	green := o.add("green", "")
	o.wait(5)
	o.command(toGreen)
	o.wait(12)
	o.command("rollout abort")
	o.wait(12)
	return green
}

// mishaps are ordinary steps that must not let the waiting group go live. Each begins with one blue edge.
var mishaps = map[string]func(o *operator, blue *edgeNode){
	"testers use green": func(o *operator, _ *edgeNode) {
		green := o.add("green", "")
		o.wait(5)
		o.test(green, 10)
	},
	"a rejected green crashes and restarts": func(o *operator, _ *edgeNode) {
		green := o.rejectGreen()
		o.crash(green)
		o.wait(6)
		o.add("green", green.id)
		o.visitors.arrive(4)
	},
	"the only blue edge restarts": func(o *operator, blue *edgeNode) {
		o.add("green", "")
		o.wait(5)
		o.remove(blue)
		o.wait(3)
		o.add("blue", blue.id)
	},
	"blue has a hurried rolling restart": func(o *operator, blue *edgeNode) {
		o.add("green", "")
		o.wait(7)
		o.add("blue", "")
		o.terminate(blue)
	},
	"presence is down beside a rejected green": func(o *operator, _ *edgeNode) {
		o.rejectGreen()
		o.endInstance(o.presence[0], true)
	},
	"rebalancing is paused beside a rejected green": func(o *operator, _ *edgeNode) {
		o.rejectGreen()
		o.command("rebalance pause")
	},
	"the next blue is aborted before its rollout": func(o *operator, blue *edgeNode) {
		o.add("green", "")
		o.wait(5)
		o.command(toGreen)
		o.wait(12)
		o.remove(blue)
		o.wait(12)
		o.add("blue", "")
		o.wait(12)
		o.command("rollout abort")
	},
	"an abort is repeated": func(o *operator, _ *edgeNode) {
		o.rejectGreen()
		o.command("rollout abort")
	},
	"a rollout that only collects testers is aborted": func(o *operator, _ *edgeNode) {
		o.test(o.add("green", ""), 20)
		o.wait(5)
		o.command(toBlue)
		o.wait(12)
		o.command("rollout abort")
	},
	"all edges restart while presence is down": func(o *operator, blue *edgeNode) {
		green := o.rejectGreen()
		o.endInstance(o.presence[0], true)
		o.crash(green)
		o.crash(blue)
		o.add("green", green.id)
		o.add("blue", blue.id)
		o.wait(10)
		o.addInstance()
	},
	"presence cannot reach blue": func(o *operator, blue *edgeNode) {
		o.add("green", "")
		o.separate(o.presence[0], []*edgeNode{blue}, false)
		o.wait(80)
		o.heal()
	},
	"presence cannot reach green after its rollout": func(o *operator, _ *edgeNode) {
		green := o.add("green", "")
		o.wait(5)
		o.command(toGreen)
		o.wait(12)
		o.separate(o.presence[0], []*edgeNode{green}, false)
		o.wait(5)
		o.command("rebalance pause")
		o.wait(80)
		o.heal()
	},
}

func TestWaitingGroupOutlastsMishaps(t *testing.T) {
	for name, mishap := range mishaps {
		t.Run(name, func(t *testing.T) {
			operate(t, 1, 1, func(o *operator) {
				mishap(o, o.deploy("blue", 15))
				o.wait(15)
			})
		})
	}
}

// The status still shows a rollout for some seconds after its target was replaced.
func TestEndedRolloutCannotBePausedOrResumed(t *testing.T) {
	for _, line := range []string{"rollout pause", "rollout resume"} {
		t.Run(line, func(t *testing.T) {
			operate(t, 1, 1, func(o *operator) {
				o.deploy("blue", 15)
				green := o.add("green", "")
				o.wait(5)
				o.command(toGreen)
				o.wait(12)

				o.crash(green)
				o.wait(8)
				o.add("green", "")
				o.wait(2)
				out, succeeded := o.skein(strings.Fields(line)...)
				if succeeded || !strings.Contains(out, "has ended") {
					o.fail("got %q, want an error because the rollout has ended", out)
				}

				o.wait(10)
				if weights := o.checkEdges(); slices.Max(weights["green"]) > 1 {
					o.fail("got the weights %v, want 1 for green", weights)
				}
			})
		})
	}
}

// TestDeploymentsUnderFaults lets a random operator work on blue and green, and judges the fleet by [expectations].
func TestDeploymentsUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 3))
		operate(t, seed, 1+random.IntN(2), func(o *operator) {
			first := anyOf(random, "blue", "green")
			o.deploy(first, drawClients(random))
			o.add(otherColor(first), "")

			w := whims{o, random, []string{"blue", "green"}}
			for range 16 {
				w.act(toGreen, toGreen, toBlue, toBlue, "rollout abort", "rollout abort", "rollout abort")
				o.wait(w.pause())
			}
			w.finish()
		})
	})
}

// TestZonesUnderFaults does the same to edges without a group and to zones, but begins no rollout. Whenever the planner
// has nothing to do, a zone has the weight 1 if it has less than 5% of the clients of the largest one, and else 100.
func TestZonesUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 4))
		operate(t, seed, 1, func(o *operator) {
			w := whims{o, random, anyOf(random, []string{""}, []string{"east", "west"}, []string{"", "east", "west"})}
			for _, group := range w.groups {
				o.add(group, "")
			}
			o.visitors.arrive(drawClients(random))

			for range 8 {
				w.act("rollout abort")
				o.wait(w.pause())
			}
			w.finish()
			o.checkZones()
		})
	})
}

func (o *operator) checkZones() {
	var status plannerStatus
	for calm, waited := 0, 0; calm < 3; waited++ {
		// The load balancer can send a moved client to another zone, and each such move can stall a plan for a minute.
		if waited > 200 {
			o.fail("the planner does not come to rest: %+v", status)
		}
		o.wait(3)
		status, _ = o.status()
		calm++
		if status.Phase != "balanced" && status.Phase != "paused" {
			calm = 0
		}
	}

	clients := map[string]int{}
	for _, e := range status.Edges {
		clients[e.Group] += e.Connections
	}
	largest := slices.Max(slices.Collect(maps.Values(clients)))

	for zone, weights := range o.checkEdges() {
		want := 100
		if 20*clients[zone] < largest && !status.Overrides.Paused {
			want = 1
		}

		// After a drain, the emptier edges of a zone have higher weights for a while.
		if slices.Max(weights) < want || want == 1 && slices.Max(weights) > 1 {
			o.fail("zone %q has the weights %v, want %d; clients: %v", zone, weights, want, clients)
		}
	}
}

func anyOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func drawClients(random *rand.Rand) int {
	if random.IntN(25) == 0 {
		return anyOf(random, 300, 1000)
	}
	return anyOf(random, 0, 1, 5, 15, 30, 60)
}

// whims are the random actions of an operator.
type whims struct {
	*operator
	random *rand.Rand
	groups []string
}

func (w whims) pause() int {
	if w.random.IntN(25) == 0 {
		return 85
	}
	return anyOf(w.random, 0, 0, 1, 2, 4, 7, 7, 12)
}

// act does one thing. If that is a command, it may be one of the given ones.
func (w whims) act(commands ...string) {
	switch n := w.random.IntN(20); {
	case n < 7:
		commands = append(commands, "rollout pause", "rollout resume", "rebalance pause", "rebalance resume")
		line := anyOf(w.random, append(commands, "rebalance apply")...)
		if w.random.IntN(3) == 0 {
			w.repeat(line)
		} else {
			w.command(line)
		}
	case n < 14:
		w.changeEdges(anyOf(w.random, w.groups...))
	case n < 17:
		w.changeClients(anyOf(w.random, w.groups...))
	default:
		w.changePresence()
	}
}

func (w whims) changeEdges(group string) {
	edges := w.edgesOf(group)
	if len(edges) == 0 {
		w.add(group, "")
		return
	}

	e := anyOf(w.random, edges...)
	switch w.random.IntN(6) {
	case 0:
		w.terminate(e)
	case 1:
		w.crash(e)
	case 2:
		w.remove(e)
		w.wait(w.pause())
		w.add(group, e.id)
	case 3:
		w.crash(e)
		w.wait(w.pause())
		w.add(group, anyOf(w.random, e.id, ""))
	case 4:
		w.add(group, "")
		w.terminate(e)
	default:
		w.add(group, "")
	}
}

func (w whims) changeClients(group string) {
	edges := w.edgesOf(group)
	switch {
	case len(edges) > 0 && w.random.IntN(3) > 0:
		w.test(anyOf(w.random, edges...), anyOf(w.random, 1, 10, 10, 40))
	case w.random.IntN(2) == 0:
		w.note("the testers leave")
		w.visitors.endTests()
	default:
		n := len(w.visitors.now()) / 2
		w.note("%d clients leave, and as many arrive", n)
		w.visitors.depart(n)
		w.visitors.arrive(n)
	}
}

func (w whims) changePresence() {
	if len(w.cuts) > 0 {
		w.heal()
		return
	}
	if len(w.presence) == 0 {
		w.addInstance()
		return
	}

	p := anyOf(w.random, w.presence...)
	switch w.random.IntN(4) {
	case 0:
		for len(w.presence) > 0 {
			w.endInstance(w.presence[0], w.random.IntN(2) == 0)
		}
	case 1:
		w.endInstance(p, w.random.IntN(2) == 0)
		w.addInstance()
	default:
		w.separate(p, w.edgesOf(anyOf(w.random, w.groups...)), w.random.IntN(3) == 0)
	}
}

// finish repairs everything, and checks that all clients are served.
func (w whims) finish() {
	w.heal()
	if len(w.presence) == 0 {
		w.addInstance()
	}
	for _, group := range w.groups {
		if len(w.edgesOf(group)) == 0 {
			w.add(group, "")
		}
	}

	w.wait(15)
	for waited := 0; w.visitors.absent() > 0; waited++ {
		if waited > 30 {
			w.fail("%d clients are not served", w.visitors.absent())
		}
		w.wait(1)
	}
}
