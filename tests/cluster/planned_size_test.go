package cluster

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/cmd/skein/cli"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/edge"
)

var (
	plannedClients       = flag.Int("planned-clients", 0, "clients of the single edge in TestPlannedSize")
	plannedSubscriptions = flag.Int("planned-subscriptions", 0, "subscriptions of its ten edges together")
)

// happening is something that a fleet goes through. It returns when the fleet has dealt with it.
type happening struct {
	name    string
	planned bool // messages are published meanwhile, and none may be lost
	run     func(*testbed)
	allows  []string // what clients may notice
}

var (
	connecting  = happening{"all connect", false, (*testbed).connect, nil}
	afterLosses = []string{sawError, sawWarning, sawRefetch, sawRefusal, sawFalseLeave}

	withHistoriesInMemory = []happening{
		connecting,
		{"one broadcast", true, func(l *testbed) { l.broadcast(1) }, nil},
		{"64 broadcasts at once", true, func(l *testbed) { l.broadcast(64) }, nil},
		{"a message for each client", true, (*testbed).publishToEach, nil},
		{"a router is added", true, (*testbed).growByARouter, nil},
		{"a router stops", true, (*testbed).stopRouter, nil},
		{"a presence instance restarts", true, (*testbed).restartPresence, nil},
		{"a reload", true, (*testbed).changeRule, nil},
		{"a key is replaced, and all tokens expire", true, (*testbed).replaceKey, nil},
		{"commands", true, (*testbed).runCommands, nil},
		{"an edge drains", true, (*testbed).drainEdge, []string{sawDisconnect}},
		{"a router crashes", false, (*testbed).crashRouter, afterLosses},
		{"a presence instance crashes", false, (*testbed).crashPresence, []string{sawFalseLeave}},
		{"an edge crashes", false, (*testbed).crashEdge, []string{sawDisconnect, sawRefusal, sawFalseLeave}},
		{"a router's machine vanishes", false, (*testbed).loseMachine, afterLosses},
	}
	// One machine cannot refetch a million subscriptions between two of the rounds that follow a vanished router.
	withoutRounds = withHistoriesInMemory[:len(withHistoriesInMemory)-1]

	withAStore = []happening{
		connecting,
		{"a router's machine vanishes", false, (*testbed).loseMachine, []string{sawWarning, sawRefusal, sawFalseLeave}},
	}
)

// TestPlannedSize runs each fleet at a tenth of its size, and then in full. It is the only test here that runs in real
// time, because virtual time charges nothing for work, and so hides each timeout that work can exceed.
func TestPlannedSize(t *testing.T) {
	const topicsOfTen = 100
	for _, fleet := range []struct {
		name string
		plan
	}{
		{"one edge", plan{1, *plannedClients, 1, false, withHistoriesInMemory}},
		{"a store", plan{1, *plannedClients, 1, true, withAStore}},
		{"ten edges", plan{10, *plannedSubscriptions / topicsOfTen, topicsOfTen - 2, false, withoutRounds}},
	} {
		t.Run(fleet.name, func(t *testing.T) {
			if fleet.clients == 0 {
				t.Skip("it needs minutes and a quiet machine: run .ci/bench scale")
			}

			tenth := fleet.plan
			tenth.clients /= 10
			small, large := tenth.measure(t), fleet.measure(t)
			for i, h := range fleet.happenings {
				t.Logf("%-42s %10s %10s of CPU time for each client", h.name, small[i], large[i])
				if large[i] > 2*small[i] {
					t.Errorf("%s: the cost for each client has more than doubled", h.name)
				}
			}
		})
	}
}

// TestCrowdedTopic takes a topic that is just large enough for a backlog through the same happenings, in virtual time.
func TestCrowdedTopic(t *testing.T) {
	if testing.Short() {
		t.Skip("it has over a thousand clients")
	}
	testkit.Bubble(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // virtual time: serf does not wait for its goroutines
		plan{1, 1200, 1, false, withHistoriesInMemory}.measure(t)
	})
}

// plan describes a fleet, and what happens to it.
type plan struct {
	edges, clients int
	personalTopics int // of each client
	stored         bool
	happenings     []happening
}

// testbed is a running plan.
type testbed struct {
	*fleet

	plan     plan
	people   *population
	backend  *backend.Client
	config   edge.Config // of the latest edge
	secrets  []string
	keys     atomic.Int64 // of the messages so far
	expected atomic.Int64 // deliveries so far
}

// measure returns the CPU time of all services and clients in each happening, divided by the clients.
func (p plan) measure(t *testing.T) (costs []time.Duration) {
	t.Helper()
	l, stop := p.begin(t)
	defer stop()

	for _, h := range p.happenings {
		runtime.GC() // so that a cheap happening does not pay for the garbage of others
		began, used, waited := time.Now(), processTime(t), timeWithoutACore()
		l.goThrough(h)
		costs = append(costs, (processTime(t)-used)/time.Duration(p.clients))

		l.broadcast(1) // It shows that every client is served, and follows what they have yet to notice.
		l.awaitDeliveries()
		noticed := l.people.takeNoticed()
		t.Logf("%d clients: %s: %.1f s, with %.1f s of CPU time and %.1f s without a core; noticed %v", p.clients, h.name,
			time.Since(began).Seconds(), (processTime(t) - used).Seconds(), (timeWithoutACore() - waited).Seconds(), noticed)

		maps.DeleteFunc(noticed, func(what string, _ int) bool { return slices.Contains(h.allows, what) })
		if len(noticed) > 0 {
			t.Errorf("%s: %d clients noticed %v, want only %q", h.name, p.clients, noticed, h.allows)
		}
	}
	return costs
}

func processTime(t *testing.T) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// timeWithoutACore returns for how long the threads of this process together have waited for a core, or 0 where the
// system does not report it. The services' timeouts run meanwhile, so it shows whether other programs can have caused
// a failure.
func timeWithoutACore() (sum time.Duration) {
	threads, _ := filepath.Glob("/proc/self/task/*/schedstat")
	for _, file := range threads {
		var running, waiting time.Duration
		text, _ := os.ReadFile(file) // the thread may have ended
		_, _ = fmt.Sscan(string(text), &running, &waiting)
		sum += waiting
	}
	return sum
}

func (p plan) begin(t *testing.T) (l *testbed, stop func()) {
	t.Helper()
	history := namespace.History{Size: 100, TTL: time.Hour}
	names := []namespace.Namespace{
		{Topics: "team:*", Join: namespace.JoinToken, Push: namespace.PushRelay},
		{Topics: "user:*", Join: namespace.JoinToken, Push: namespace.PushDeny, History: history},
		{Topics: "feed:*", Join: namespace.JoinToken, Push: namespace.PushDeny, History: history},
	}
	names[0].Presence.Key = "claims.sub"
	for i := range names {
		names[i].SetDefaults()
	}

	l = &testbed{plan: p}
	s := size{edges: p.edges, routers: 3, presence: 2, stored: p.stored, more: names, tuneEdge: l.tune}
	s.delay = edge.Default().Delay
	s.gossipTimeout = 7 * time.Second // its probes wait in one scheduler with the goroutines of all clients
	s.log = &warnings{t: t}
	l.fleet = newFleet(t, s, newNetwork(1), newGossip(1))
	l.network.nearby = true
	ctx, cancel := context.WithCancel(context.Background())
	l.people = &population{network: l.network, ctx: ctx, noticed: map[string]int{}}
	l.useKey("first")
	l.launch()
	l.people.edges = slices.Clone(l.edges)

	var err error
	address := "passthrough:///" + l.seedName()
	dial := []grpc.DialOption{grpc.WithContextDialer(l.network.from("10.8.0.1"))}
	if l.backend, err = backend.New([]string{address, address}, backend.Options{Dial: dial}); err != nil {
		t.Fatal(err)
	}

	return l, func() {
		l.backend.Close()
		cancel()
		l.people.running.Wait()
		for _, e := range l.edges {
			e.cancel()
		}
		l.stop()
		l.network.end()
	}
}

// warnings prints the first warnings of the services, which explain most failures.
type warnings struct {
	t     *testing.T
	lines atomic.Int64
}

func (w *warnings) Write(line []byte) (int, error) {
	const most = 100
	routine := bytes.Contains(line, []byte("level=INFO")) || bytes.Contains(line, []byte("msg=audit"))
	if !routine && w.lines.Add(1) <= most {
		w.t.Logf("%s", bytes.TrimSpace(line))
	}
	return len(line), nil
}

func (l *testbed) tune(cfg *edge.Config) {
	cfg.Secrets, cfg.Leeway = l.secrets, 0
	cfg.IdleTimeout = 24 * time.Hour // the clients send no heartbeats
	l.config = *cfg
}

func (l *testbed) channels() int64 { return int64(l.plan.clients * (l.plan.personalTopics + 2)) }

// useKey chooses the key of new tokens, and of edges that start or reload.
func (l *testbed) useKey(name string) {
	secret, file := []byte(name+"-"+tokenSecret), filepath.Join(l.t.TempDir(), name)
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		l.t.Fatal(err)
	}
	signer, err := token.NewSigner(secret, "HS256")
	if err != nil {
		l.t.Fatal(err)
	}

	l.secrets = []string{file}
	l.people.signer.Store(signer)
}

func (l *testbed) await(what string, holds func() bool) {
	l.t.Helper()
	for began := time.Now(); !holds(); l.pause(5 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute {
			l.t.Fatalf("timeout: %s; the clients have %d of %d channels and %d of %d deliveries, and noticed %v",
				what, l.people.joined.Load(), l.channels(), l.people.received.Load(), l.expected.Load(),
				l.people.takeNoticed())
		}
	}
}

func (l *testbed) pause(d time.Duration) { wait.Sleep(l.people.ctx, d) }

func (l *testbed) goThrough(h happening) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { l.watch(ctx, h) })

	h.run(l)
	l.await("all channels are joined", func() bool { return l.people.joined.Load() == l.channels() })
	if h.planned {
		l.awaitDeliveries()
	}
}

// watch checks the health of the edges, and publishes to one client after the other during a planned change.
func (l *testbed) watch(ctx context.Context, h happening) {
	for client := 0; wait.Sleep(ctx, 100*time.Millisecond); client++ {
		for _, e := range l.listed() {
			if err := e.Ready(); err != nil && strings.Contains(err.Error(), "stuck") {
				l.t.Errorf("%s: %s fails its health check: %v", h.name, e.id, err)
				return
			}
		}
		if h.planned {
			l.publish(1, personalTopic(client%l.plan.clients, 0))
		}
	}
}

// publish sends a message to each topic, and retries those that fail.
func (l *testbed) publish(subscribers int, topics ...string) {
	var batch []backend.Message
	for _, topic := range topics {
		batch = append(batch, backend.Message{
			Topic: topic, Event: "news", Payload: map[string]int{"price": 12},
			IdempotencyKey: fmt.Sprint(l.keys.Add(1)),
		})
	}
	l.expected.Add(int64(subscribers * len(topics)))

	for began := time.Now(); len(batch) > 0; {
		results, err := l.backend.PublishBatch(l.people.ctx, batch)
		if err != nil && time.Since(began) > time.Minute {
			l.t.Errorf("publish: %v", err)
			return
		}

		var failed []backend.Message
		for i, result := range results {
			if result.Err != nil {
				failed = append(failed, batch[i])
			}
		}
		if batch = failed; len(batch) > 0 {
			l.pause(100 * time.Millisecond)
		}
	}
}

func (l *testbed) awaitDeliveries() {
	l.t.Helper()
	expected := l.expected.Load()
	l.await("no message is lost", func() bool { return l.people.received.Load() >= expected })
	if received := l.people.received.Load(); received > l.expected.Load() {
		l.t.Errorf("got %d deliveries, want %d", received, l.expected.Load())
	}
}

func (l *testbed) broadcast(messages int) {
	l.publish(l.plan.clients, slices.Repeat([]string{sharedTopic}, messages)...)
}

// connect starts the clients as fast as the fleet admits them.
func (l *testbed) connect() {
	const pendingJoins = 2000
	began := time.Now()
	for client := range l.plan.clients {
		started := int64(client * (l.plan.personalTopics + 2))
		l.await("the joins advance", func() bool { return started-l.people.joined.Load() < pendingJoins })
		l.people.add(l.plan.personalTopics)
	}
	l.people.pace.Store(int64(time.Since(began)) / int64(l.plan.clients))
}

func (l *testbed) publishToEach() {
	var topics []string
	for client := range l.plan.clients {
		topics = append(topics, personalTopic(client, 0))
	}
	for batch := range slices.Chunk(topics, 500) {
		l.publish(1, batch...)
	}
}

// settleTime outlasts the timeouts after which an edge would report a gap, or presence a leave.
const settleTime = 12 * time.Second

func (l *testbed) growByARouter() {
	l.addRouter("added")
	l.converged(len(l.routers))
	l.adopted(len(l.routers))
	l.pause(settleTime)
}

func (l *testbed) stopRouter() {
	r := l.owner(sharedTopic)
	r.end(l.t)
	l.forget(r)
	l.pause(settleTime)
}

func (l *testbed) restartPresence() {
	p := l.presence[0]
	p.end(l.t)
	l.presence = l.presence[1:]
	l.startPresence(p.id)
	l.pause(settleTime)
}

func (l *testbed) crashPresence() {
	l.killPresence(l.presence[0])
	l.pause(settleTime)
}

func (l *testbed) reload() {
	cfg := l.config
	cfg.Namespaces, cfg.Secrets = l.size.namespaces(), l.secrets
	for _, e := range l.edges {
		if err := e.Reload(l.people.ctx, cfg); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *testbed) changeRule() {
	l.size.more = slices.Clone(l.size.more)
	l.size.more[0].Push = namespace.PushRelayOthers
	l.reload()
}

func (l *testbed) replaceKey() {
	l.useKey("second")
	l.reload()
	l.await("two renewals of each token", func() bool { return l.people.renewed.Load() >= int64(l.plan.clients) })
}

func (l *testbed) runCommands() {
	for _, line := range []string{
		"doctor --for 0s", "top --once", "conns", "conns --slow", "conns --user 7", "conns --topic " + sharedTopic,
		"topic " + sharedTopic, "presence team:0 --count",
	} {
		var out strings.Builder
		status := cli.Main(l.people.ctx, cli.Env{
			Args:   append(strings.Fields(line), "--router", l.routers[0].grpc, "--presence", l.presence[0].grpc),
			Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" },
			Dial: []grpc.DialOption{grpc.WithContextDialer(l.network.from(operatorHost))},
		})
		hasFindings := strings.Contains(out.String(), ": checked ") // such as the versions of a test
		if status != 0 && !hasFindings {
			l.t.Errorf("skein %s exited with %d, want 0:\n%s", line, status, &out)
		}
	}
}

// successor starts an edge for the clients of the first one, and returns that first one.
func (l *testbed) successor() *edgeNode {
	next := l.addEdge(fmt.Sprint("next", l.hosts))
	next.awaitReady(l.t)
	return l.people.replaceEdge(next)
}

func (l *testbed) drainEdge() {
	l.config.Spread = max(l.people.timeToServe(costOfAMove*l.plan.clients/l.plan.edges), 3*time.Second)
	l.reload()

	old := l.successor()
	old.end(l.t)
	l.forgetEdge(old)
	l.pause(settleTime)
}

func (l *testbed) crashEdge() {
	const deadWork = 20 * time.Second // in which the dead edge gives up its routers, and fails all its channels
	old, clients := l.successor(), l.plan.clients/l.plan.edges
	for client := 0; client < l.plan.clients; client += l.plan.edges {
		l.people.members[client].loseEdge(deadWork + l.people.turn(clients))
	}

	l.killEdge(old)
	l.pause(deadWork + l.people.timeToServe(costOfAMove*clients) + time.Second)
}

func (l *testbed) crashRouter() {
	// docs/reference/delivery-exceptions.md promises 20 s. Each edge first reads the history of each affected topic, and
	// here all edges share the cores that each would have for itself.
	promised := 20 * time.Second * time.Duration(l.plan.edges)
	told, began := l.people.told.Load()+int64(l.plan.clients), time.Now()
	l.kill(l.owner(sharedTopic))

	l.await("phx_error in the shared topic", func() bool { return l.people.told.Load() >= told })
	took := time.Since(began)
	l.t.Logf("the last of %d clients was told after %.1f s", l.plan.clients, took.Seconds())
	if took > promised {
		l.t.Errorf("the clients learn of a crash after %s, want at most %s", took, promised)
	}

	// If an edge crashed within 30 s too, the routers would suspect a partition, and cause a round of refetches.
	l.pause(2 * settleTime)
}

// loseMachine lets a router fall silent. Its peers then run a round of refetches.
func (l *testbed) loseMachine() {
	r := l.owner(sharedTopic)
	l.gossip.Isolate(r.gossip)
	l.network.cut(r.host, everyHost, true)
	l.forget(r)
	r.cancel()

	// The edges give the router up after a minute, and spread their errors after that.
	l.pause(time.Minute + 2*settleTime)
}
