//go:build e2e

package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	testers    = 30 // more than 5% of the clients
	newClients = 200

	// A waiting edge has the weight 1, and a serving one about 100.
	maxStrayShare = 0.025

	autoscaled = "autoscaling: {enabled: true, minReplicas: 2}\n"
)

// TestBadGreen tries a green group, rolls it out, aborts, crashes and removes it, and then deploys a good
// one. At each step, new clients reach the chosen group.
func TestBadGreen(t *testing.T) {
	f := prepare(t)
	if err := os.Symlink(process.Root(), filepath.Join(f.dir, "skein")); err != nil {
		t.Fatal(err)
	}
	steps := documentedGroups(t)
	rollout, wait := commands(t, blueGreenPage, "sk rollout"), commands(t, blueGreenPage, "edges=")

	file := f.write(t, "values.yaml", []byte(blueGreenFleet+autoscaled))
	f.tool(t, "helm", "skein", "install", "skein", chart(), "--values", file)
	process.Eventually(t, time.Minute, "the autoscaler has acted", func() bool { return len(f.of("skein-edge")) == 2 })
	f.kubectl(t, "scale", "deployment/skein-edge", "--replicas=3") // the autoscaler has no metrics here
	f.awaitAvailable(t)
	run := traffic.Start(t, append(f.access(), "--resume", "--edge", f.addresses("skein-haproxy", "8080"),
		"--subscribers", "300", "--topics", "6", "--rate", "6")...)

	f.applyGroups(t, autoscaled+strings.ReplaceAll(steps[0], "next-1", "bad"), "blue", 6)
	f.run(t, "sh", "-ec", programs+wait, tools())
	f.checkVisitors(t, "the bad green has started", "green")

	leave := f.connectClients(t, f.greenPods()[0].address+":4000", testers)
	f.checkVisitors(t, "testers use it", "green")
	leave()

	moves := f.moveClients(t, "green", rollout)
	f.checkVisitors(t, "it is rolled out", "blue")

	moves += f.moveClients(t, "blue", "sk rollout abort")
	f.checkVisitors(t, "the rollout is aborted", "green")

	f.crashGreen(t)
	f.checkVisitors(t, "green has crashed and restarted", "green")

	f.applyGroups(t, autoscaled+"edgeGroups: {green: {enabled: false}}", "blue", 3)
	f.checkVisitors(t, "green is removed", "green")

	f.applyGroups(t, autoscaled+steps[0], "blue", 6)
	f.run(t, "sh", "-ec", programs+wait, tools())
	f.checkVisitors(t, "the good green has started", "green")

	moves += f.moveClients(t, "green", rollout)
	f.checkVisitors(t, "it is rolled out", "blue")

	f.applyGroups(t, autoscaled+steps[1], "green", 3)
	f.checkVisitors(t, "blue is removed", "blue")

	result := run.Finish(t)
	traffic.MissedNothing(t, result)
	if result.Reconnects > moves {
		t.Errorf("%d reconnects, want only the %d moves of the rollouts", result.Reconnects, moves)
	}
}

// checkVisitors connects new clients through HAProxy, and checks the share that reaches the unchosen group.
func (f *fleet) checkVisitors(t *testing.T, step, unchosen string) {
	t.Helper()
	<-time.After(8 * time.Second) // a wrong weight would need this long to reach HAProxy
	before, allBefore := f.groups(t, unchosen)

	leave := f.connectClients(t, f.addresses("skein-haproxy", "8080"), newClients)
	after, _ := f.groups(t, unchosen)
	leave()

	strays := after.Connections - before.Connections
	t.Logf("%s: %d of %d new clients reached %s, which had %d of %d clients",
		step, strays, newClients, unchosen, before.Connections, allBefore.Connections)
	if float64(strays) > maxStrayShare*newClients {
		t.Errorf("want at most %.1f%% of the new clients in %s", 100*maxStrayShare, unchosen)
	}
}

// connectClients opens sockets, and waits until the fleet counts them. The result does the reverse.
func (f *fleet) connectClients(t *testing.T, address string, n int) (leave func()) {
	t.Helper()
	_, before := f.groups(t, "")

	var closers []func() error
	for range n {
		conn, err := wsclient.Open(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		closers = append(closers, conn.Close)
	}
	f.awaitClients(t, before.Connections+n)

	return func() {
		for _, closeSocket := range closers {
			_ = closeSocket() // awaitClients checks the result
		}
		f.awaitClients(t, before.Connections)
	}
}

func (f *fleet) awaitClients(t *testing.T, n int) {
	t.Helper()
	process.Eventually(t, time.Minute, "the fleet counts its clients", func() bool {
		_, all := f.groups(t, "")
		return all.Connections == n
	})
}

func (f *fleet) greenPods() (green []*pod) {
	for _, p := range f.of("skein-edge") {
		if p.created.Labels["skein-mesh.io/group"] == "green" {
			green = append(green, p)
		}
	}

	return green
}

// crashGreen kills all green edges, and waits until they have restarted.
func (f *fleet) crashGreen(t *testing.T) {
	t.Helper()
	green := f.greenPods()
	for _, p := range green {
		p.crashes <- struct{}{}
	}

	process.Eventually(t, 2*time.Minute, "green has restarted", func() bool {
		group, _ := f.groups(t, "green")
		return group.Ready == len(green) && group.Moved == 0 // a new process has moved nobody
	})
}
