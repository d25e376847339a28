package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/doctor"
	"github.com/skein-mesh/skein/internal/namespace"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/router"
)

const clientHost = "10.9.9.9"

// reports returns the findings and the rejections that doctor receives from edges and routers, as text.
func (c *fleet) reports() string {
	var all []*adminv1.NodeInfo
	for _, e := range c.edges {
		all = append(all, e.Node().Describe())
	}
	for _, r := range c.routers {
		all = append(all, r.Node().Describe())
	}
	var text strings.Builder
	for _, node := range all {
		for _, f := range node.GetFindings() {
			fmt.Fprintf(&text, "%s: %s %s %s\n", f.GetCheck(), f.GetText(), f.GetMeaning(), f.GetAdvice())
		}
		for _, r := range node.GetRefusals() {
			fmt.Fprintf(&text, "%s: %s\n", r.GetReason(), r.GetExample())
		}
	}
	return text.String()
}

// fill publishes messages of 8 KB one after the other, each with its own latest key if keyed is set. It returns the
// position of the first.
func (c *fleet) fill(topic string, messages int, keyed bool) (first string) {
	c.t.Helper()
	c.call(c.routers[0], func(conn *grpc.ClientConn) error {
		payload := &payloadv1.Payload_Json{Json: fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", loadBytes))}
		for i := range messages {
			req := &routerv1.PublishRequest{Topic: topic, Event: "m", Payload: &payloadv1.Payload{Kind: payload}}
			if keyed {
				req.LatestKey = fmt.Sprint(i)
			}
			resp, err := routerv1.NewRouterServiceClient(conn).Publish(c.t.Context(), req)
			if err != nil {
				return err
			}
			if i == 0 {
				first = resp.GetCursor()
			}
		}
		return nil
	})
	return first
}

// stall lets a client that receives nothing join a topic.
func (c *fleet) stall(topic, params string) {
	client := c.member(c.edges[0], "lobby")
	c.network.limit(c.edges[0].host, clientHost, 1)
	for range window + 5 { // The replies fill the network.
		client.send("phoenix", "heartbeat", "{}")
		time.Sleep(10 * time.Millisecond) // virtual time
	}
	client.send(topic, "phx_join", params)
	time.Sleep(time.Second) // virtual time
	c.network.cut(c.edges[0].host, clientHost, true)
}

func burstOf(pushes int) func(*fleet) {
	return func(c *fleet) {
		client := c.member(c.edges[0], "lobby")
		for n := range pushes {
			client.push("lobby", "m", n)
		}
	}
}

// clog sends 3 MB to a topic of the first router, while this router receives nothing from a host.
func (c *fleet) clog(host string, send sender) {
	c.network.cut(host, c.routers[0].host, true)
	sent := startLoad(send, c.neighbours("plain:", 1), 100_000, 30, 1)
	time.Sleep(time.Second) // virtual time
	c.network.cut(host, c.routers[0].host, false)
	sent.Wait()
}

func takesASecond(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	time.Sleep(time.Second) // virtual time
	return next(ctx, req)
}

// limitCase reaches one limit. Its functions for the options may be nil.
type limitCase struct {
	size   size
	edge   func(*edge.Config)
	router func(*router.Config)
	reach  func(*fleet)
}

func limitsOfEdges() map[string]limitCase {
	smallSendQueue := func(cfg *edge.Config) { cfg.OutboxBytes = 16 << 10 }
	flood := func(keyed bool) func(*fleet) {
		return func(c *fleet) {
			c.stall("plain", "{}")
			c.fill("plain", 30, keyed)
		}
	}
	resume := func(c *fleet, messages int) string {
		return fmt.Sprintf(`{"_skein":%q}`, c.fill("room:1", messages, false))
	}
	replay := func(c *fleet) { c.stall("room:1", resume(c, 60)) }
	handled := namespace.Namespace{
		Topics: "desk:*", Join: namespace.JoinHandler, Push: namespace.PushRelay, Handler: "10.7.0.1:1",
	}
	return map[string]limitCase{
		"pushes_per_second":  {edge: func(cfg *edge.Config) { cfg.PushesPerSecond = 5 }, reach: burstOf(20)},
		"max_pending_pushes": {edge: func(cfg *edge.Config) { cfg.MaxPendingPushes = 2 }, reach: burstOf(20)},
		"idle_timeout":       {edge: func(cfg *edge.Config) { cfg.IdleTimeout = 5 * time.Second }, reach: burstOf(0)},
		"outbox_bytes":       {edge: smallSendQueue, reach: flood(false)},
		"latest_events":      {edge: smallSendQueue, reach: flood(true)},
		"history": {
			size: size{history: 2}, reach: func(c *fleet) { c.connect(c.edges[0]).send("room:1", "phx_join", resume(c, 4)) },
		},
		"replay_bytes":   {size: size{history: 200}, edge: func(cfg *edge.Config) { cfg.ReplayBytes = 1 }, reach: replay},
		"replay timeout": {size: size{history: 200}, reach: replay},
		"handler_wait_bytes": {
			size: size{}.with(handled), edge: func(cfg *edge.Config) { cfg.HandlerWaitBytes = 8 << 10 },
			reach: func(c *fleet) {
				server := grpc.NewServer(grpc.UnaryInterceptor(takesASecond))
				handlerv1.RegisterChannelHandlerServer(server, &usher{})
				go server.Serve(c.network.listen(handled.Handler))
				defer server.Stop()
				time.Sleep(5 * time.Second) // virtual time: the router connects again
				client := c.connect(c.edges[0])
				for i := range 3 {
					client.send(fmt.Sprint("desk:", i), "phx_join", "{}")
				}
				time.Sleep(5 * time.Second) // virtual time
			},
		},
		"uplink_bytes": {
			edge:  func(cfg *edge.Config) { cfg.UplinkBytes = 1 << 20 },
			reach: func(c *fleet) { c.clog(c.edges[0].host, c.clientSender(c.edges[0], c.neighbours("plain:", 1)...)) },
		},
	}
}

func limitsOfRouters() map[string]limitCase {
	return map[string]limitCase{
		"delivery capacity": {reach: func(c *fleet) {
			c.member(c.edges[0], "plain")
			c.network.limit(c.routers[0].host, c.edges[0].host, linkBytes/2)
			startLoad(c.backendSender(c.routers[0]), []string{"plain"}, loadBytes, 3*linkRate, 2).Wait()
		}},
		"edge_bytes": {
			size: size{edges: 5}, router: func(cfg *router.Config) { cfg.EdgeBytes = 64 << 10 },
			reach: func(c *fleet) {
				c.joined("plain")
				c.network.cut(c.routers[0].host, c.edges[0].host, true)
				c.fill("plain", 100, false)
				c.network.cut(c.routers[0].host, c.edges[0].host, false)
			},
		},
		"peer_bytes": {
			size: size{routers: 2}, router: func(cfg *router.Config) { cfg.PeerBytes = 256 << 10 },
			reach: func(c *fleet) { c.clog(c.routers[1].host, c.backendSender(c.routers[1])) },
		},
		"subscriber_bytes": {
			router: func(cfg *router.Config) { cfg.SubscriberBytes = 64 << 10 },
			reach: func(c *fleet) {
				_, end := c.subscribe(c.routers[0], "plain")
				defer end()
				c.network.limit(c.routers[0].host, "10.8.8.8", 10_000)
				c.fill("plain", 200, false)
			},
		},
		"buffer_bytes": {
			size: size{history: 10, stored: true}, router: func(cfg *router.Config) { cfg.BufferBytes = 64 << 10 },
			reach: func(c *fleet) { startLoad(c.backendSender(c.routers[0]), []string{"room:1"}, 100_000, 2, 1).Wait() },
		},
	}
}

func TestEachLimitIsNamedInTheLogAndByDoctor(t *testing.T) {
	cases := limitsOfEdges()
	maps.Copy(cases, limitsOfRouters())
	for limit, tt := range cases {
		t.Run(limit, func(t *testing.T) {
			s, log := tt.size, new(journal)
			s.edges, s.routers, s.log, s.tuneEdge, s.tune = max(s.edges, 1), max(s.routers, 1), log, tt.edge, tt.router
			run(t, s, func(c *fleet) {
				tt.reach(c)
				time.Sleep(35 * time.Second) // virtual time
				lines := slices.Concat(log.lines("limit="+limit+" ", "fix="), log.lines(`limit="`+limit+`"`, "fix="))
				reports := c.reports()
				named := strings.Contains(reports, "the limit "+limit+" is") || strings.Contains(reports, limit+": limit reached")
				if len(lines) != 1 || !named {
					t.Errorf("want one line in the log, and a report; got %q and %q", log.lines("a limit is reached"), reports)
				}
				c.network.kill(clientHost)
			})
		})
	}
}

func TestAPresenceListAboveItsLimitIsNamedUntilItFits(t *testing.T) {
	listed := func(most int) size {
		presence := namespace.Presence{Key: "params.id", Meta: []string{"about"}, MaxListed: most}
		online := namespace.Namespace{
			Topics: "online", Join: namespace.JoinOpen, Push: namespace.PushRelay, Presence: presence,
		}
		return size{edges: 2, routers: 1, presence: 1}.with(online)
	}
	for cause, tt := range map[string]struct{ most, users, bytes int }{
		"more than 10 entries":  {10, 11, 1},
		"more than the 256 KiB": {1000, 70, 4000},
	} {
		s, log := listed(tt.most), new(journal)
		s.log = log
		run(t, s, func(c *fleet) {
			enter := func(n int) {
				params := fmt.Sprintf(`{"id":"u%d","about":%q}`, n, strings.Repeat("x", tt.bytes))
				c.connect(c.edges[n%2]).send("online", "phx_join", params)
			}
			for n := range tt.users {
				enter(n)
			}
			time.Sleep(3 * time.Second) // virtual time
			lines, reports := log.lines("level=WARN", "presence.max_listed", "online", cause), c.reports()
			if len(lines) != len(c.edges) || !strings.Contains(reports, `presence list of "online" has `+cause) {
				t.Errorf("want %q from each edge; got the lines %q and the reports %q", cause, log.lines("WARN"), reports)
			}

			for _, e := range c.edges { // nobody joins or leaves
				c.reloadEdge(e, listed(2*tt.most))
			}
			time.Sleep(5 * time.Second) // virtual time
			states := c.clients[0].payloads("online", "presence_state")
			if strings.Count(states[len(states)-1], "metas") != tt.users || c.reports() != "" {
				t.Errorf("%s, after raising the limit: %d states, and the reports %q", cause, len(states), c.reports())
			}
		})
	}
}

func TestAHealthyFleetReachesNoLimit(t *testing.T) {
	s, log := size{edges: 2, routers: 3, presence: 2, history: 1000, seed: *firstSeed}, new(journal)
	s.log = log
	run(t, s, func(c *fleet) {
		steady := c.edges[1]
		c.member(c.edges[0], rooms...)
		p := c.member(steady, rooms[0]).publisher(rooms[0], "m")
		p.begin(20 * time.Millisecond)
		for _, r := range slices.Clone(c.routers) {
			_, end := c.subscribe(r, rooms[0])
			c.restart(r)
			c.converged(3)
			end()
		}
		c.restartEdge(c.edges[0])
		p.end()
		if reports := c.reports(); strings.Contains(reports, "limit") {
			t.Errorf("doctor receives %q", reports)
		}
	})
	if got := log.lines("a limit is reached"); len(got) > 0 {
		t.Errorf("the logs have %q", got)
	}
}

func TestDoctorNamesOptionsThatNeedARestartIfTheyDiffer(t *testing.T) {
	run(t, size{edges: 1, routers: 1, presence: 1, stored: true, history: 10}, func(c *fleet) {
		differences := func() (all []string) {
			r := doctor.Responses{Processes: map[string]doctor.Response{}}
			attached := &adminv1.ListMembersResponse{}
			for _, e := range c.edges {
				r.Processes[e.id] = doctor.Response{Node: e.Node().Describe()}
				attached.Edges = append(attached.Edges, &adminv1.AttachedEdge{Id: e.id, Synced: true})
			}
			for _, m := range c.routers {
				r.Members = append(r.Members, &adminv1.Member{Id: m.id, Role: adminv1.Role_ROLE_ROUTER})
				r.Processes[m.id] = doctor.Response{Node: m.Node().Describe(), Members: attached}
			}
			p := c.presence[0]
			r.Members = append(r.Members, &adminv1.Member{Id: p.id, Role: adminv1.Role_ROLE_PRESENCE})
			r.Processes[p.id] = doctor.Response{Node: p.Node().Describe()}
			for _, f := range doctor.Examine(r.Fleet()) {
				if strings.HasSuffix(string(f.Check), "-options") {
					all = append(all, string(f.Check)+" "+f.Subject)
				}
			}
			return all
		}
		if got := differences(); got != nil {
			t.Errorf("equal processes have the findings %q", got)
		}
		c.size.tuneEdge = func(cfg *edge.Config) {
			cfg.Supabase, cfg.LongPollBinary, cfg.LongPollWindow = true, true, time.Minute
		}
		c.addEdge("e2")
		c.size.bridged, c.size.site = true, "eu"
		c.size.tune = func(cfg *router.Config) { cfg.Fleet, cfg.HistoryWait = "staging", 1 }
		c.addRouter("r2")
		want := []string{
			"uneven-options history-wait", "uneven-options longpoll-binary of /socket",
			"uneven-options longpoll-window of /socket", "mixed-options redis-fleet", "mixed-options site",
			"uneven-options supabase",
		}
		if got := differences(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
