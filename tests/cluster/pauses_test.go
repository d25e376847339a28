package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/edge"
)

// The promises of docs/troubleshooting.md#slow-machines-and-pauses.
const (
	noticeTime  = 15 * time.Second        // until the clients of an edge learn of a loss
	plannedWait = 10 * time.Second        // of a planned change for a slow edge
	pauseMargin = 5 * time.Second         // a pause that is this much shorter than failure_timeout only delays messages
	othersDelay = 2500 * time.Millisecond // at the other edges: two fences, and the network
)

// What is slow.
const (
	nobody         = "nobody is slow"
	edgeLags       = "an edge falls behind"
	edgePauses     = "an edge pauses"
	routerPauses   = "a router pauses"
	presencePauses = "presence pauses"
)

// What happens to the first router meanwhile.
const (
	stays    = "stays"
	stops    = "stops"
	restarts = "restarts"
	replaced = "is replaced"
	crashes  = "crashes"
	visited  = "gets a peer that soon crashes"
)

// slowPlan is one slow process, and one change of the routers.
type slowPlan struct {
	slow     string
	length   time.Duration
	change   string
	after    time.Duration // from the beginning of the slowness until the change; may be negative
	timeouts timeouts
}

// TestSlowProcesses checks what stock clients receive in topics without a history.
func TestSlowProcesses(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 13))
		p := slowPlan{
			slow: pick(random, nobody, edgeLags, edgeLags, edgePauses, edgePauses,
				routerPauses, routerPauses, presencePauses),
			length:   max(drawPause(random), drawPause(random)),
			change:   pick(random, stays, stops, restarts, replaced, replaced, crashes, crashes, visited),
			timeouts: drawTimeouts(seed),
		}
		latest := pick(random, time.Second, p.length) // an early change has to wait the longest
		p.after = time.Duration(random.Int64N(int64(latest))) - 300*time.Millisecond
		p.run(t, seed)
	})
}

func TestKnownSlowProcesses(t *testing.T) {
	const s = time.Second
	for name, p := range map[string]slowPlan{
		"an update waits":             {edgePauses, 7 * s, replaced, 0, nil},
		"a stop waits":                {edgePauses, 7 * s, stops, s, nil},
		"a late stop waits too":       {edgePauses, 17 * s, stops, 11 * s, nil},
		"a stop gives up":             {edgeLags, 50 * s, stops, 22 * s, nil},
		"a crash loses a backlog":     {edgeLags, 10 * s, crashes, 6 * s, nil},
		"a crash tells its topics":    {nobody, s, crashes, 0, nil},
		"an owner comes and goes":     {edgePauses, 18 * s, visited, 0, nil},
		"a new owner crashes early":   {edgePauses, 7 * s, visited, -s / 5, nil},
		"a frozen router returns":     {routerPauses, 20 * s, stays, 0, nil},
		"a patient fleet only delays": {routerPauses, 10 * s, replaced, s, timeouts{15 * s}},
	} {
		t.Run(name, func(t *testing.T) { p.run(t, 1) })
	}
}

// slowRun is a fleet in which e1 may be slow, and the clients of e2 publish.
type slowRun struct {
	*fleet
	slowPlan
	channels   []*stockChannel
	publishers map[string]*publisher // by topic
	crashed    time.Time
	orphaned   []string      // the topics of the router that has crashed
	delay      time.Duration // the longest wait of a push for its reply
}

func (p slowPlan) run(t *testing.T, seed uint64) {
	t.Helper()
	t.Logf("%s for %s, r1 %s after %s, timeouts %v", p.slow, p.length, p.change, p.after, p.timeouts)
	s := size{routers: 3, edges: 2, seed: seed, timeouts: p.timeouts}
	if p.slow == presencePauses {
		s.presence = 1
	}
	s.tuneEdge = func(cfg *edge.Config) {
		if cfg.ID == "e1" && p.slow == edgePauses { // a real pause would stop its timers
			cfg.FailureTimeout = 20 * time.Second
		}
	}

	run(t, s, func(c *fleet) {
		ctx, cancel := context.WithCancel(c.t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer cancel()

		r := &slowRun{fleet: c, slowPlan: p, publishers: map[string]*publisher{}}
		r.join()
		for _, channel := range r.channels {
			clients.Go(func() { channel.rejoinUntil(ctx) })
		}

		traffic, quiet := context.WithCancel(ctx)
		defer quiet()
		var publishing sync.WaitGroup
		publishing.Go(func() { r.publishUntil(traffic) })
		r.happen()
		quiet()
		publishing.Wait()

		time.Sleep(noticeTime - time.Second) // virtual time: the traffic has outlasted the plan by a second
		r.judge()
	})
}

func (r *slowRun) join() {
	for i := range 8 {
		topic := fmt.Sprint("plain:", i)
		for _, e := range r.edges {
			client := r.connect(e)
			client.join(topic)
			r.channels = append(r.channels, &stockChannel{client: client, edge: e, topic: topic})
			r.publishers[topic] = client.publisher(topic, "numbered")
		}
	}
}

func (r *slowRun) publishUntil(ctx context.Context) {
	answered := map[*publisher]int{}
	for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) { // virtual time
		for _, p := range r.publishers {
			p.next()
			for answered[p]+1 < p.pushed() && p.client.reply(p.ref(answered[p]+1)) != "" {
				answered[p]++
			}
			r.delay = max(r.delay, time.Since(p.time(answered[p]+1)))
		}
	}
}

// happen returns a second after the slowness and the change are both over.
func (r *slowRun) happen() {
	const lead = time.Second
	before := &fleet{network: r.network, gossip: r.gossip, routers: slices.Clone(r.routers), presence: r.presence}
	members, slowEdge := before.processes(), slowProcess{host: r.edges[0].host}
	time.AfterFunc(lead, func() {
		switch r.slow {
		case edgeLags:
			r.network.fallBehind(slowEdge.host, r.length)
		case edgePauses:
			before.pause(slowEdge, r.length)
		case routerPauses, presencePauses:
			before.pause(members[len(members)-1], r.length)
		}
	})
	end := time.Now().Add(lead + r.length)

	time.Sleep(lead + r.after) // virtual time
	r.changeRouters()
	time.Sleep(max(time.Until(end), 0) + time.Second) // virtual time
}

func (r *slowRun) changeRouters() {
	first := r.routers[0]
	start := func(id string) *routerNode {
		added := r.addRouter(id)
		eventually(r.t, 30*time.Second, id+" owns topics", func() bool { return added.member.Self().State == "ready" })
		return added
	}
	stop := func() {
		first.end(r.t)
		r.forget(first)
		time.Sleep(100 * time.Millisecond) // virtual time
		r.network.kill(first.host)         // a backlog ends with its process
	}
	crash := func(router *routerNode) {
		for topic := range r.publishers {
			if r.owner(topic) == router {
				r.orphaned = append(r.orphaned, topic)
			}
		}
		r.crashed = time.Now()
		r.kill(router)
	}

	switch r.change {
	case stops:
		stop()
	case restarts:
		stop()
		start(first.id)
	case replaced:
		start("r4")
		stop()
	case crashes:
		crash(first)
	case visited:
		visitor := start("r4")
		time.Sleep(3 * time.Second) // virtual time
		crash(visitor)
	}
}

// tolerated reports whether all processes wait for longer than the slowness lasts.
func (p slowPlan) tolerated() bool {
	return p.slow == nobody || p.timeouts != nil && p.length <= slices.Min(p.timeouts)-pauseMargin
}

// mayRejoin reports whether the plan allows a notice to the clients of an edge.
func (r *slowRun) mayRejoin(e *edgeNode) bool {
	switch r.slow {
	case edgeLags, edgePauses:
		return e.id == "e1" && (!r.crashed.IsZero() || r.change != stays && r.length-r.after > plannedWait)
	case routerPauses:
		return !r.tolerated() && (r.change != stays || len(r.timeouts) > 1)
	}
	return false
}

func (r *slowRun) judge() {
	for _, c := range r.channels {
		p := r.publishers[c.topic]
		p.once(r.t, c.client)
		if lost := c.untold(p); len(lost) > 0 {
			r.t.Errorf("silent loss: %s at %s lacks %d messages from %s on",
				c.topic, c.edge.id, len(lost), lost[0].Format("04:05.000"))
		}
		orphaned := slices.Contains(r.orphaned, c.topic)
		if orphaned && c.notices() == 0 {
			r.t.Errorf("silent crash: %s at %s received no error", c.topic, c.edge.id)
		}
		if c.notices() > 0 && !orphaned && !r.mayRejoin(c.edge) {
			r.t.Errorf("interruption: %s at %s had to rejoin", c.topic, c.edge.id)
		}
	}
	r.socketsStay()

	if r.slow != routerPauses && r.delay > othersDelay {
		r.t.Errorf("delay: a push at e2 waited for %s, want at most %s", r.delay, othersDelay)
	}
	mayFail := !r.crashed.IsZero() || r.slow == routerPauses && !r.tolerated()
	for topic, p := range r.publishers {
		if p.refused() > 0 && !mayFail {
			r.t.Errorf("rejection: %d pushes to %s failed", p.refused(), topic)
		}
	}
}

// A new history begins only when gossip no longer lists the previous owner.
func TestPatientFleetNoticesACrashAtOnce(t *testing.T) {
	run(t, size{routers: 3, edges: 1, history: 10, timeouts: timeouts{20 * time.Second}}, func(c *fleet) {
		client := c.joined(topic)[0]
		c.kill(c.owner(topic))
		began := time.Now()

		status := client.wait(client.push(topic, "numbered", 1))
		if status != "ok" || time.Since(began) > 3*time.Second {
			t.Errorf("the reply was %q after %s, want ok within 3s", status, time.Since(began))
		}
	})
}

// A router that returns can receive a history before it has the link for its response.
func TestPatientFleetServesSoonAfterARouterReturns(t *testing.T) {
	run(t, size{routers: 3, edges: 1, history: 10, timeouts: timeouts{15 * time.Second}}, func(c *fleet) {
		client, r := c.connect(c.edges[0]), c.owner(topic)
		c.isolate(r, true)
		time.Sleep(25 * time.Second) // virtual time
		client.join(topic)
		client.wait(client.push(topic, "numbered", 0))

		c.isolate(r, false)
		for n := 1; n < 30; n++ {
			began := time.Now()
			client.wait(client.push(topic, "numbered", n))
			if waited := time.Since(began); waited > 6*time.Second {
				t.Errorf("push %d waited for %s, want at most 6s", n, waited)
			}
			time.Sleep(300 * time.Millisecond) // virtual time
		}
	})
}

func TestMembersFollowTheShortestTimeout(t *testing.T) {
	run(t, size{routers: 2, timeouts: timeouts{15 * time.Second}}, func(c *fleet) {
		expect := func(when string, want time.Duration) {
			time.Sleep(5 * time.Second) // virtual time
			if got := c.routers[0].member.FailureTimeout().Extend(3 * time.Second); got != want {
				t.Errorf("%s: got %s, want %s", when, got, want)
			}
		}
		expect("with equal values", 15*time.Second)

		c.size.timeouts = nil
		hasty := c.addPresence()
		expect("beside the default", 3*time.Second)
		hasty.end(t)
		expect("after that member has left", 15*time.Second)
	})
}
