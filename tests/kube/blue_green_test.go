//go:build e2e

package kube

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

const (
	blueGreenPage    = "docs/blue-green.md"
	blueGreenClients = 300

	// The short drain also shortens minReadySeconds.
	blueGreenFleet = `
haproxy: {enabled: true, replicas: 1, maxClients: 5000}
settings: {namespaces: [{topics: "*", join: open, push: relay, history: {size: 1000}}]}
edge: {drainSpread: 3}
router: {replicas: 2}
`
)

// TestBlueGreen follows the manual through two deployments, and goes back once in the first one.
func TestBlueGreen(t *testing.T) {
	f := prepare(t)
	if err := os.Symlink(process.Root(), filepath.Join(f.dir, "skein")); err != nil {
		t.Fatal(err)
	}
	steps := documentedGroups(t)

	f.tool(t, "helm", "skein", "install", "skein", chart(), "--values", f.write(t, "values.yaml", []byte(blueGreenFleet)))
	f.awaitAvailable(t)
	run := traffic.Start(t, append(f.access(), "--resume", "--edge", f.addresses("skein-haproxy", "8080"),
		"--subscribers", "300", "--topics", "6", "--rate", "6")...)

	f.applyGroups(t, steps[0], "blue", 6)
	moves := f.moveClients(t, "green", commands(t, blueGreenPage, "sk rollout"))
	moves += f.moveClients(t, "blue", "sk rollout abort")
	moves += f.moveClients(t, "green", commands(t, blueGreenPage, "sk rollout"))
	f.applyGroups(t, steps[1], "green", 3)

	f.applyGroups(t, steps[2], "green", 6)
	moves += f.moveClients(t, "blue", "sk rollout --from green --to blue")
	f.applyGroups(t, steps[3], "blue", 3)

	result := run.Finish(t)
	traffic.MissedNothing(t, result)
	if result.Reconnects > moves {
		t.Errorf("%d reconnects, want only the %d moves of the rollouts", result.Reconnects, moves)
	}
	for _, p := range f.of("skein-edge") {
		if image := p.created.Spec.Containers[0].Image; image != "skein-edge:next-2" {
			t.Errorf("%s has the image %s", p.created.Name, image)
		}
	}
}

// documentedGroups returns the values of the manual's four upgrades.
func documentedGroups(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), blueGreenPage))
	if err != nil {
		t.Fatal(err)
	}

	steps := regexp.MustCompile("(?m)^edgeGroups:[^`]*").FindAllString(string(page), -1)
	if len(steps) != 4 {
		t.Fatalf("got %q, want four blocks of values", steps)
	}

	return steps
}

// groupCounts has the numbers of one group in skein rollout status.
type groupCounts struct {
	Name                      string
	Edges, Connections, Moved int
}

// groups returns the numbers of a group, and the sums of all named groups.
func (f *fleet) groups(t *testing.T, name string) (group, all groupCounts) {
	t.Helper()
	<-time.After(time.Second) // edges report at this rate
	var status struct{ Groups []groupCounts }
	f.skein(t, &status, "rollout", "status")

	for _, g := range status.Groups {
		if g.Name == name {
			group = g
		}
		if g.Name != "" {
			all.Edges += g.Edges
			all.Connections += g.Connections
			all.Moved += g.Moved
		}
	}

	return group, all
}

// applyGroups upgrades the chart, which must leave all clients in the serving group.
func (f *fleet) applyGroups(t *testing.T, groups, serving string, edges int) {
	t.Helper()
	f.write(t, "values.yaml", []byte(blueGreenFleet+groups))
	f.run(t, "sh", "-ec", programs+commands(t, blueGreenPage, "helm upgrade"), tools())

	process.Eventually(t, 2*time.Minute, "the edges report their groups", func() bool {
		_, all := f.groups(t, serving)
		return all.Edges == edges
	})
	if group, _ := f.groups(t, serving); group.Connections < blueGreenClients {
		t.Errorf("%s has only %d clients after\n%s", serving, group.Connections, groups)
	}
}

// moveClients runs a command that moves all clients to a group, and returns the number of moves.
func (f *fleet) moveClients(t *testing.T, to, command string) int {
	t.Helper()
	other := map[string]string{"blue": "green", "green": "blue"}[to]
	source, before := f.groups(t, other)

	for line := range strings.Lines(command) {
		f.run(t, "skein", slices.Concat(f.access(), strings.Fields(line)[1:])...)
	}
	process.Eventually(t, 2*time.Minute, "all clients are on "+to, func() bool {
		target, _ := f.groups(t, to)
		return target.Connections >= source.Connections
	})
	f.awaitBalance(t)

	_, after := f.groups(t, to)
	moves := after.Moved - before.Moved
	t.Logf("%d moves for %d clients to %s", moves, source.Connections, to)
	if float64(moves) > maxReconnects*float64(source.Connections) {
		t.Errorf("want at most %.2f moves for each client", maxReconnects)
	}

	return moves
}

// TestChartRejectsHarmfulValues tries upgrades that would remove or reduce the serving group by mistake.
func TestChartRejectsHarmfulValues(t *testing.T) {
	c := startCluster(t)
	c.reportPodsReady(t)
	c.copyCharts(t)

	for seed, with := range installers {
		if with.rendered {
			continue
		}

		t.Run(with.name, func(t *testing.T) {
			o := newOperator(t, c, seed, with, origins[0])
			o.install()

			o.groups = map[string]groupValues{"blue": {}, "green": {Enabled: true}}
			o.applyInVain("all running edges")

			o.groups = map[string]groupValues{"blue": {Enabled: true, Replicas: o.edges - 1}, "green": {Enabled: true}}
			o.applyInVain("edgeGroups.blue.replicas would reduce")

			clear(o.groups)
			o.startInVain()
			o.groups["green"] = groupValues{}
			o.applyInVain("Helm cannot remove green")

			o.start()
			clear(o.groups)
			o.applyInVain("lack edgeGroups.green")
		})
	}
}

// TestOldReplicasRemoveNoEdge lets a group grow beyond the number in its values, and then applies them again.
func TestOldReplicasRemoveNoEdge(t *testing.T) {
	c := startCluster(t)
	c.reportPodsReady(t)
	c.copyCharts(t)

	t.Run("in the next deployment of a rendered chart", func(t *testing.T) {
		t.Parallel()
		rendered := slices.IndexFunc(installers, func(with installer) bool { return with.rendered })
		o := newOperator(t, c, 0, installers[rendered], origins[0])
		o.install()
		o.start()
		o.move()
		o.disableOther()

		o.grow()
		o.take("start the other group", o.start)
	})

	t.Run("while the Deployment has the field", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t, c, 1, installers[0], origins[0])
		o.enableAutoscalingLater()
		o.start()
		o.resize()

		o.grow()
		o.take("repeat the upgrade", o.apply)
	})
}

// TestReplicasAreExact reduces a waiting group, whose autoscaler would keep its edges.
func TestReplicasAreExact(t *testing.T) {
	c := startCluster(t)
	c.reportPodsReady(t)
	c.copyCharts(t)

	o := newOperator(t, c, 0, installers[1], origins[0])
	o.groups["blue"] = groupValues{Enabled: true, Replicas: fixedEdges} // only a rendered chart rejects this
	o.install()
	o.start()

	o.groups["green"] = groupValues{Enabled: true, Image: o.groups["green"].Image, Replicas: 1}
	o.take("reduce green", o.apply)
	o.await("green has one edge", func() bool { return o.ready("green") == 1 })
}
