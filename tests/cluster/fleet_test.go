package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/clustertest"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/presence/balance"
	"github.com/skein-mesh/skein/services/router"
	"github.com/skein-mesh/skein/services/router/history"
)

func noUsage() (time.Duration, uint64, error) { return 0, 0, nil }

// dialer returns the Dial function for processes on a host.
func (n *network) dialer(host string, options ...grpc.DialOption) func(string) (*grpc.ClientConn, error) {
	options = append(options, grpc.WithContextDialer(n.from(host)))
	return func(address string) (*grpc.ClientConn, error) {
		return rpc.Dial("passthrough:///"+address, options...)
	}
}

// dialer returns the Dial function for the member on a host.
func (c *fleet) dialer(host string) func(string) (*grpc.ClientConn, error) {
	return c.network.dialer(host, connectionTimes(c.timeoutAt(host))...)
}

// fleet contains all processes of one test.
type fleet struct {
	t        *testing.T
	network  *network
	gossip   *clustertest.Network
	size     size
	started  int
	latest   uint64           // the incarnation of the last of them, by a correct clock
	ahead    uint64           // how far the clocks of new members are ahead, in milliseconds
	hosts    int              // number of hosts of edges so far
	delay    time.Duration    // time from SIGTERM until an edge closes the first socket
	planning balance.Settings // of presence instances
	routers  []*routerNode
	killed   []*clustertest.Transport // of routers whose goroutines may still be stopping
	clients  []*client
	placed   func(id string) (*clustertest.Transport, []string) // returns the host and the seeds of a new member; may be nil
	store    *store                                             // of the histories; nil if the routers keep them

	mu       sync.Mutex // guards the fields below, which other goroutines than the test use
	edges    []*edgeNode
	presence []*presenceNode
}

// process is one node of the fleet.
type process struct {
	host   string
	cancel context.CancelFunc
	done   chan error
}

type routerNode struct {
	process
	*router.Router
	config router.Config
	id     string
	grpc   string
	gossip *clustertest.Transport
	member *serf.Serf
}

type edgeNode struct {
	process
	*edge.Edge
	id      string
	clients string // address
	agent   string // address
}

type presenceNode struct {
	process
	*presence.Presence
	id     string
	grpc   string // address
	gossip *clustertest.Transport
	member *serf.Serf
}

// size describes a fleet.
type size struct {
	edges, routers, presence int
	seed                     uint64 // of latencies and losses
	directory                bool   // members and edges find routers through a directory instead of DNS names
	history                  int    // number of messages that routers keep for each topic "room:*"
	stored                   bool   // these histories are in a store outside of the routers

	ttl     time.Duration // of the messages in these histories; 0 for the default
	redis   string        // host of the Redis server that keeps them
	site    string
	bridged bool // there is another site
	http    bool // routers serve the HTTP API on port 5002

	tokenKeys []string // of edges

	events namespace.BackendEvents
	more   []namespace.Namespace
	tune   func(*router.Config) // may be nil

	log      io.Writer          // receives the logs of all processes; may be nil
	tuneEdge func(*edge.Config) // may be nil

	resolve func(ctx context.Context, host string) ([]string, error) // for the probes of edges; may be nil

	timeouts      timeouts
	gossipTimeout time.Duration                 // replaces them for gossip alone, unless it is 0
	suspended     func(id string) time.Duration // for how long the machine of a router has slept; may be nil

	planning *balance.Settings // of presence instances; nil for the defaults
	delay    time.Duration     // time from SIGTERM until an edge closes the first socket
}

func (s size) namespaces() []namespace.Namespace {
	rooms := namespace.Namespace{
		Topics: "room:*", Join: namespace.JoinOpen, Push: namespace.PushRelay,
		History: namespace.History{Size: s.history, TTL: s.ttl},
	}
	rooms.SetDefaults()
	return append(slices.Concat(namespace.Default(), s.more), rooms)
}

// run starts a fleet in a bubble, waits until it is ready, and calls f. Then it stops the
// fleet.
func run(t *testing.T, s size, f func(*fleet)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		c := newFleet(t, s, newNetwork(s.seed), newGossip(s.seed))
		defer time.Sleep(time.Minute) // virtual time: serf does not wait for its goroutines
		defer c.network.end()
		defer c.stop()
		c.launch()
		f(c)
	})
}

func newGossip(seed uint64) *clustertest.Network {
	return clustertest.NewNetwork(clustertest.Options{Loss: 0.02, Delay: time.Millisecond, Seed: seed})
}

func newFleet(t *testing.T, s size, n *network, gossip *clustertest.Network) *fleet {
	c := &fleet{t: t, network: n, gossip: gossip, size: s, delay: s.delay, planning: balance.Default()}
	if s.stored {
		c.store = &store{logs: map[string]*history.Log{}}
	}
	if s.planning != nil {
		c.planning = *s.planning
	}
	return c
}

// launch starts the processes, and waits until they are ready.
func (c *fleet) launch() {
	for i := range c.size.routers {
		c.addRouter(fmt.Sprint("r", i+1))
	}
	for range c.size.presence {
		c.addPresence()
	}
	c.converged(c.size.routers)
	for i := range c.size.edges {
		c.addEdge(fmt.Sprint("e", i+1))
	}
	for _, e := range c.edges {
		e.awaitReady(c.t)
	}
}

// telemetry returns the telemetry for a process.
func (c *fleet) telemetry(id string) *telemetry.Telemetry {
	tel := telemetry.Nop()
	if *traced {
		tel.Log = slog.New(slog.NewTextHandler(c.t.Output(), nil)).With("process", c.size.site+"/"+id)
	}
	if c.size.log != nil {
		tel.Log = slog.New(slog.NewTextHandler(c.size.log, nil))
	}
	if c.size.suspended != nil {
		tel.Pauses = &proc.Pauses{Log: tel.Log, Suspended: func() time.Duration { return c.size.suspended(id) }}
	}
	return tel
}

// start runs components as one process.
func (c *fleet) start(host string, components ...lifecycle.Component) process {
	ctx, cancel := context.WithCancel(context.Background())
	p := process{host: host, cancel: cancel, done: make(chan error, 1)}
	go func() { p.done <- lifecycle.Run(ctx, components...) }()
	return p
}

// end stops a process like SIGTERM, and waits until it has ended.
func (p process) end(t *testing.T) {
	t.Helper()
	p.cancel()
	if err := <-p.done; err != nil {
		t.Error(err)
	}
	p.done <- nil
}

func (c *fleet) stop() {
	for _, cl := range c.clients {
		cl.stop()
	}
	for _, e := range c.edges {
		e.end(c.t)
	}
	for _, p := range c.presence {
		p.end(c.t)
	}
	for _, r := range slices.Backward(c.routers) {
		r.end(c.t)
	}
}

// incarnation returns the start time of a new process by its own clock.
func (c *fleet) incarnation() uint64 {
	c.started++
	c.latest = max(c.latest+1, cluster.NewIncarnation()) // virtual time can stand still between two starts
	return c.latest + c.ahead
}

// membership connects a new host to the gossip network.
func (c *fleet) membership(id string, role cluster.Role, port int) (*serf.Serf, *clustertest.Transport, string) {
	c.t.Helper()
	host, seeds := c.place(id)
	if c.placed == nil { // otherwise later processes use their addresses
		c.gossip.Cut(c.killed, []*clustertest.Transport{host})
	}
	address := net.JoinHostPort(host.Host(), fmt.Sprint(port))
	settings := serf.DefaultSettings(7946)
	settings.Join = seeds
	settings.FailureTimeout = cmp.Or(c.size.gossipTimeout, c.timeoutAt(host.Host()))
	m, err := serf.New(serf.Config{
		Settings: settings, Log: telemetry.Nop().Log, Meter: telemetry.Nop().Meter, Transport: host, Seeds: c.directory("7946"),
		Self: cluster.Member{
			ID: id, Incarnation: c.incarnation(), Role: role, State: cluster.StateJoining, Address: address, Version: "test",
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return m, host, address
}

func (c *fleet) addRouter(id string) *routerNode {
	c.t.Helper()
	m, host, address := c.membership(id, cluster.RoleRouter, 5000)
	cfg := router.Default()
	cfg.Namespaces, cfg.BackendEvents = c.size.namespaces(), c.size.events
	cfg.HandlerCalls = 1024
	if c.size.redis != inMemory {
		cfg.HistoryStore = "redis://" + c.size.redis
	}
	if c.size.bridged {
		cfg.Site, cfg.Bridge = c.size.site, "redis://"+firstRedis
	}
	if c.size.tune != nil {
		c.size.tune(&cfg)
	}
	deps := router.Deps{
		Listener: c.network.listen(address), Membership: m, Joined: m.Joined, Dial: c.dialer(host.Host()), Telemetry: c.telemetry(id),
		DialRedis: c.network.from(host.Host()),
	}
	deps.Handlers = deps.Dial
	if c.size.http {
		deps.HTTP = c.network.listen(host.Host() + ":5002")
	}
	if c.store != nil {
		deps.Histories = c.store.connect()
	}
	r, err := router.New(cfg, deps)
	if err != nil {
		c.t.Fatal(err)
	}
	node := &routerNode{process: c.start(host.Host(), m, r), Router: r, config: cfg, id: id, grpc: address, gossip: host, member: m}
	c.routers = append(c.routers, node)
	c.name()
	return node
}

func (c *fleet) addPresence() *presenceNode {
	c.t.Helper()
	return c.startPresence("p" + fmt.Sprint(c.started))
}

func (c *fleet) startPresence(id string) *presenceNode {
	c.t.Helper()
	m, host, address := c.membership(id, cluster.RolePresence, 6000)
	cfg := presence.Default()
	cfg.Settings = c.planning
	p, err := presence.New(cfg, presence.Deps{
		Listener: c.network.listen(address), Membership: m, Joined: m.Joined, Dial: c.dialer(host.Host()), Telemetry: telemetry.Nop(),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	node := &presenceNode{process: c.start(host.Host(), m, p), Presence: p, id: id, grpc: address, gossip: host, member: m}
	c.presence = append(c.presence, node)
	return node
}

func (e *edgeNode) awaitReady(t *testing.T) {
	t.Helper()
	eventually(t, 15*time.Second, "edge ready", func() bool { return e.Ready() == nil })
}

// converged waits until n routers are ready and know each other. One that is cut off from Redis may stand by.
func (c *fleet) converged(n int) {
	c.t.Helper()
	eventually(c.t, 30*time.Second, fmt.Sprint(n, " routers ready"), func() bool {
		for _, r := range c.routers {
			ready := 0
			for _, m := range r.member.Members() {
				if m.Role == cluster.RoleRouter && (m.State == cluster.StateReady || c.standsBy(m)) {
					ready++
				}
			}
			if ready != n {
				return false
			}
		}
		return true
	})
	time.Sleep(time.Second) // virtual time: until edges and routers are connected to all of them
}

func (c *fleet) standsBy(m cluster.Member) bool {
	return m.State == cluster.StateJoining && slices.ContainsFunc(c.routers, func(r *routerNode) bool {
		return r.grpc == m.Address && r.Ready() == nil && c.network.isCut(r.host, c.size.redis)
	})
}

// adopted waits until every edge has adopted a view of n routers.
func (c *fleet) adopted(n int) {
	c.t.Helper()
	eventually(c.t, 30*time.Second, fmt.Sprint("views of ", n, " routers"), func() bool {
		for _, e := range c.edges {
			if len(e.View().Members()) != n || e.Ready() != nil {
				return false
			}
		}
		return true
	})
}

// kill stops a router like kill -9: its streams break immediately, and it does not
// announce its end through gossip.
func (c *fleet) kill(r *routerNode) {
	c.t.Helper()
	c.gossip.Isolate(r.gossip)
	c.killed = append(c.killed, r.gossip)
	c.network.kill(r.host)
	c.network.unplug(r.host, true)
	for _, other := range c.routers {
		if other != r {
			c.network.cut(r.host, other.host, true)
		}
	}
	c.forget(r)
	r.cancel()
	c.t.Cleanup(func() { <-r.done })
}

// forget removes a router from the list of running routers.
func (c *fleet) forget(r *routerNode) {
	c.routers = slices.DeleteFunc(c.routers, func(o *routerNode) bool { return o == r })
	c.name()
}

func (c *fleet) name() {
	var addresses []string
	for _, r := range c.routers {
		addresses = append(addresses, r.grpc)
	}
	c.network.name(c.seedName(), addresses)
}

// seedName returns a DNS name that has the addresses of all routers.
func (c *fleet) seedName() string { return "routers" + c.size.site + ".test:5000" }

// restart stops a router, and starts it again on another host.
func (c *fleet) restart(r *routerNode) *routerNode {
	c.t.Helper()
	r.end(c.t)
	c.forget(r)
	return c.addRouter(r.id)
}

// owner returns the router that owns a topic if all running routers are ready.
func (c *fleet) owner(topic string) *routerNode {
	var members []ring.Member
	for _, r := range c.routers {
		members = append(members, ring.Member{ID: r.id, Incarnation: 1})
	}
	id := ring.New(members...).Owner(topic)
	for _, r := range c.routers {
		if r.id == id {
			return r
		}
	}
	c.t.Fatal("no owner")
	return nil
}
