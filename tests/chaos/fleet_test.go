//go:build e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// adminPort is the port that the HAProxy configuration in deploy/ checks.
const adminPort = "4001"

// recovery is the maximum time that a fleet may need to recover from a fault.
const recovery = time.Minute

// plan describes a fleet.
type plan struct {
	descriptors                           int // maximum for each edge; 0 for the limit of the tests
	routerFlags, presenceFlags, edgeFlags []string
}

// fleet is 3 routers, 2 presence instances and 3 edges.
type fleet struct {
	plan

	network  *network
	join     []string // flags of routers and presence instances
	routers  []*member
	presence []*member
	edges    []*member
}

// member is one process of the fleet on its own host.
type member struct {
	*process.Process
	host

	proxy *proxy // for the gRPC connections to a router, or the sockets of an edge
}

// startFleet starts a fleet whose edges have low limits. flags are additional flags of
// routers and edges, and must name the namespaces.
func startFleet(t *testing.T, flags ...string) *fleet {
	t.Helper()
	limits := []string{"--outbox-bytes", fmt.Sprint(sendQueueBytes), "--send-buffer", "8192"}
	return plan{descriptors: descriptors, routerFlags: flags, edgeFlags: append(limits, flags...)}.start(t)
}

func (p plan) start(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{plan: p, network: newNetwork(t)}
	var gossip []string
	for i := range 3 {
		h := f.network.add(t, fmt.Sprintf("router-%d", i+1))
		r := &member{host: h, proxy: newProxy(t, fmt.Sprintf("%s:%d", gateway, 5100+i), h.address+":5000")}
		f.routers = append(f.routers, r)
		gossip = append(gossip, h.address+":7946")
	}
	f.join = []string{
		"--insecure", process.GossipKey, process.RequireKey, process.OpenAPI, "--join", strings.Join(gossip, ","),
	}
	for _, r := range f.routers {
		f.prepareRouter(t, r, r.name, r.proxy.address)
		r.Launch(t)
	}
	for i := range 2 {
		p := &member{host: f.network.add(t, fmt.Sprintf("presence-%d", i+1))}
		p.prepare(t, "skein-presence", p.name, slices.Concat(f.join, []string{
			"--grpc", p.address + ":6000", "--gossip", p.address + ":7946", "--admin", ":" + adminPort,
		}, f.presenceFlags)...)
		f.presence = append(f.presence, p)
		p.Launch(t)
	}
	for range 3 {
		e := f.newEdge(t)
		f.edges = append(f.edges, e)
		e.Launch(t)
	}
	for _, m := range f.all() {
		m.AwaitReady(t)
	}
	return f
}

// newEdge prepares the next edge. It is not a part of the fleet yet.
func (f *fleet) newEdge(t *testing.T) *member {
	t.Helper()
	var routers []string
	for _, r := range f.routers {
		routers = append(routers, r.proxy.address)
	}
	i := len(f.edges)
	h := f.network.add(t, fmt.Sprintf("edge-%d", i+1))
	e := &member{host: h, proxy: newProxy(t, fmt.Sprintf("%s:%d", gateway, 5200+i), h.address+":4000")}
	e.prepare(t, "skein-edge", e.name, slices.Concat([]string{
		"--insecure", process.GossipKey, "--listen", e.address + ":4000", "--admin", ":" + adminPort, "--agent", e.address + ":4002",
		"--routers", strings.Join(routers, ","), "--drain-delay", "100ms", "--drain-spread", "1s", "--drain-wait", "1s",
	}, tokenFlags(t), f.edgeFlags)...)
	e.Descriptors(f.descriptors)
	return e
}

func (f *fleet) prepareRouter(t *testing.T, r *member, id, advertised string) {
	t.Helper()
	r.prepare(t, "skein-router", id, slices.Concat(f.join, []string{
		"--grpc", r.address + ":5000", "--gossip", r.address + ":7946", "--admin", ":" + adminPort, "--grpc-advertise", advertised,
	}, f.routerFlags)...)
}

// temporary starts an additional router, which the test stops before it checks the
// recovery.
func (f *fleet) temporary(t *testing.T, name, id, advertised string) *member {
	t.Helper()
	r := &member{host: f.network.add(t, name)}
	f.prepareRouter(t, r, id, advertised)
	r.Launch(t)
	return r
}

// prepare prepares a program that runs on the member's host.
func (m *member) prepare(t *testing.T, program, id string, args ...string) {
	t.Helper()
	tool, err := exec.LookPath("ip")
	if err != nil {
		t.Fatal(err)
	}
	args = slices.Concat([]string{"netns", "exec", m.name, process.Built(t, program), "--id", id}, args)
	m.Process = process.New(t, id, tool, m.address+":"+adminPort, args...)
}

// local returns a page of an admin port from within its host, because other hosts get no profiles.
func (h host) local(t *testing.T, port, path string) ([]byte, error) {
	t.Helper()
	curl := []string{"curl", "--fail", "--silent", "--noproxy", "*", "--max-time", "30", "127.0.0.1:" + port + path}
	return exec.CommandContext(t.Context(), "ip", append([]string{"netns", "exec", h.name}, curl...)...).Output()
}

func (f *fleet) all() []*member { return slices.Concat(f.routers, f.presence, f.edges) }

// addresses returns the addresses of members with the given port.
func addresses(members []*member, port string) string {
	var list []string
	for _, m := range members {
		list = append(list, m.address+":"+port)
	}
	return strings.Join(list, ",")
}

// skein runs a command of skein and decodes its JSON output.
func (f *fleet) skein(t *testing.T, into any, args ...string) error {
	t.Helper()
	defaults := []string{"-o", "json", "--router", addresses(f.routers, "5000"), "--presence", addresses(f.presence, "6000")}
	out, err := exec.Command(process.Built(t, "skein"), append(defaults, args...)...).Output()
	if err != nil {
		_ = json.Unmarshal(out, into) // doctor also prints its findings when it fails
		return fmt.Errorf("skein %s: %w", args[0], err)
	}
	return json.Unmarshal(out, into)
}

// recovers waits until all processes are ready, the routers have the same view and know
// all edges, and each presence instance reports the expected number of connections.
func (f *fleet) recovers(t *testing.T, connections int) {
	t.Helper()
	for _, m := range f.all() {
		m.AwaitReady(t)
	}
	var state string
	defer func() {
		if t.Failed() {
			t.Log("the fleet has not recovered:", state)
		}
	}()
	process.Eventually(t, recovery, "the fleet recovers", func() bool {
		var problem error
		state, problem = f.state(t, connections)
		if problem != nil {
			state = problem.Error()
			<-time.After(200 * time.Millisecond) // commands take CPU time from the fleet
		}
		return problem == nil
	})
}

// state returns what the fleet reports, and an error while it has not recovered.
func (f *fleet) state(t *testing.T, connections int) (string, error) {
	t.Helper()
	var members struct {
		Agree   bool `json:"agree"`
		Routers []struct {
			ID    string `json:"id"`
			State string `json:"state"`
			Error string `json:"error"`
		} `json:"routers"`
		Edges []struct {
			ID     string `json:"id"`
			Synced int    `json:"synced"`
		} `json:"edges"`
	}
	if err := f.skein(t, &members, "members"); err != nil {
		return "", err
	}
	state := fmt.Sprintf("%+v", members)
	if !members.Agree || len(members.Routers) != len(f.routers) || len(members.Edges) != len(f.edges) {
		return "", fmt.Errorf("members differ: %s", state)
	}
	for _, e := range members.Edges {
		if e.Synced != len(f.routers) {
			return "", fmt.Errorf("%s is not synced: %s", e.ID, state)
		}
	}
	for _, p := range f.presence {
		var counted struct {
			Connections int `json:"connections,string"`
		}
		if err := f.skein(t, &counted, "top", "--once", "--presence", p.address+":6000"); err != nil {
			return "", err
		}
		if counted.Connections != connections {
			return "", fmt.Errorf("%s reports %d connections, want %d", p.name, counted.Connections, connections)
		}
		if online, err := f.online(t, p); err != nil || online != (connections > 0) {
			return "", fmt.Errorf("%s lists the user of %d connections as online: %v, %w", p.name, connections, online, err)
		}
	}
	return state, nil
}
