package cluster

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"
)

var roundsFor = flag.Duration("rounds-for", 150*time.Second, "time in which TestRoundsAfterOrdinaryFailures counts")

// settle lets both sides notice a change, and begin their own histories.
func settle() { time.Sleep(12 * time.Second) } // virtual time

// loseFirstHost cuts off the first router with its edge.
func (d *divided) loseFirstHost() *routerNode {
	lost := d.routers[0]
	d.divide(far, d.routers[:1], d.edges[:1])
	settle()
	return lost
}

// silentPartitions return a router on the far side, which then acknowledges messages and loses its power.
var silentPartitions = map[string]func(d *divided) *routerNode{
	"a host is replaced while it runs": func(d *divided) *routerNode {
		lost := d.loseFirstHost()
		d.startRouter("", near)
		return lost
	},
	"a host reboots while it is cut off, and is replaced": func(d *divided) *routerNode {
		d.loseFirstHost()
		lost := d.startRouter(d.powerOff()[0].id, far)
		d.bootEdge(far)
		d.startRouter("", near)
		return lost
	},
	"all routers that know of it crash": func(d *divided) *routerNode {
		lost, healthy := d.loseFirstHost(), d.routersOn(near)
		d.crash(healthy...)
		for _, r := range healthy {
			d.startRouter(r.id, near)
		}
		return lost
	},
	"only the routers are apart": func(d *divided) *routerNode {
		d.divide(between, nil, d.edges)
		d.divide(far, d.routers[:1], nil)
		settle()
		if d.edges[0].View().Has(d.routers[0].id) { // the side that the edges follow must survive
			d.divide(near, d.routers[:1], nil)
			d.divide(far, d.routers[1:], nil)
		}
		return d.routersOn(far)[0]
	},
	"one link breaks": func(d *divided) *routerNode {
		d.divide(between, d.routers[2:], d.edges)
		d.divide(far, d.routers[:1], nil)
		return d.routers[0]
	},
	"a majority has no edges": func(d *divided) *routerNode {
		d.divide(far, d.routers[:min(len(d.routers)/2+1, len(d.routers)-1)], nil)
		return d.routers[0]
	},
}

func runSilentPartition(t *testing.T, hosts int, how string, begin func(*divided) *routerNode) {
	t.Helper()
	runDivided(t, size{routers: hosts, edges: hosts, seed: *firstSeed}, 6, func(d *divided) {
		d.how = how
		lost := begin(d)
		settle()

		acknowledged := d.publishAt(lost)
		if refuses := hosts == 2 && len(d.edgesOn(near)) == 2; acknowledged == 0 && !refuses {
			t.Error("the far side has acknowledged nothing, so this case proves nothing")
		}
		d.powerOff()
		d.judge(d.longestDelay())
	})
}

var allPartitions = flag.Bool("all-partitions", false, "run TestNoPartitionLosesSilently with all sizes")

func TestNoPartitionLosesSilently(t *testing.T) {
	sizes := []int{3}
	if *allPartitions {
		sizes = []int{2, 3, 5}
	}
	for name, begin := range silentPartitions {
		for _, hosts := range sizes {
			for _, how := range []string{dropped, refused} {
				t.Run(fmt.Sprint(name, "/", hosts, "/", how), func(t *testing.T) { runSilentPartition(t, hosts, how, begin) })
			}
		}
	}

	t.Run("a router gains an edge later", func(t *testing.T) {
		runSilentPartition(t, 3, dropped, func(d *divided) *routerNode {
			d.divide(far, d.routers[:1], nil)
			time.Sleep(40 * time.Second) // virtual time
			d.bootEdge(far)
			return d.routers[0]
		})
	})
	t.Run("the only router is replaced while it runs", func(t *testing.T) {
		runSilentPartition(t, 1, dropped, func(d *divided) *routerNode {
			lost := d.routers[0]
			d.divide(far, d.routers, []*edgeNode{d.bootEdgeAndWait()})
			settle()
			d.startRouter("", near)
			return lost
		})
	})
	t.Run("the only router of a side restarts before it notices, and gains an edge", func(t *testing.T) {
		runSilentPartition(t, 4, dropped, func(d *divided) *routerNode {
			survivor := d.routers[0]
			d.divide(between, nil, d.edges)
			d.divide(far, d.routers[1:], nil)
			d.crash(survivor)
			d.startRouter(survivor.id, near)
			d.startRouter("", near)
			d.watchNew(d.bootEdge(between))
			return d.routersOn(far)[0]
		})
	})
	t.Run("a side has never met the other, whose edges come over when its routers crash", func(t *testing.T) {
		runDivided(t, size{routers: 2, edges: 2, seed: *firstSeed}, 6, func(d *divided) {
			old := slices.Clone(d.edges)
			d.divide(far, d.routers, old)
			d.startRouter("", near)
			d.watchNew(d.bootEdge(near))
			settle()

			if d.publishAt(d.routersOn(far)[0]) == 0 {
				t.Error("the far side has acknowledged nothing, so this case proves nothing")
			}
			d.crash(d.routersOn(far)...)
			d.divide(near, nil, old)
			d.judge(d.longestDelay())
		})
	})
	t.Run("resets hide all routers from an edge, and new ones start beside it", func(t *testing.T) {
		runSilentPartition(t, 2, refused, func(d *divided) *routerNode {
			lost := d.routers[0]
			d.divide(far, d.routers, d.edges[:1])
			time.Sleep(5 * time.Second) // virtual time
			d.startRouter("", near)
			d.startRouter("", near)
			time.Sleep(40 * time.Second) // virtual time
			return lost
		})
	})
	// The near side sees exactly what it sees when an edge is killed, and a router 20 s later.
	t.Run("resets cut off an edge, and later a router joins it", func(t *testing.T) {
		runSilentPartition(t, 3, refused, func(d *divided) *routerNode {
			d.divide(far, nil, d.edges[:1])
			time.Sleep(20 * time.Second) // virtual time
			d.divide(far, d.routers[:1], nil)
			return d.routers[0]
		})
	})
	t.Run("it lasts over 8 minutes", func(t *testing.T) {
		runSilentPartition(t, 2, dropped, func(d *divided) *routerNode {
			lost := d.loseFirstHost()
			time.Sleep(9 * time.Minute) // virtual time
			return lost
		})
	})
}

func TestRoundsGoOnOnlyIfAllRoutersCrashAndMove(t *testing.T) {
	move := func(d *divided, old *routerNode) { d.startRouter(old.id, near) }
	crash := func(d *divided) { d.crash(d.routers...) }
	stop := func(d *divided) {
		for _, r := range d.routers {
			r.cancel()
		}
		for _, r := range slices.Clone(d.routers) {
			d.stopRouter(r)
		}
	}

	for name, c := range map[string]struct {
		end   func(*divided)
		start func(d *divided, old *routerNode)
		goOn  bool
	}{
		"they stop as planned":           {stop, move, false},
		"they return at their addresses": {crash, func(d *divided, old *routerNode) { d.reboot(old, near) }, false},
		"they return at other addresses": {crash, move, true},
	} {
		for _, routers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", routers), func(t *testing.T) {
				runDivided(t, size{routers: routers, edges: 3, seed: *firstSeed}, 3, func(d *divided) {
					old := slices.Clone(d.routers)
					c.end(d)
					time.Sleep(time.Second) // virtual time
					for _, r := range old {
						c.start(d, r)
					}
					time.Sleep(time.Minute) // virtual time

					refetches, goOn := d.refetchesPerChannel(true), d.roundsAt(d.routers[0]) != ""
					if goOn != c.goOn || !goOn && refetches > 1 {
						t.Errorf("%.1f refetches per channel; the rounds go on: %t, want %t", refetches, goOn, c.goOn)
					}

					d.confirmAll()
					settle()
					if rounds := d.roundsAt(d.routers[0]); rounds != "" {
						t.Errorf("after an operator's confirmation: %s", rounds)
					}
				})
			})
		}
	}
}

// TestRoundsAfterOrdinaryFailures limits the price. Only the failed router's own topics may add to the rounds.
func TestRoundsAfterOrdinaryFailures(t *testing.T) {
	pause := func(length time.Duration) func(*divided) {
		return func(d *divided) {
			d.divide(far, d.routers[:1], nil)
			time.Sleep(length) // virtual time
			d.heal()
		}
	}
	replace := func(d *divided) {
		time.Sleep(45 * time.Second) // virtual time: two rounds at nearly the same time could cause only one refetch
		d.startRouter("", near)
	}

	for name, c := range map[string]struct {
		fail   func(*divided)
		rounds int  // in the first 150 s
		goOn   bool // the rounds
	}{
		"a planned stop":     {func(d *divided) { d.restartRouter(d.routers[0]) }, 0, false},
		"a crash":            {func(d *divided) { d.crash(d.routers[0]) }, 0, false},
		"a fast replacement": {func(d *divided) { d.crash(d.routers[0]); d.startRouter("", near) }, 0, false},
		"silence for 10 s":   {pause(10 * time.Second), 0, false},
		"silence for 60 s":   {pause(time.Minute), 2, false},
		"a host reboots": {func(d *divided) {
			d.loseFirstHost()
			d.reboot(d.powerOff()[0], near)
		}, 1, false},
		"a router vanishes without closing its connections": {func(d *divided) {
			d.divide(far, d.routers[:1], nil)
			settle()
			d.powerOff()
			replace(d)
		}, 3, true},
		"a router and an edge are killed": {func(d *divided) {
			d.crashEdges(d.edges[0])
			d.crash(d.routers[0])
			replace(d)
		}, 3, true},
		"a host is lost": {func(d *divided) {
			d.loseFirstHost()
			d.powerOff()
			replace(d)
		}, 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			var log journal
			runDivided(t, size{routers: 3, edges: 3, seed: *firstSeed, log: &log}, 12, func(d *divided) {
				d.viewers = slices.DeleteFunc(d.viewers, func(v *viewer) bool { return v.home == d.edges[0] })
				survivor, began := d.routers[2], time.Now()
				c.fail(d)

				length := *roundsFor
				if !c.goOn { // a round would have come by then
					length = time.Since(began) + 45*time.Second
				}
				time.Sleep(time.Until(began.Add(length))) // virtual time
				for age := 8 * time.Minute; c.goOn && age < length; age *= 4 {
					c.rounds++
				}

				refetches, goOn := d.refetchesPerChannel(true), d.roundsAt(survivor) != ""
				t.Logf("%.1f refetches per channel, %.1f joins per stock channel; the rounds go on: %t",
					refetches, d.refetchesPerChannel(false), goOn)
				if refetches < float64(c.rounds) || refetches >= float64(c.rounds+1) || goOn != c.goOn {
					t.Errorf("want %d rounds, which go on: %t", c.rounds, c.goOn)
				}
				if logged := log.count("clients refetch their state, because") > 0; logged != (c.rounds > 0) {
					t.Errorf("routers have logged a round: %t", logged)
				}
			})
		})
	}
}
