package cluster

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/cli"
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
}

const operatorHost = "10.8.0.2"

// operate runs f with a fleet that has a router and presence instances, but no edge yet.
func operate(t *testing.T, seed uint64, instances int, f func(*operator)) {
	t.Helper()
	s := size{routers: 1, presence: instances, seed: seed, planning: quick(), delay: 3 * time.Second}
	run(t, s, func(c *fleet) {
		b := &balancer{fleet: c, servers: map[string]*server{}}
		o := &operator{
			fleet: c, balancer: b, visitors: &visitors{balancer: b},
			groups: map[string]string{}, stopping: map[string]bool{}, began: time.Now(),
		}
		defer o.visitors.end()
		defer o.heal()
		f(o)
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
	o.note("start %s in %q", id, group)
	o.size.tuneEdge = func(cfg *edge.Config) { cfg.Group = group }
	e := o.startEdge(id, host)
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

// skein runs the command line against the first presence instance, and returns its output and whether it succeeded.
func (o *operator) skein(args ...string) (string, bool) {
	address := "10.7.0.1:6000" // nothing listens there
	if len(o.presence) > 0 {
		address = o.presence[0].grpc
	}

	var out strings.Builder
	exited := make(chan int)
	go func() {
		exited <- cli.Main(o.t.Context(), cli.Env{
			Args: append(args, "--presence", address), Getenv: func(string) string { return "" },
			Stdout: &out, Stderr: &out,
			Dial: []grpc.DialOption{grpc.WithContextDialer(o.network.from(operatorHost))},
		})
	}()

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

	out, succeeded := o.skein(args...)
	summary, _, _ := strings.Cut(out, "\n")
	o.note("skein %s: %s", line, summary)
	if strings.Contains(out, "accepted, but not yet confirmed") {
		o.expects.accepted(line)
	}
	if problem := o.expects.commanded(line, succeeded); problem != "" {
		o.fail("%s", problem)
	}
	o.visitors.takeMoves() // they may precede the command
	return succeeded
}

// plannerStatus has the fields of "skein rebalance status" that say what the operator has requested.
type plannerStatus struct {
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
	if succeeded && knownBefore && knownAfter && !ended && !restarted && before.Overrides != after.Overrides {
		o.fail("the repeated command changed %+v into %+v", before.Overrides, after.Overrides)
	}
}

func (o *operator) wait(seconds int) {
	for range seconds {
		time.Sleep(time.Second) // virtual time
		o.look()
	}
}

// look lets the load balancer check all edges, and then judges what it has read.
func (o *operator) look() {
	seen := sight{weights: o.checkEdges()}
	for _, m := range o.visitors.takeMoves() {
		if !o.stopping[m.from] {
			seen.moves = append(seen.moves, move{o.groups[m.from], o.groups[m.to]})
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
