package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router"
)

// A limited link carries linkRate messages of loadBytes per second.
const (
	loadBytes = 8000
	linkRate  = 60
	linkBytes = linkRate * loadBytes
)

// sender publishes a message, and reports whether it was accepted.
type sender func(topic, event, payload string) bool

func (c *fleet) clientSender(e *edgeNode, topics ...string) sender {
	cl := c.member(e, topics...)
	return func(topic, event, payload string) bool {
		ref := cl.send(topic, event, payload)
		for cl.reply(ref) == "" && cl.alive() {
			time.Sleep(200 * time.Millisecond) // virtual time
		}
		return cl.reply(ref) == "ok"
	}
}

func (c *fleet) backendSender(at *routerNode) sender {
	conn, _ := c.network.dialer("10.8.8.8")(at.grpc)
	c.t.Cleanup(func() { conn.Close() })
	return func(topic, event, payload string) bool {
		_, err := routerv1.NewRouterServiceClient(conn).Publish(c.t.Context(), &routerv1.PublishRequest{
			Topic: topic, Event: event, Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: payload}},
		})
		if code := status.Code(err); code != codes.OK && code != codes.ResourceExhausted && code != codes.Unavailable {
			c.t.Error(err)
		}
		return err == nil
	}
}

// member returns a new client that has joined topics.
func (c *fleet) member(e *edgeNode, topics ...string) *client {
	cl := c.connect(e)
	for _, topic := range topics {
		cl.join(topic)
	}
	return cl
}

// neighbours returns n topics of the first router.
func (c *fleet) neighbours(prefix string, n int) (topics []string) {
	for i := 0; len(topics) < n; i++ {
		if topic := fmt.Sprint(prefix, i); c.owner(topic) == c.routers[0] {
			topics = append(topics, topic)
		}
	}
	return topics
}

// load publishes at a fixed rate, without waiting for results. Each message has its own event.
type load struct {
	sync.WaitGroup
	topics []string

	mu       sync.Mutex
	accepted []string
	rejected int
}

func startLoad(send sender, topics []string, bytes, rate, seconds int) *load {
	l, payload := &load{topics: topics}, fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", bytes))
	l.Go(func() {
		for n := range rate * seconds {
			l.Go(func() {
				ok := send(topics[n%len(topics)], fmt.Sprint("m", n), payload)
				l.mu.Lock()
				defer l.mu.Unlock()
				if ok {
					l.accepted = append(l.accepted, fmt.Sprint("m", n))
				} else {
					l.rejected++
				}
			})
			time.Sleep(time.Second / time.Duration(rate)) // virtual time
		}
	})
	return l
}

// events returns what a client has received in the topics of l.
func (l *load) events(at *client) (events []string) {
	at.mu.Lock()
	defer at.mu.Unlock()
	for _, m := range at.got {
		if m.event != "reply" && slices.Contains(l.topics, m.topic) {
			events = append(events, m.event)
		}
	}
	return events
}

// complete reports whether a client has received exactly the accepted messages.
func (l *load) complete(at *client) bool {
	l.Wait()
	return slices.Equal(slices.Sorted(slices.Values(l.events(at))), slices.Sorted(slices.Values(l.accepted)))
}

// overload offers five times the capacity of a link. The first topic is quiet. It returns
// the share of the link that was used, in percent.
func overload(t *testing.T, send sender, topics []string, at *client, bytes int) (used int) {
	t.Helper()
	const seconds = 8
	quiet, busy := startLoad(send, topics[:1], 100, 10, seconds), startLoad(send, topics[1:], bytes, 5*linkRate, seconds)
	time.Sleep(seconds * time.Second) // virtual time
	// Messages arrive in batches, so a single moment would not count those in transit.
	for tenths := 10 * seconds; tenths < 10*(seconds+5); tenths++ {
		used = max(used, 1000*len(busy.events(at))/(linkRate*tenths))
		time.Sleep(100 * time.Millisecond) // virtual time
	}
	if !busy.complete(at) || !quiet.complete(at) {
		t.Errorf("%d of %d busy and %d of %d quiet messages arrived", len(busy.events(at)), len(busy.accepted), len(quiet.events(at)), len(quiet.accepted))
	}
	t.Logf("used %d %% of the capacity, rejected %d busy and %d quiet messages", used, busy.rejected, quiet.rejected)
	if busy.rejected == 0 || quiet.rejected > 0 || !send(topics[1], "later", "{}") {
		t.Fail()
	}
	return used
}

func TestOverloadRejectsOnlyBusyTopics(t *testing.T) {
	for _, tt := range []struct {
		link, from, prefix string
		busy, scale        int
	}{
		{"router to edge", "client", "plain:", 1, 1},
		{"router to edge", "backend", "plain:", 40, 1},
		{"router to edge", "backend", "room:", 3, 1},
		{"edge to router", "client", "plain:", 3, 3},
		{"router to router", "backend", "plain:", 1, 1},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			run(t, size{edges: 2, routers: 2, history: 10, seed: *firstSeed}, func(c *fleet) {
				topics, owner := c.neighbours(tt.prefix, 1+tt.busy), c.routers[0].host
				send, at := c.backendSender(c.routers[1]), c.member(c.edges[0], topics...)
				if tt.from == "client" {
					send = c.clientSender(c.edges[1], topics...)
				}
				link := map[string][2]string{
					"router to edge": {owner, c.edges[0].host}, "edge to router": {c.edges[1].host, owner}, "router to router": {c.routers[1].host, owner},
				}[tt.link]
				c.network.limit(link[0], link[1], tt.scale*linkBytes)
				if overload(c.t, send, topics, at, tt.scale*loadBytes) < 90 {
					c.t.Error("the link was idle too often")
				}
			})
		})
	}
}

func TestOverloadBetweenSites(t *testing.T) {
	startPrograms(t).run(t, layout{size{edges: 1, routers: 1, history: 20}, twoSites}, func(w *world) {
		here, there, topics := w.sites[0], w.sites[1], []string{"quiet", "busy"}
		send, at := there.backendSender(there.routers[0]), here.member(here.edges[0], topics...)
		w.network.limit(there.routers[0].host, firstRedis, 4*linkBytes)
		if overload(w.t, send, topics, at, 4*loadBytes) < 80 { // the bridge waits for a response after each batch
			w.t.Error("the link was idle too often")
		}

		here.cutRedis(firstRedis, true)
		time.Sleep(12 * time.Second) // virtual time
		late := here.member(here.edges[0], "lost")
		send("lost", "m", "{}")
		time.Sleep(time.Second) // virtual time
		here.cutRedis(firstRedis, false)
		eventually(w.t, 20*time.Second, "the client learns of the gap", func() bool { return len(late.payloads("lost", "phx_error")) > 0 })
		at.stop()
		late.stop()
	})
}

func TestOverloadOfOneEdgeCausesGapNotices(t *testing.T) {
	for name, tt := range map[string]struct {
		capacity   int
		outage     time.Duration
		reset      bool
		quietStays bool
	}{
		"slow":            {capacity: linkBytes / 2, quietStays: true},
		"pauses":          {outage: 1900 * time.Millisecond, quietStays: true},
		"slow, and reset": {capacity: linkBytes / 2, reset: true},
		"stream breaks":   {outage: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, size{edges: 5, routers: 1, tune: func(cfg *router.Config) { cfg.EdgeBytes = 256 << 10 }}, func(c *fleet) {
				owner, slow, send := c.routers[0].host, c.edges[0].host, c.backendSender(c.routers[0])
				clients := c.joined("busy")
				clients[0].join("quiet")
				c.network.limit(owner, slow, tt.capacity)
				c.network.cut(owner, slow, true)
				quiet, busy := startLoad(send, []string{"quiet"}, 100, 10, 2), startLoad(send, []string{"busy"}, loadBytes, 150, 2)
				time.Sleep(tt.outage) // virtual time
				c.network.cut(owner, slow, false)
				if busy.Wait(); tt.reset {
					c.network.reset(owner, slow)
				}
				time.Sleep(10 * time.Second) // virtual time
				if events := busy.events(clients[0]); !slices.Contains(events, "phx_error") {
					t.Errorf("%d of %d messages arrived, and no notice", len(events), len(busy.accepted))
				}
				if !quiet.complete(clients[0]) && (tt.quietStays || !slices.Contains(quiet.events(clients[0]), "phx_error")) {
					t.Errorf("the quiet topic received %v", quiet.events(clients[0]))
				}
				if !busy.complete(clients[1]) || busy.rejected+quiet.rejected > 0 {
					t.Errorf("other edges were affected; %d and %d rejections", busy.rejected, quiet.rejected)
				}
			})
		})
	}
}

// While the load lasts, all streams are so slow that heartbeats can time out.
func TestOverloadedFleetRecovers(t *testing.T) {
	for _, capacity := range []int{100, 20_000} {
		t.Run(fmt.Sprint(capacity, " bytes per second"), func(t *testing.T) {
			run(t, size{edges: 2, routers: 3, history: 10, seed: *firstSeed}, func(c *fleet) {
				topics := append([]string{"a", "b", "c", "d"}, rooms...)
				starve := func(capacity int) {
					for _, r := range c.routers {
						for _, host := range []string{c.edges[0].host, c.edges[1].host, c.routers[0].host, c.routers[1].host} {
							c.network.limit(r.host, host, capacity)
							c.network.limit(host, r.host, capacity)
						}
					}
				}
				c.member(c.edges[0], topics...)
				starve(capacity)
				startLoad(c.backendSender(c.routers[0]), topics, loadBytes, 30, 15)
				time.Sleep(15 * time.Second) // virtual time
				starve(0)
				time.Sleep(7 * time.Second) // virtual time
				at := c.member(c.edges[0], topics...)
				after := startLoad(c.clientSender(c.edges[1], topics...), topics, 100, 20, 1)
				time.Sleep(1500 * time.Millisecond) // virtual time
				if !after.complete(at) || after.rejected > 0 {
					t.Errorf("%d pushes were rejected, and the client received %v", after.rejected, after.events(at))
				}
			})
		})
	}
}
