//go:build e2e

package chaos

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// balancer is the address of HAProxy.
const balancer = gateway + ":8080"

// startResumingFleet starts a fleet whose topics have a history, behind HAProxy. It also
// returns a fourth edge, which does not run yet.
func startResumingFleet(t *testing.T, routerFlags ...string) (*fleet, *member) {
	t.Helper()
	f := plan{
		routerFlags: append(withHistory(t), routerFlags...), edgeFlags: withHistory(t),
		// A few clients are enough for a rebalance, and the other work of the machine does not count.
		presenceFlags: []string{"--min-moves", "5", "--high-cpu", "0", "--high-memory", "0", "--drain-cooldown", "5s", "--move-spread", "5s"},
	}.start(t)
	fourth := f.newEdge(t)
	env := []string{"LISTEN=" + balancer, "STATS=" + gateway + ":8404", "EDGE_4=" + fourth.address}
	for i, e := range f.edges {
		env = append(env, fmt.Sprintf("EDGE_%d=%s", i+1, e.address))
	}
	program, err := exec.LookPath("haproxy")
	if err != nil {
		t.Fatal(err)
	}
	p := process.New(t, "haproxy", program, "", "-db", "-f", process.Root()+"/deploy/haproxy/http.cfg").With(env...)
	p.Launch(t)
	listens(t, p, balancer)
	return f, fourth
}

// withHistory returns the flags for a configuration in which all topics have a history.
func withHistory(t *testing.T) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "skein.yaml")
	text := "namespaces:\n" +
		"  - {topics: 'presence:*', join: open, push: relay, presence: {key: params.user_id}, history: {size: 1000}}\n" +
		"  - {topics: '*', join: open, push: relay, history: {size: 1000}}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--config", file}
}

// listens waits until a process listens on an address.
func listens(t *testing.T, p *process.Process, address string) {
	t.Helper()
	process.Eventually(t, time.Minute, p.ID+" listens", func() bool {
		p.Alive(t)
		conn, err := net.DialTimeout("tcp", address, time.Second)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
}

// crowd is many clients that resume. They are divided into groups, since every client of
// one skein verify receives every message.
type crowd []*traffic.Traffic

// groupSize is the number of clients, and of messages per second, of each group.
const groupSize = 25

// size returns the number of clients of a crowd.
func (c crowd) size() int { return len(c) * groupSize }

// startCrowd connects the clients of -clients through HAProxy.
func (f *fleet) startCrowd(t *testing.T) (c crowd) {
	t.Helper()
	for i := range max(1, *crowdSize/groupSize) {
		c = append(c, traffic.Start(t, append(userFlags(t), "--resume", "--edge", balancer, "--router", addresses(f.routers, "5000"), "--topics", "6",
			"--subscribers", fmt.Sprint(groupSize), "--rate", fmt.Sprint(groupSize),
			"--topic-prefix", fmt.Sprintf("presence:%d-", i))...))
	}
	return c
}

// missNothing stops publishing, and calls [traffic.MissedNothing]. routers are those that keep
// histories in their memory.
func (c crowd) missNothing(t *testing.T, routers ...*member) {
	t.Helper()
	for _, group := range c {
		traffic.MissedNothing(t, group.Finish(t), processes(routers)...)
	}
}

func processes(members []*member) (all []*process.Process) {
	for _, m := range members {
		all = append(all, m.Process)
	}
	return all
}

// phoenixCrowd is a process with as many phoenix.js clients as -clients, which resume, too.
type phoenixCrowd struct{ *process.Process }

// startPhoenixCrowd connects the clients through HAProxy.
func startPhoenixCrowd(t *testing.T) phoenixCrowd {
	t.Helper()
	node, err := exec.LookPath("node")
	if err != nil {
		t.Fatal(err)
	}
	p := process.New(t, "phoenix.js", node, "", process.Root()+"/tests/phoenixjs/lib/crowd.mjs", "ws://"+balancer+"/socket", fmt.Sprint(*crowdSize))
	p.Launch(t)
	process.Eventually(t, time.Minute, "all phoenix.js clients have joined; run npm ci in tests/phoenixjs if it fails", func() bool {
		p.Alive(t)
		return strings.Contains(p.Output.String(), "All clients have joined")
	})
	return phoenixCrowd{p}
}

// missNothing stops publishing. Each client must have received every acknowledged message once
// and in order. routers are as in [crowd.missNothing].
func (c phoenixCrowd) missNothing(t *testing.T, routers ...*member) {
	t.Helper()
	c.Signal(t, syscall.SIGINT)
	output := c.Output.String()
	var r struct {
		Acknowledged                         int
		Lost, Duplicated, Reordered, Reloads int
	}
	if err := json.Unmarshal([]byte(output[max(0, strings.Index(output, "\n{")):]), &r); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	t.Logf("phoenix.js: %s", output[strings.Index(output, "\n{")+1:])
	if r.Reloads > 0 && traffic.Suspended(processes(routers)) {
		return // the clients were notified of the lost histories
	}
	if r.Acknowledged == 0 || r.Lost+r.Duplicated+r.Reordered+r.Reloads > 0 {
		t.Error("phoenix.js clients missed messages")
	}
}

// redis is a Redis server that stores histories.
type redis struct{ *process.Process }

const redisPort = "6379"

// startRedis starts a server that keeps each history on disk, or only in memory.
func startRedis(t *testing.T, durable bool) redis {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		t.Fatal(err)
	}

	// The gateway has its address only after the fleet has started.
	args := []string{"--bind", "0.0.0.0", "--protected-mode", "no", "--port", redisPort, "--dir", t.TempDir(), "--save", ""}
	if durable {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always")
	}

	r := redis{process.New(t, "redis", program, "", args...)}
	r.start(t)
	return r
}

func (r redis) start(t *testing.T) {
	t.Helper()
	r.Launch(t)
	listens(t, r.Process, "127.0.0.1:"+redisPort)
}

// signal sends a signal that does not end the server.
func (r redis) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := r.Cmd.Process.Signal(signal); err != nil {
		t.Fatalf("signal redis: %v", err)
	}
}
