package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestPresenceFaults causes random faults of presence instances, edges and their
// connections, while users join and leave. After each fault, every client has the correct
// presence list.
func TestPresenceFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		run(t, size{edges: 3, routers: 1, presence: 2, seed: seed}, func(c *fleet) {
			f := &presenceFaults{fleet: c, random: rand.New(rand.NewPCG(seed, 3))}
			for range 6 {
				f.enter()
			}
			f.converge()
			for range 4 {
				f.one()
				f.converge()
			}
		})
	})
}

func TestUsersOfAKilledEdgeDisappear(t *testing.T) {
	run(t, size{edges: 2, routers: 1, presence: 2}, func(c *fleet) {
		f := &presenceFaults{fleet: c}
		stays, goes := f.enterAt(c.edges[0]), f.enterAt(c.edges[1])
		f.converge()
		c.killEdge(goes.edge)
		eventually(t, 2500*time.Millisecond, "only the user of the other edge is listed", func() bool {
			return maps.Equal(stays.online(), map[string]bool{stays.name: true})
		})
	})
}

// presenceFaults is a fleet with users, and the state of the test.
type presenceFaults struct {
	*fleet
	random *rand.Rand
	names  int // number of users so far
	users  []*user
}

// user is a client that is in the presence list.
type user struct {
	*client
	edge *edgeNode
	name string
}

// usersTopic is the topic that all users join.
const usersTopic = "presence:faults"

// enter connects a new user to a random edge.
func (f *presenceFaults) enter() { f.enterAt(f.edges[f.random.IntN(len(f.edges))]) }

func (f *presenceFaults) enterAt(e *edgeNode) *user {
	f.names++
	u := &user{client: f.connect(e), edge: e, name: fmt.Sprint("user-", f.names)}
	if status := u.wait(u.send(usersTopic, "phx_join", fmt.Sprintf(`{"user_id":%q}`, u.name))); status != "ok" {
		f.t.Errorf("the join of %s was rejected", u.name)
	}
	f.users = append(f.users, u)
	return u
}

// leave disconnects a random user, or lets the user leave the topic.
func (f *presenceFaults) leave() {
	i := f.random.IntN(len(f.users))
	u := f.users[i]
	if f.random.IntN(2) == 0 {
		u.stop()
	} else {
		u.wait(u.send(usersTopic, "phx_leave", "{}"))
	}
	f.users = slices.Delete(f.users, i, i+1)
}

// pass waits for some time, while users join and leave.
func (f *presenceFaults) pass(maximum time.Duration) {
	for range f.random.IntN(4) {
		time.Sleep(time.Duration(f.random.Int64N(int64(maximum) / 4))) // virtual time
		if len(f.users) > 3 && f.random.IntN(2) == 0 {
			f.leave()
		} else {
			f.enter()
		}
	}
}

// one causes one random fault, and then repairs it.
func (f *presenceFaults) one() {
	p := f.presence[f.random.IntN(len(f.presence))]
	e := f.edges[f.random.IntN(len(f.edges))]
	outage := time.Duration(f.random.Int64N(int64(12 * time.Second)))
	kinds := []struct {
		name string
		do   func()
	}{
		{"crash of an instance", func() { f.killPresence(p); f.pass(outage); f.addPresence() }},
		{"restart of an instance", func() { f.endPresence(p); f.pass(outage); f.addPresence() }},
		{"additional instance", func() { more := f.addPresence(); f.pass(outage); f.endPresence(more) }},
		{"no packets between an edge and an instance", func() {
			f.network.cut(e.host, p.host, true)
			f.pass(outage)
			f.network.cut(e.host, p.host, false)
		}},
		{"reset connections between an edge and an instance", func() { f.network.reset(e.host, p.host) }},
		{"instance without any connection", func() {
			f.isolatePresence(p, true)
			f.pass(outage)
			f.isolatePresence(p, false)
		}},
		{"crash of an edge", func() { f.crashEdge(e) }},
		{"restart of an edge", func() {
			f.users = slices.DeleteFunc(f.users, func(u *user) bool { return u.edge == e })
			f.restartEdge(e)
		}},
	}
	k := kinds[f.random.IntN(len(kinds))]
	f.t.Logf("%s: %s, %s, %s", k.name, p.id, e.id, outage)
	k.do()
}

// endPresence stops an instance like SIGTERM.
func (c *fleet) endPresence(p *presenceNode) {
	c.t.Helper()
	p.end(c.t)
	c.presence = slices.DeleteFunc(c.presence, func(o *presenceNode) bool { return o == p })
}

// isolatePresence disconnects an instance from all edges and gossip, or connects it
// again.
func (c *fleet) isolatePresence(p *presenceNode, yes bool) {
	for _, e := range c.edges {
		c.network.cut(p.host, e.host, yes)
	}
	for _, other := range c.presence {
		if other != p {
			c.network.cut(p.host, other.host, yes)
			c.cutGossip(p.gossip, other.gossip, yes)
		}
	}
	for _, r := range c.routers {
		c.network.cut(p.host, r.host, yes)
		c.cutGossip(p.gossip, r.gossip, yes)
	}
}

// crashEdge kills an edge, which disconnects its clients, and starts it again.
func (f *presenceFaults) crashEdge(e *edgeNode) {
	f.users = slices.DeleteFunc(f.users, func(u *user) bool { return u.edge == e })
	f.killEdge(e)
	f.pass(5 * time.Second)
	f.addEdge(e.id).awaitReady(f.t)
}

// converge waits until every client has the correct presence list.
func (f *presenceFaults) converge() {
	if len(f.users) == 0 {
		f.enter()
	}
	want := map[string]bool{}
	for _, u := range f.users {
		want[u.name] = true
	}
	var problems []string
	for range 40 {
		time.Sleep(time.Second) // virtual time
		problems = nil
		for _, u := range f.users {
			if got := u.online(); !maps.Equal(got, want) {
				problems = append(problems, fmt.Sprintf("%s at %s has the list %v", u.name, u.edge.id, slices.Sorted(maps.Keys(got))))
			}
		}
		if problems == nil {
			return
		}
	}
	for _, r := range f.routers {
		problems = append(problems, fmt.Sprintf("gossip at %s lists %v", r.id, r.member.Members()))
	}
	for _, p := range f.presence {
		problems = append(problems, fmt.Sprintf("gossip at %s lists %v", p.id, p.member.Members()))
	}
	f.t.Errorf("want the presence list %v, but:\n%s", slices.Sorted(maps.Keys(want)), strings.Join(problems, "\n"))
}

// online returns the presence list of the client.
func (u *user) online() map[string]bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	seen := online{}
	for _, m := range u.got {
		if m.event == "presence_state" {
			clear(seen) // it replaces what the client knew
		}
		seen.take(fmt.Sprintf(`[null,null,%q,%q,%s]`, m.topic, m.event, m.payload))
	}
	users := map[string]bool{}
	for name, refs := range seen {
		if len(refs) > 0 {
			users[name] = true
		}
	}
	return users
}
