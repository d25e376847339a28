//go:build e2e

package kube

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/skein-mesh/skein/tests/process"
)

var (
	firstSeed = flag.Int("seed", 0, "first seed of TestRandomDeployments")
	seeds     = flag.Int("seeds", len(installers)*len(origins), "number of its seeds")
	testChart = flag.String("chart", "", "folder of another chart for it to test")
)

// chart0120 is the commit of the chart that set replicas while two groups ran.
const chart0120 = "b0ae7f0c"

// stepsPerSeed is the number of random steps after the origin.
const stepsPerSeed = 8

// origin is the past of a fleet.
type origin struct {
	name        string
	autoscaling bool
	hasField    bool // a manifest has set replicas, although the fleet now has autoscaling
	play        func(*operator)
}

var origins = []origin{
	{"autoscaled", true, false, (*operator).install},
	{"autoscaled-upgraded", true, true, (*operator).upgradeBesideGreen},
	{"autoscaled-later", true, true, (*operator).enableAutoscalingLater},
	{"fixed", false, false, (*operator).install},
	{"fixed-upgraded", false, false, (*operator).upgradeBesideGreen},
}

// TestRandomDeployments takes the steps of the manual in random orders. The group that has the
// clients never loses an edge, a new group gets as many, and a removed one leaves nothing behind.
// The seed also selects the installer and the origin, so that the default seeds cover all pairs.
func TestRandomDeployments(t *testing.T) {
	c := startCluster(t)
	c.reportPodsReady(t)
	c.copyCharts(t)

	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		with, past := installers[seed%len(installers)], origins[seed/len(installers)%len(origins)]
		t.Run(fmt.Sprintf("%d-%s-%s", seed, with.name, past.name), func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, c, seed, with, past)
			past.play(o)

			for range stepsPerSeed {
				o.takeRandomStep()
			}
			if o.standby != absent {
				o.take("remove the other group", o.remove)
			}
		})
	}
}

// copyCharts creates the charts current and released. They lack some parts that have nothing to do with the
// edges, which halves the time of an upgrade.
func (c *cluster) copyCharts(t *testing.T) {
	t.Helper()
	const script = `git -C "$0" archive "$1" deploy | tar -x
		cp -RL deploy/helm/skein released
		cp -RL "$2" current
		rm -r {released,current}/templates/{check.yaml,presence.yaml,network.yaml,monitoring}
		rm {released,current}/files/{dashboard.json,rules.yaml}`
	c.run(t, "bash", "-eo", "pipefail", "-c", script, process.Root(), chart0120, cmp.Or(*testChart, chart()))
}

// standby is the state of the group without clients.
type standby int

const (
	absent standby = iota
	failed
	started
)

// operator changes a release, and knows what it should look like.
type operator struct {
	*release

	random *rand.Rand
	past   origin

	serving, other string
	edges          int // of the serving group
	standby        standby
	tags           int // that it has used
}

func newOperator(t *testing.T, c *cluster, seed int, with installer, past origin) *operator {
	t.Helper()
	r := &release{
		cluster: c, installer: with, t: t, namespace: fmt.Sprint("seed-", seed),
		chart: filepath.Join(c.dir, "current"), autoscaling: past.autoscaling, groups: map[string]groupValues{},
	}

	c.kubectl(t, "create", "namespace", r.namespace)
	random := rand.New(rand.NewPCG(uint64(seed), 0))

	return &operator{release: r, random: random, past: past, serving: "blue", other: "green"}
}

func (o *operator) install() {
	o.apply()
	o.edges = fixedEdges
	if o.autoscaling {
		o.await("the autoscaler has started its minimum", func() bool { return o.ready("blue") == minEdges })
		o.edges = minEdges
		o.grow()
	}
	o.awaitServing()
}

func (o *operator) enableAutoscalingLater() {
	o.autoscaling = false
	o.install()

	o.autoscaling = true
	o.handOver("blue")
	o.take("enable autoscaling", o.apply)
	o.grow()
}

// handOver runs the manual's command for tools that cannot see that a group has the field replicas.
func (o *operator) handOver(group string) {
	if !o.rendered || !o.autoscaling {
		return
	}

	begin := "kubectl -n skein apply view-last-applied"
	if slices.Contains(o.flags, "--server-side") {
		begin = "kubectl -n skein get deployment/"
	}
	o.shell(strings.ReplaceAll(commands(o.t, "docs/kubernetes.md", begin), "skein-edge", deploymentOf[group]))
}

// upgradeBesideGreen starts green with the released chart, and changes the chart in both directions.
func (o *operator) upgradeBesideGreen() {
	current, released := o.chart, filepath.Join(o.dir, "released")
	o.chart = released
	o.install()

	o.groups["green"] = groupValues{Enabled: true}
	if o.rendered && o.autoscaling {
		o.groups["blue"] = groupValues{Enabled: true, Replicas: o.edges}
		o.groups["green"] = o.groups["blue"]
	}
	o.apply()
	o.await("green is ready", func() bool { return o.ready("green") == o.edges })
	o.standby = started
	if o.random.IntN(3) > 0 {
		o.move()
	}

	upgrade := func() {
		o.chart = current
		o.apply()
	}
	o.take("upgrade the chart", upgrade)

	o.chart = released
	if o.rendered || o.random.IntN(2) == 0 {
		o.take("apply the released chart", o.apply)
	} else {
		o.take("roll back to the released chart", o.rollBack)
	}
	o.take("upgrade the chart again", upgrade)

	if o.rendered && o.autoscaling {
		o.take("end the exact numbers", o.endExactNumbers)
	}
}

// endExactNumbers tries to remove a group with the values of the released manual, and follows the chart's advice.
func (o *operator) endExactNumbers() {
	o.groups[o.other] = groupValues{}
	out, err := o.helmCommand("template").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "rename replicas to minReplicas") {
		o.t.Fatalf("got %v, want a refusal to remove the field replicas\n%s", err, out)
	}

	for name := range deploymentOf {
		o.handOver(name)
		o.groups[name] = groupValues{Enabled: true, MinReplicas: o.edges}
	}
	o.apply()
}

func (o *operator) takeRandomStep() {
	type step struct {
		name     string
		possible bool
		run      func()
	}
	alone, withHelm, canGrow := o.standby == absent, !o.rendered, o.edges < maxEdges

	steps := slices.DeleteFunc([]step{
		{"the autoscaler adds an edge", alone && o.autoscaling && canGrow, o.grow},
		{"start the other group", o.standby != started, o.start},
		{"start it in vain", alone, o.startInVain},
		{"interrupt its start", alone, o.interruptStart},
		{"start it, with an automatic rollback", alone && withHelm, o.startAtomically},
		{"start it in vain, and roll back", alone && withHelm && !o.past.hasField, o.startAndRollBack},
		{"remove the serving group by mistake", o.standby != started && withHelm, o.removeServing},
		{"move the clients", o.standby == started, o.move},
		{"move the clients, and remove the old group", o.standby == started, func() { o.move(); o.remove() }},
		{"give both groups another edge", o.standby == started && o.autoscaling && canGrow, o.resize},
		{"give both an exact number", o.standby == started && o.autoscaling && canGrow && withHelm, o.resizeExactly},
		{"remove the other group", !alone, o.remove},
		{"repeat the upgrade", o.standby != failed, o.apply},
		{"break the routers, with an automatic rollback", o.standby != failed && withHelm, o.breakRouters},
	}, func(s step) bool { return !s.possible })

	next := steps[o.random.IntN(len(steps))]
	o.take(next.name, next.run)
}

// take runs a step, during which the group that ends up with the clients must keep its edges.
func (o *operator) take(name string, step func()) {
	o.t.Logf("%s has %d edges; %s", o.serving, o.edges, name)
	want, fewest := o.edges, map[string]int{}
	fewest["blue"] = o.fewestEdges("blue", func() { fewest["green"] = o.fewestEdges("green", step) })
	if fewest[o.serving] < want {
		o.t.Fatalf("%s had only %d edges, want %d", o.serving, fewest[o.serving], want)
	}

	for _, spec := range o.scalers() {
		if spec.ScaleTargetRef.Name != deploymentOf[o.serving] {
			continue
		}

		held := cmp.Or(o.groups[o.serving].MinReplicas, o.edges) // a forgotten number is still the minimum
		mayShrink := o.standby == started && int(*spec.MinReplicas) < held
		if mayShrink || int(spec.MaxReplicas) < o.edges {
			o.t.Fatalf("%s may have %d to %d edges, want %d", o.serving, *spec.MinReplicas, spec.MaxReplicas, o.edges)
		}
	}
}

func (o *operator) scalers() (specs []autoscalingv2.HorizontalPodAutoscalerSpec) {
	for _, object := range o.list(o.autoscalers()) {
		specs = append(specs, decoded[autoscalingv2.HorizontalPodAutoscaler](o.t, &object).Spec)
	}

	return specs
}

func (o *operator) awaitServing() {
	o.await(o.serving+" is ready", func() bool { return o.ready(o.serving) == o.edges })
}

// grow writes the same subresource as the autoscaler, which has no metrics here.
func (o *operator) grow() {
	o.edges++
	o.tool(o.t, "kubectl", o.namespace, "scale", "deployment/"+deploymentOf[o.serving], fmt.Sprint("--replicas=", o.edges))
	o.awaitServing()
}

// enableOther changes the values so that they start the other group.
func (o *operator) enableOther(tag string) {
	group := groupValues{Enabled: true, Image: map[string]string{"tag": tag}}
	if o.rendered && o.autoscaling {
		group.MinReplicas = o.edges
	}
	o.groups[o.other] = group
}

func (o *operator) start() {
	o.tags++
	o.enableOther(fmt.Sprint("next-", o.tags))
	o.apply()
	o.standby = started

	name := deploymentOf[o.other]
	if o.autoscaling {
		o.shell(strings.ReplaceAll(commands(o.t, blueGreenPage, "edges="), "skein-edge-green", name))
		if ready := o.ready(o.other); ready < o.edges {
			o.t.Fatalf("%s has %d ready edges after the manual's wait, want %d", o.other, ready, o.edges)
		}
	}

	o.tool(o.t, "kubectl", o.namespace, "rollout", "status", "deployment/"+name, "--timeout=10m")
	o.await(o.other+" has as many edges", func() bool { return o.ready(o.other) == o.edges })
}

func (o *operator) startInVain() {
	o.enableOther(brokenTag)
	o.standby = failed
	if o.rendered {
		o.apply()
		return
	}
	o.applyInVain("UPGRADE FAILED", "--wait", "--timeout=2s")
}

func (o *operator) interruptStart() {
	o.enableOther(brokenTag)
	o.standby = failed
	o.interrupt(o.other)
}

func (o *operator) startAtomically() {
	o.failAtomically(func() { o.enableOther(brokenTag) })
	o.groups[o.other] = groupValues{}
	o.checkAlone()
}

func (o *operator) breakRouters() {
	o.failAtomically(func() { o.routerTag = brokenTag })
	o.routerTag = ""
}

// failAtomically applies a harmful change of the values, which Helm rolls back.
func (o *operator) failAtomically(change func()) {
	if o.past.hasField {
		o.apply() // as docs/kubernetes.md demands
	}

	change()
	o.applyInVain("UPGRADE FAILED", o.atomic, "--timeout=5s")
}

func (o *operator) startAndRollBack() {
	o.apply() // the previous revision may be a failed one
	o.startInVain()
	o.rollBack()
	o.groups[o.other] = groupValues{}
	o.checkAlone()
}

func (o *operator) rollBack() { o.tool(o.t, o.helm, o.namespace, "rollback", "skein", "--no-hooks") }

func (o *operator) removeServing() {
	serving, other := o.groups[o.serving], o.groups[o.other]
	_, listed := o.groups[o.serving]
	serving.Enabled = serving.Enabled || !listed

	o.groups[o.serving], o.groups[o.other] = groupValues{}, groupValues{Enabled: true}
	o.applyInVain("all running edges")
	o.groups[o.serving], o.groups[o.other] = serving, other
}

// move stands for a rollout or its abort, which change nothing in Kubernetes.
func (o *operator) move() { o.serving, o.other = o.other, o.serving }

func (o *operator) resize() { o.addEdge(groupValues{Enabled: true, MinReplicas: o.edges + 1}) }

func (o *operator) resizeExactly() { o.addEdge(groupValues{Enabled: true, Replicas: o.edges + 1}) }

// addEdge gives both groups values that ask for one more edge.
func (o *operator) addEdge(values groupValues) {
	o.edges++
	for name := range deploymentOf {
		values.Image = o.groups[name].Image
		o.groups[name] = values
	}

	o.apply()
	o.await("both groups have grown", func() bool { return o.ready("blue") == o.edges && o.ready("green") == o.edges })
}

// advice matches the command in an error of the chart.
var advice = regexp.MustCompile(`run '(kubectl [^']+)'`)

// remove disables the other group, and may forget to drop the number of the serving one. A further upgrade
// drops an exact number, because the chart would reject the next deployment.
func (o *operator) remove() {
	unnumbered := groupValues{Enabled: true, Image: o.groups[o.serving].Image}
	if o.random.IntN(2) == 0 {
		o.groups[o.serving] = unnumbered
	}
	o.disableOther()

	if o.groups[o.serving].Replicas > 0 {
		o.groups[o.serving] = unnumbered
		o.apply()
	}
}

func (o *operator) disableOther() {
	o.groups[o.other] = groupValues{}
	if o.standby == failed && !o.rendered {
		out, _ := o.upgradeCommand().CombinedOutput() // it may succeed; checkAlone judges the result
		if command := advice.FindSubmatch(out); command != nil {
			o.shell(string(command[1]))
		}
	}
	o.apply()
	o.checkAlone()
}

// checkAlone checks that the other group has gone, and that autoscaling has resumed.
func (o *operator) checkAlone() {
	o.standby = absent
	if o.deployment(o.other) != nil {
		o.t.Fatalf("%s is still there", o.other)
	}

	var got, want []string
	for _, spec := range o.scalers() {
		got = append(got, fmt.Sprint(spec.ScaleTargetRef.Name, " ", *spec.MinReplicas, spec.MaxReplicas))
	}
	if o.autoscaling {
		want = append(want, fmt.Sprint(deploymentOf[o.serving], " ", minEdges, maxEdges))
	}
	if !slices.Equal(got, want) {
		o.t.Fatalf("got the autoscalers %q, want %q", got, want)
	}
}
