package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"
	"time"
)

// partitionPlan draws the steps of one seed.
type partitionPlan struct {
	*divided
	bans *banJudge

	random     *rand.Rand
	edgesAt    side // of the edges that come with new routers on the near side
	seemsCrash bool // only the connections of at most half of the routers were reset
	isolated   bool // the far side has had no edge, no new router, and at most half of the routers
}

// TestPartitionsUnderFaults divides fleets of two to nine hosts, while backends publish on both sides and processes
// come and go. Every client must receive each acknowledged message, or load its state after it within the stated time.
// When the network returns, no cursor from before the partition may recover without the messages of the near side.
//
// It accepts no silent loss. It does not draw the two cases of docs/reference/delivery-exceptions.md#machines-and-networks: an edge of the near
// side always survives, and no process starts beside routers whose loss looks like a crash.
func TestPartitionsUnderFaults(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the fleets are small, and thousands of seeds need CPU time
	eachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 14))
		n := pick(random, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 6+random.IntN(4), 6+random.IntN(4))
		s := size{routers: n, edges: n, seed: seed, tokenKeys: tokenKeys(t)}
		if n <= 4 && random.IntN(4) == 0 {
			s.timeouts = drawTimeouts(seed)
		}

		runDivided(t, s, 3, func(d *divided) {
			p := &partitionPlan{divided: d, bans: newBanJudge(d), random: random}
			d.how = pick(random, dropped, dropped, reset, refused)
			d.log(n, "hosts, timeouts", s.timeouts, "packets are", d.how)
			p.run()
			p.bans.verdict()
		})
	})
}

func (p *partitionPlan) choose(c choices) {
	name := pick(p.random, slices.Sorted(maps.Keys(c))...)
	p.log(name)
	c[name]()
}

func (p *partitionPlan) sleep(longest time.Duration) {
	time.Sleep(time.Duration(p.random.Int64N(int64(longest)))) // virtual time
}

func (p *partitionPlan) run() {
	p.publishAt(pick(p.random, p.routers...))
	p.setBookmarks()
	p.begin()
	p.traffic()
	for range p.random.IntN(3) {
		p.meanwhile()
		p.traffic()
	}
	p.end()
	p.judge(p.longestDelay())
	p.checkRecovery()
}

// begin cuts something off. A first message is on its way at that moment.
func (p *partitionPlan) begin() {
	routers, edges := slices.Clone(p.routers), slices.Clone(p.edges)
	n := len(routers)
	p.random.Shuffle(n, func(i, j int) {
		routers[i], routers[j] = routers[j], routers[i]
		edges[i], edges[j] = edges[j], edges[i]
	})
	k := 1 + p.random.IntN(n-1)

	publishing := make(chan int)
	go func() { publishing <- p.publishAt(routers[0]) }()
	defer func() { <-publishing }()
	p.sleep(pick(p.random, 10*time.Millisecond, 200*time.Millisecond))

	cutHosts := func() { p.divide(far, routers[:k], edges[:k]) }
	p.choose(choices{
		fmt.Sprint(k, " hosts are cut off"):       cutHosts,
		fmt.Sprint(k, " whole hosts are cut off"): cutHosts,
		fmt.Sprint(k, " routers are cut off without an edge"): func() {
			p.isolated = 2*k <= n
			p.seemsCrash = p.how != dropped && p.isolated
			p.divide(far, routers[:k], nil)
		},
		fmt.Sprint(k, " routers lose the other routers, but no edge"): func() {
			p.edgesAt = between
			p.divide(between, nil, edges)
			p.divide(far, routers[:k], nil)
		},
		"one link between two routers breaks": func() {
			p.edgesAt = between
			p.divide(between, routers[2:], edges)
			p.divide(far, routers[:1], nil)
		},
	})
}

// traffic publishes on both sides after a while. Only small fleets wait for long, because virtual time costs CPU time.
func (p *partitionPlan) traffic() {
	p.bans.banSoon()
	longest := pick(p.random, 2*time.Second, 8*time.Second, 8*time.Second, 15*time.Second) + p.size.timeouts.extra()
	if p.size.routers <= 3 && p.random.IntN(16) == 0 {
		longest = 100 * time.Second
	}
	p.sleep(longest)

	through := []*routerNode{pick(p.random, p.routers...)}
	if lost := p.routersOn(far); len(lost) > 0 && !slices.Contains(lost, through[0]) {
		through = append(through, pick(p.random, lost...))
	}
	p.log("acknowledged:", p.publishAt(through...))
}

func (p *partitionPlan) meanwhile() {
	lost, healthy := p.routersOn(far), p.routersOn(near)
	one, survivor := pick(p.random, lost...), pick(p.random, healthy...)
	edge := pick(p.random, p.edgesOn(p.edgesAt)...)
	c := choices{
		"a new host replaces " + one.id + ", which still runs": func() {
			p.startRouter("", near)
			p.watchNew(p.bootEdge(p.edgesAt))
		},
		"an edge starts on the near side": func() { p.watchNew(p.bootEdge(p.edgesAt)) },
		edge.id + " restarts as planned":  func() { p.watchNew(p.restartEdge(edge)) },
		survivor.id + " crashes and restarts": func() {
			p.crash(survivor)
			p.startRouter(survivor.id, near)
		},
		survivor.id + " restarts as planned": func() {
			p.someExit = p.someExit || len(healthy) == 1 // no router can tell the far side that it was planned
			p.restartRouter(survivor)
		},
		"all routers of the near side crash and restart": func() {
			p.crash(healthy...)
			for _, r := range healthy {
				p.startRouter(r.id, near)
			}
		},
	}

	// Two processes with one id that hear of each other would be another fault.
	sameID := slices.ContainsFunc(healthy, func(r *routerNode) bool { return r.id == one.id })
	if p.edgesAt == near && !sameID {
		c["a router with its id replaces "+one.id+", which still runs"] = func() { p.startRouter(one.id, near) }
	}
	if !p.seemsCrash {
		c["an edge starts on the far side"] = func() {
			p.isolated = false
			p.watchNew(p.bootEdge(far))
		}
		c[one.id+" crashes, and restarts on the far side"] = func() {
			p.isolated = false
			p.crash(one)
			p.startRouter(one.id, far)
		}
		c["a router comes and goes on the far side"] = func() {
			p.isolated = false
			visitor := p.startRouter("", far)
			p.sleep(8 * time.Second)
			p.publishAt(visitor)
			p.crash(visitor)
		}
	}
	p.choose(c)
}

func (p *partitionPlan) end() {
	c := choices{
		"the far side loses power": func() { p.powerOff() },
		"the far side loses power, and is replaced": func() {
			for range p.powerOff() {
				p.startRouter("", near)
			}
			p.heal()
		},
		"the far side loses power, and an operator confirms that": func() {
			p.powerOff()
			p.confirmAll()
		},
	}

	ids := map[string]bool{}
	for _, r := range p.routers {
		ids[r.id] = true
	}
	if len(ids) == len(p.routers) {
		c["the network returns"] = p.heal
		c["the network returns for good"] = p.heal
		c["the network returns, and a router of the far side crashes soon"] = func() {
			lost := pick(p.random, p.routersOn(far)...)
			p.heal()
			p.sleep(3 * time.Second)
			p.crash(lost)
		}
		for name, exit := range exitsOfSuccessors {
			c["a router of the near side "+name+", and the network returns"] = func() { p.returnAfter(exit) }
		}
		c["the far side reboots at its addresses"] = func() {
			for _, r := range p.powerOff() {
				p.reboot(r, near)
			}
			p.heal()
		}
	}
	p.choose(c)
}

// returnAfter lets the near side continue the topics of the far side, and lose a router just before the network heals.
func (p *partitionPlan) returnAfter(exit func(*divided, *routerNode)) {
	time.Sleep(time.Until(p.cutAt.Add(8*time.Second + p.size.timeouts.extra()))) // virtual time: it has taken over
	successor := pick(p.random, p.routersOn(near)...)
	p.passBookmarks(successor)
	exit(p.divided, successor)
	p.heal()

	// If the edges have reached both sides all along, nothing shows the far side that the network is back.
	if p.edgesAt == between {
		return
	}
	if !p.isolated {
		time.Sleep(returnTime + p.size.timeouts.extra()) // virtual time
	}
	p.readBookmarks(6 * time.Second)
}

// checkRecovery makes sure that notices have not replaced the deliveries, and that the rounds can end.
func (p *partitionPlan) checkRecovery() {
	p.log("recovery")
	if p.someExit {
		// A statement covers the routers that are absent at that time, and the edges of the far side may still bring some.
		settle()
		p.confirmAll()
	}
	eventually(p.t, time.Minute, "no router reports further rounds", func() bool {
		for _, r := range p.routers {
			if p.roundsAt(r) != "" {
				time.Sleep(time.Second) // virtual time
				return false
			}
		}
		return true
	})

	eventually(p.t, time.Minute, "all publishes succeed", func() bool {
		return p.publishAt(pick(p.random, p.routers...)) == len(p.topics)
	})
	p.judge(p.longestDelay())
}
