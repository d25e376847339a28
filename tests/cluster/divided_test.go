package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/cluster/clustertest"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// side is the place of a process in a partition. Backends and clients reach every process that runs.
type side int

const (
	near    side = iota // it survives
	far                 // it does not reach the near side
	between             // it reaches both sides
)

// How packets between the sides fail.
const (
	dropped = "dropped"
	reset   = "reset, then dropped"
	refused = "refused"
)

// divided is a fleet with histories in memory whose network can have two sides. Each edge begins with viewers.
type divided struct {
	*fleet

	checker checker.Checker
	ctx     context.Context // of the viewers and the publishes
	running sync.WaitGroup
	viewers []*viewer
	topics  []string

	bookmarks []*bookmark

	how      string
	sides    map[string]side // by host; near if it is missing
	names    int
	cutAt    time.Time
	sentAt   time.Time // of the latest publish
	someExit bool      // a router has ended, and some others may never learn that
}

// runDivided starts n hosts, each with a router and an edge, calls f, and judges the result.
func runDivided(t *testing.T, s size, rooms int, f func(*divided)) {
	t.Helper()
	s.history, s.ttl = 100, time.Hour
	run(t, s, func(c *fleet) {
		ctx, cancel := context.WithCancel(context.Background())
		d := &divided{fleet: c, ctx: ctx, how: dropped, sides: map[string]side{}, names: s.routers}
		defer d.stopAtOnce()
		defer d.running.Wait()
		defer cancel()

		for i := range rooms {
			d.topics = append(d.topics, fmt.Sprint("room:", i), fmt.Sprint("plain:", i))
		}
		for _, e := range c.edges {
			d.watch(e)
		}
		d.judge(0)

		f(d)
	})
}

// stopAtOnce spares the time of one graceful stop after the other.
func (d *divided) stopAtOnce() {
	for _, e := range d.edges {
		e.cancel()
	}
	for _, r := range d.routers {
		r.cancel()
	}
}

func (d *divided) log(values ...any) {
	fmt.Fprint(d.t.Output(), time.Now().Format("04:05.000 "), fmt.Sprintln(values...))
}

// watch adds the viewers of an edge.
func (d *divided) watch(e *edgeNode) {
	for kind, resumes := range map[string]bool{"resuming": true, "stock": false} {
		name := fmt.Sprint("the ", kind, " client from ", e.id)
		v := &viewer{fleet: d.fleet, name: name, home: e, resumes: resumes, topics: map[string]*checker.Subscriber{}}
		for _, topic := range d.topics {
			if !resumes || strings.HasPrefix(topic, "room:") {
				v.topics[topic] = d.checker.Subscriber(name, topic)
			}
		}

		d.viewers = append(d.viewers, v)
		d.running.Go(func() { v.run(d.ctx) })
	}
}

// watchNew adds viewers once an edge is ready, because they would otherwise turn to another one. An edge that reaches
// no router gets them too.
func (d *divided) watchNew(e *edgeNode) {
	deadline := time.Now().Add(10 * time.Second)
	for e.Ready() != nil && time.Now().Before(deadline) {
		time.Sleep(50 * time.Millisecond) // virtual time
	}
	d.watch(e)
}

// divide puts processes on a side.
func (d *divided) divide(to side, routers []*routerNode, edges []*edgeNode) {
	for _, r := range routers {
		d.sides[r.host] = to
	}
	for _, e := range edges {
		d.sides[e.host] = to
	}
	if d.cutAt.IsZero() {
		d.cutAt = time.Now()
	}
	d.wire()
}

func (d *divided) heal() {
	clear(d.sides)
	d.wire()
}

// wire lets the network follow the sides. Edges connect only to routers.
func (d *divided) wire() {
	apart := func(a, b string) bool { return d.sides[a]+d.sides[b] == near+far }
	separate := func(a, b string) {
		d.network.cut(a, b, apart(a, b) && d.how != refused)
		d.network.refusePair(a, b, apart(a, b) && d.how == refused)
		if apart(a, b) && d.how != dropped {
			d.network.reset(a, b)
		}
	}

	for i, r := range d.routers {
		for _, other := range d.routers[:i] {
			d.cutGossip(r.gossip, other.gossip, apart(r.host, other.host))
			separate(r.host, other.host)
		}
		for _, e := range d.edges {
			separate(r.host, e.host)
		}
	}
}

func (d *divided) routersOn(s side) []*routerNode {
	return slices.DeleteFunc(slices.Clone(d.routers), func(r *routerNode) bool { return d.sides[r.host] != s })
}

func (d *divided) edgesOn(s side) []*edgeNode {
	return slices.DeleteFunc(slices.Clone(d.edges), func(e *edgeNode) bool { return d.sides[e.host] != s })
}

// startRouter starts a router at a new address. An empty id is a new one.
func (d *divided) startRouter(id string, on side) *routerNode {
	if id == "" {
		d.names++
		id = fmt.Sprint("r", d.names)
	}
	r := d.addRouter(id)
	d.divide(on, []*routerNode{r}, nil)
	return r
}

func (d *divided) bootEdge(on side) *edgeNode {
	d.names++
	e := d.addEdge(fmt.Sprint("e", d.names))
	d.divide(on, nil, []*edgeNode{e})
	return e
}

// reboot starts a router at the address of one that was killed.
func (d *divided) reboot(old *routerNode, on side) *routerNode {
	old.done <- <-old.done // its goroutines must not use the address any more
	d.network.unplug(old.host, false)
	d.placed = func(string) (*clustertest.Transport, []string) {
		var seeds []string
		for _, r := range d.routers {
			seeds = append(seeds, r.gossip.Address())
		}
		return d.gossip.Reopen(old.gossip), seeds
	}
	defer func() { d.placed = nil }()

	d.killed = slices.DeleteFunc(d.killed, func(t *clustertest.Transport) bool { return t == old.gossip })
	return d.startRouter(old.id, on)
}

func (d *divided) crash(routers ...*routerNode) {
	for _, r := range slices.Clone(routers) {
		d.someExit = true
		d.kill(r)
	}
}

func (d *divided) crashEdges(edges ...*edgeNode) {
	for _, e := range slices.Clone(edges) {
		d.network.unplug(e.host, true) // its goroutines run on while it stops
		d.killEdge(e)
	}
}

// powerOff ends all processes of the far side, and returns its routers.
func (d *divided) powerOff() []*routerNode {
	lost := d.routersOn(far)
	d.crashEdges(d.edgesOn(far)...)
	d.crash(lost...)
	return lost
}

// restartRouter stops a router as planned, and starts it again on its side.
func (d *divided) restartRouter(r *routerNode) {
	r.end(d.t)
	d.forget(r)
	next := d.startRouter(r.id, d.sides[r.host])
	eventually(d.t, time.Minute, next.id+" is ready", func() bool { return next.Ready() == nil })
}

// publishAt sends one message to each topic through each router, without retries. It returns how many of them were
// acknowledged within a few seconds.
func (d *divided) publishAt(routers ...*routerNode) (acknowledged int) {
	ctx, cancel := context.WithTimeout(d.ctx, 6*time.Second)
	defer cancel()

	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, r := range routers {
		conn, err := d.network.dialer("10.8.0.4")(r.grpc)
		if err != nil {
			d.t.Fatal(err)
		}
		defer conn.Close() //nolint:revive // after all calls

		for _, topic := range d.topics {
			calls.Go(func() {
				if d.publishTo(ctx, routerv1.NewRouterServiceClient(conn), topic, r.id) {
					mu.Lock()
					defer mu.Unlock()
					acknowledged++
				}
			})
		}
	}

	calls.Wait()
	d.sentAt = time.Now()
	return acknowledged
}

func (d *divided) publishTo(ctx context.Context, api routerv1.RouterServiceClient, topic, router string) bool {
	// Each message has a source of its own, because a partition promises no order between them.
	source := fmt.Sprint(router, " at ", time.Now().Format("04:05.000000"))
	n := d.checker.Publish(checker.Message{Topic: topic, Source: source})
	payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: fmt.Sprintf(`{"n":%d}`, n)}}

	resp, err := api.Publish(ctx, &routerv1.PublishRequest{Topic: topic, Event: "numbered", Payload: payload})
	if *traced {
		d.log("publish", n, topic, source, resp, err)
	}
	if err == nil {
		d.checker.Acknowledge(n, resp.GetCursor())
	}
	return err == nil
}

// longestDelay is that of docs/reference/delivery-exceptions.md, from now on. It allows for a viewer's rejoin.
func (d *divided) longestDelay() time.Duration {
	const firstRound, spread, rejoin = 30 * time.Second, 20 * time.Second, 5 * time.Second
	round := d.sentAt.Add(max(firstRound, 3*d.sentAt.Sub(d.cutAt)))
	return max(time.Until(round), 0) + spread + rejoin + d.size.timeouts.extra()
}

// judge waits until every viewer has each acknowledged message, or has loaded its state after it. Nothing is an excuse.
// It publishes nothing, because a later message would reveal that the last one is missing.
func (d *divided) judge(within time.Duration) {
	d.t.Helper()
	deadline := time.Now().Add(max(within, 5*time.Second))
	for len(d.checker.Missing()) > 0 && time.Now().Before(deadline) {
		time.Sleep(250 * time.Millisecond) // virtual time
	}

	if problems := append(d.checker.Violations(), d.checker.Missing()...); len(problems) > 0 {
		d.log(len(problems), "problems")
		d.t.Fatal(strings.Join(problems[:min(len(problems), 6)], "\n"))
	}
}

// refetchesPerChannel returns the average of the viewers that resume, or of the stock ones.
func (d *divided) refetchesPerChannel(resumes bool) float64 {
	refetches, channels := 0, 0
	for _, v := range d.viewers {
		if v.resumes == resumes {
			refetches += v.refetches()
			channels += len(v.topics)
		}
	}
	return float64(refetches) / float64(channels)
}
