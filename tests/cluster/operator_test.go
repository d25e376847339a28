package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/cli"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge"
)

// operator runs a fleet with groups of edges behind a load balancer, and gives it the commands of skein. Once a second,
// it shows its expectations what anybody can see: the weights on the agent ports, and where clients have moved.
type operator struct {
	*fleet
	balancer *balancer
	visitors *visitors
	expects  *expectations // nil if the groups are no deployment

	groups   map[string]string // by the address of each edge that has run
	stopping map[string]bool   // the same
	cuts     [][2]string       // hosts that a partition separates
	isolated []*presenceNode   // from gossip
	began    time.Time
	diary    []string

	flaws       map[string]flaw // of the edges of each group
	unnamed     bool            // blue edges start without a group
	jobs        []*job          // that have not been judged yet
	orders      []order
	canary      *job // the latest one, until another command follows it
	canaryMoves int
	meddle      func() // runs before each later step of a script; may be nil
	mostClients int    // that have run at once, with the testers
}

const operatorHost = "10.8.0.2"

// operate runs f with a fleet that has a router and presence instances, but no edge yet.
func operate(t *testing.T, seed uint64, instances int, f func(*operator), more ...namespace.Namespace) {
	t.Helper()
	s := size{routers: 1, presence: instances, seed: seed, planning: quick(), delay: 3 * time.Second, more: more}
	run(t, s, func(c *fleet) {
		b := &balancer{fleet: c, servers: map[string]*server{}}
		o := &operator{
			fleet: c, balancer: b, visitors: &visitors{balancer: b, arrivals: map[string]time.Time{}},
			groups: map[string]string{}, stopping: map[string]bool{}, flaws: map[string]flaw{}, began: time.Now(),
		}
		defer o.visitors.end()
		defer o.endJobs()
		defer o.heal()
		f(o)
		t.Log("\n" + strings.Join(o.diary, "\n"))
	})
}

func (o *operator) note(format string, args ...any) {
	o.diary = append(o.diary, fmt.Sprintf("%5.1f s  ", time.Since(o.began).Seconds())+fmt.Sprintf(format, args...))
}

func (o *operator) fail(format string, args ...any) {
	o.t.Helper()
	o.note("WRONG: "+format, args...)
	o.t.Fatal("\n" + strings.Join(o.diary, "\n"))
}

// edgesOf returns the edges of a group that the operator has not stopped.
func (o *operator) edgesOf(group string) []*edgeNode {
	return slices.DeleteFunc(o.listed(), func(e *edgeNode) bool {
		return o.groups[e.clients] != group || o.stopping[e.clients]
	})
}

// add starts an edge, and looks at the fleet at the instant when that edge is ready. An empty id is replaced.
func (o *operator) add(group, id string) *edgeNode {
	host := o.edgeHost()
	if id == "" {
		id = fmt.Sprint("e", o.hosts)
	}
	o.note("start %s in %q %s", id, group, o.flaws[group])
	var reported reportedOptions
	o.size.tuneEdge = func(cfg *edge.Config) {
		if group != "blue" || !o.unnamed {
			cfg.Group = group
		}
		reported = o.flaws[group].configure(cfg)
	}
	if o.unnamed && group == "green" && !slices.Contains(slices.Collect(maps.Values(o.groups)), "green") {
		o.expects.chosenFromNow()
	}

	e := o.startEdge(id, host)
	e.Node().SetReloader(reported)
	o.groups[e.clients] = group
	o.expects.edgeStarted(group)

	e.awaitReady(o.t)
	o.look()
	return e
}

// terminate sends SIGTERM to an edge, and does not wait.
func (o *operator) terminate(e *edgeNode) {
	o.note("stop %s", e.id)
	o.stopping[e.clients] = true
	e.cancel()
	o.expects.edgeEnded(o.groups[e.clients], len(o.edgesOf(o.groups[e.clients])))
}

// remove stops an edge, and waits until it has exited.
func (o *operator) remove(e *edgeNode) {
	o.terminate(e)
	for slices.Contains(o.listed(), e) {
		o.wait(1)
	}
}

func (o *operator) crash(e *edgeNode) {
	o.note("crash %s", e.id)
	o.stopping[e.clients] = true
	o.network.unplug(e.host, true)
	o.killEdge(e)
	o.expects.edgeEnded(o.groups[e.clients], len(o.edgesOf(o.groups[e.clients])))
}

func (o *operator) test(e *edgeNode, clients int) {
	o.note("%d testers use %s", clients, e.id)
	o.visitors.test(e.clients, clients)
	o.countClients()
}

func (o *operator) countClients() {
	o.mostClients = max(o.mostClients, len(o.visitors.now())+len(o.visitors.testers)+1) // one may be about to leave
}

func (o *operator) addInstance() {
	o.note("start presence %s", o.addPresence().id)
	o.expects.presenceChanged(len(o.cuts) == 0)
}

func (o *operator) endInstance(p *presenceNode, crash bool) {
	o.note("end presence %s; crash: %v", p.id, crash)
	if crash {
		o.killPresence(p)
	} else {
		o.presence = slices.DeleteFunc(o.presence, func(other *presenceNode) bool { return other == p })
		p.cancel()
		o.t.Cleanup(func() { <-p.done })
	}
	o.expects.presenceChanged(len(o.presence) > 0 && len(o.cuts) == 0)
}

// separate cuts a presence instance off from some edges. With wholly, it also loses the router and the other instances.
func (o *operator) separate(p *presenceNode, edges []*edgeNode, wholly bool) {
	var hosts, ids []string
	for _, e := range edges {
		hosts = append(hosts, e.host)
		ids = append(ids, e.id)
	}
	if wholly {
		hosts = append(hosts, o.routers[0].host)
		o.cutGossip(p.gossip, o.routers[0].gossip, true)
		o.isolated = append(o.isolated, p)
		for _, other := range o.presence {
			if other != p {
				hosts = append(hosts, other.host)
				o.cutGossip(p.gossip, other.gossip, true)
			}
		}
	}

	o.note("separate %s from %v; from all members: %v", p.id, ids, wholly)
	for _, host := range hosts {
		o.network.cut(p.host, host, true)
		o.cuts = append(o.cuts, [2]string{p.host, host})
	}
	o.expects.presenceChanged(len(o.cuts) == 0)
}

func (o *operator) heal() {
	if len(o.cuts) == 0 {
		return
	}

	o.note("heal the network")
	for _, hosts := range o.cuts {
		o.network.cut(hosts[0], hosts[1], false)
	}
	for _, p := range o.isolated {
		if !slices.Contains(o.presence, p) {
			continue
		}
		o.cutGossip(p.gossip, o.routers[0].gossip, false)
		for _, other := range o.presence {
			o.cutGossip(p.gossip, other.gossip, false)
		}
	}
	o.cuts, o.isolated = nil, nil
	o.expects.presenceChanged(len(o.presence) > 0)
}

// presenceAddress returns the address of the first presence instance.
func (o *operator) presenceAddress() string {
	if len(o.presence) == 0 {
		return "10.7.0.1:6000" // nothing listens there
	}
	return o.presence[0].grpc
}

// main runs the command line on a host, and returns its exit status.
func (o *operator) main(ctx context.Context, host string, args []string, out io.Writer) int {
	return cli.Main(ctx, cli.Env{
		Args: args, Getenv: func(string) string { return "" }, Stdout: out, Stderr: out,
		Dial: []grpc.DialOption{grpc.WithContextDialer(o.network.from(host))},
	})
}

// skein runs the command line, and returns its output and whether it succeeded.
func (o *operator) skein(args ...string) (string, bool) {
	var out strings.Builder
	exited := make(chan int)
	args = append(args, "--presence", o.presenceAddress())
	go func() { exited <- o.main(o.t.Context(), operatorHost, args, &out) }()

	// A command can take seconds, and the load balancer does not wait for it.
	for {
		select {
		case status := <-exited:
			return out.String(), status == 0
		case <-time.After(time.Second):
			o.checkEdges()
		}
	}
}

// command gives a command that changes something, such as "rollout abort", without waiting for its moves.
func (o *operator) command(line string) (succeeded bool) {
	args := strings.Fields(line)
	if line == "rollout abort" || line == "rebalance apply" || strings.Contains(line, "--to") {
		args = append(args, "--detach")
	}

	o.countCanary(o.plannedMoves())
	began := time.Now()
	out, succeeded := o.skein(args...)
	o.follow(order{line, began, time.Now(), succeeded}, out)
	return succeeded
}

// follow tells the expectations of a command and its output.
func (o *operator) follow(given order, out string) {
	summary, _, _ := strings.Cut(out, "\n")
	o.note("skein %s: %s", given.line, summary)
	o.orders = append(o.orders, given)
	if strings.HasPrefix(given.line, "rollout") {
		o.canary = nil
	}

	if strings.Contains(out, "accepted, but not yet confirmed") {
		o.expects.accepted(given.line)
	}
	if problem := o.expects.commanded(given.line, given.succeeded); problem != "" {
		o.fail("%s", problem)
	}
	o.visitors.takeMoves() // they may precede the command
}

// plannerStatus has the fields of "skein rebalance status" that say what the operator has requested.
type plannerStatus struct {
	Planner   string `json:"planner"`
	Phase     string `json:"phase"`
	Overrides struct {
		Paused  bool `json:"paused"`
		Rollout struct {
			From   string `json:"from"`
			To     string `json:"to"`
			Paused bool   `json:"paused"`
		} `json:"rollout"`
	} `json:"overrides"`
	Edges []struct {
		Group       string `json:"group"`
		Connections int    `json:"connections"`
	} `json:"edges"`
}

func (o *operator) status() (s plannerStatus, known bool) {
	out, succeeded := o.skein("rebalance", "status", "--output", "json")
	return s, succeeded && json.Unmarshal([]byte(out), &s) == nil
}

// repeat gives a command twice. The second one must change nothing, but a rollout may end by itself after either.
func (o *operator) repeat(line string) {
	succeeded := o.command(line)
	before, knownBefore := o.status()
	o.command(line)
	after, knownAfter := o.status()

	ended := after.Overrides.Rollout.To == "" && before.Overrides.Rollout.To != ""
	restarted := before.Overrides.Rollout.To == "" && strings.Contains(line, "--to")
	alone := len(o.jobs) == 0
	if succeeded && alone && knownBefore && knownAfter && !ended && !restarted && before.Overrides != after.Overrides {
		o.fail("the repeated command changed %+v into %+v", before.Overrides, after.Overrides)
	}
}

func (o *operator) wait(seconds int) {
	for range seconds {
		time.Sleep(time.Second) // virtual time
		o.look()
		o.reap()
	}
}

// plannedMoves returns the moves since the last call, without those of edges that stop.
func (o *operator) plannedMoves() []move {
	return slices.DeleteFunc(o.visitors.takeMoves(), func(m move) bool { return o.stopping[m.from] })
}

// look lets the load balancer check all edges, and then judges what it has read.
func (o *operator) look() {
	seen := sight{weights: o.checkEdges(), staying: map[string]int{}}
	moves := o.plannedMoves()
	for _, m := range moves {
		seen.moves = append(seen.moves, move{from: o.groups[m.from], to: o.groups[m.to]})
	}
	for _, c := range o.visitors.now() {
		if !c.opened.IsZero() && time.Since(c.opened) > 3*settling && !o.stopping[c.edge] {
			seen.staying[o.groups[c.edge]]++
		}
	}

	o.countClients()
	o.countCanary(moves)
	for _, j := range o.jobs {
		if j.isCanary() {
			o.expects.mayGoBack(j.to)
		}
	}

	if len(seen.weights) > 0 && o.balancer.pick() == "" {
		o.fail("edges are ready, but the load balancer has none for a new client: %v", seen.weights)
	}

	// The fault may have refuted the right belief long before the last one falls.
	reasons, holds := o.expects.judge(seen)
	for _, reason := range reasons {
		o.note("refuted: %s; weights: %v", reason, seen.weights)
	}
	if !holds {
		o.fail("no expectation holds")
	}
}

// checkEdges does the health checks and agent checks, and returns the weights of the ready edges of each group.
func (o *operator) checkEdges() map[string][]int {
	weights := map[string][]int{}
	for _, e := range o.listed() {
		if o.stopping[e.clients] && len(e.done) > 0 {
			o.forgetEdge(e)
			continue
		}

		ready := e.Ready() == nil
		if ready {
			o.balancer.poll(o.t.Context(), e)
		}

		o.balancer.mu.Lock()
		if s := o.balancer.servers[e.clients]; s != nil {
			s.up = s.up && ready
			if s.up && !s.drain {
				weights[o.groups[e.clients]] = append(weights[o.groups[e.clients]], int(s.weight))
			}
		}
		o.balancer.mu.Unlock()
	}
	return weights
}
