//go:build e2e

package kube

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"

	"github.com/skein-mesh/skein/tests/process"
)

// installer is a way to apply the chart.
type installer struct {
	name     string
	helm     string   // the tool that reads the chart
	rendered bool     // kubectl applies the output of helm template, as Argo CD does
	flags    []string // of helm upgrade, or of kubectl apply
	atomic   string   // the flag for an automatic rollback
}

var installers = []installer{
	{name: "helm3", helm: "helm-3", atomic: "--atomic"},
	{name: "helm4", helm: "helm", atomic: "--rollback-on-failure"},
	{name: "helm4-client", helm: "helm", atomic: "--rollback-on-failure", flags: []string{"--server-side=false"}},
	{name: "template-client", helm: "helm", rendered: true},
	{name: "template-server", helm: "helm", rendered: true, flags: []string{"--server-side", "--force-conflicts"}},
}

// deploymentOf has the name of each group's Deployment.
var deploymentOf = map[string]string{"blue": "skein-edge", "green": "skein-edge-green"}

// groupValues is an entry of edgeGroups.
type groupValues struct {
	Enabled     bool              `json:"enabled"`
	Image       map[string]string `json:"image,omitempty"`
	Replicas    int               `json:"replicas,omitempty"`
	MinReplicas int               `json:"minReplicas,omitempty"` //nolint:tagliatelle // a value of the chart
}

// release is an installation of the chart in its own namespace, with the values for its next upgrade.
type release struct {
	*cluster
	installer

	t         *testing.T
	namespace string

	chart       string
	autoscaling bool
	routerTag   string
	groups      map[string]groupValues
}

// The numbers of edges in the values of a release.
const (
	minEdges   = 2
	fixedEdges = 3
	maxEdges   = 9
)

// helmCommand prepares a command of Helm that reads the chart and the values.
func (r *release) helmCommand(args ...string) *exec.Cmd {
	r.t.Helper()
	groups, err := json.Marshal(r.groups)
	if err != nil {
		r.t.Fatal(err)
	}

	const form = `
settings: {namespaces: []}
edge: {replicas: %d}
autoscaling: {enabled: %t, minReplicas: %d, maxReplicas: %d}
router: {replicas: 1, image: {tag: %q}}
edgeGroups: %s
`
	text := fmt.Sprintf(form, fixedEdges, r.autoscaling, minEdges, maxEdges, r.routerTag, groups)
	file := r.write(r.t, r.namespace+".yaml", []byte(text))
	common := []string{"skein", r.chart, "-n", r.namespace, "--values", file, "--no-hooks"} // no node runs them

	return r.command(r.t, tools(), slices.Concat([]string{r.helm}, args, common)...)
}

// upgradeCommand prepares helm upgrade with further flags.
func (r *release) upgradeCommand(flags ...string) *exec.Cmd {
	r.t.Helper()
	upgrade := []string{"upgrade", "--install", "--disable-openapi-validation"}
	return r.helmCommand(slices.Concat(upgrade, r.flags, flags)...)
}

// apply applies the values, without waiting for the pods.
func (r *release) apply() {
	r.t.Helper()
	if r.rendered {
		manifests := r.render()
		r.applyManifests(manifests)
		r.prune(manifests)
		return
	}

	out, err := r.upgradeCommand().CombinedOutput()
	if err != nil {
		r.t.Fatalf("helm upgrade: %v\n%s", err, out)
	}
}

// applyInVain runs an upgrade that must fail with a text.
func (r *release) applyInVain(text string, flags ...string) {
	r.t.Helper()
	out, err := r.upgradeCommand(flags...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), text) {
		r.t.Fatalf("helm upgrade %s: got %v, want an error with %q\n%s", flags, err, text, out)
	}
}

// interrupt applies the values, and stops when a group's Deployment exists.
func (r *release) interrupt(group string) {
	r.t.Helper()
	if r.rendered {
		manifests, _, _ := strings.Cut(r.render(), "apiVersion: autoscaling/v2")
		r.applyManifests(manifests)
		return
	}

	cmd := r.upgradeCommand("--wait")
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.await(group+" exists", func() bool { return r.deployment(group) != nil })

	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		r.t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil {
		r.t.Fatal("the interrupted upgrade has succeeded")
	}
}

func (r *release) render() string {
	r.t.Helper()
	var stderr strings.Builder
	cmd := r.helmCommand("template")
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("helm template: %v\n%s", err, &stderr)
	}

	return string(out)
}

func (r *release) applyManifests(manifests string) {
	r.t.Helper()
	file := r.write(r.t, r.namespace+"-manifests.yaml", []byte(manifests))
	r.tool(r.t, "kubectl", r.namespace, append([]string{"apply", "--validate=false", "-f", file}, r.flags...)...)
}

// prune deletes the edges and the autoscalers that the manifests lack.
func (r *release) prune(manifests string) {
	r.t.Helper()
	for kind, api := range map[string]dynamic.ResourceInterface{
		"Deployment": r.deployments(), "HorizontalPodAutoscaler": r.autoscalers(),
	} {
		for _, object := range r.list(api) {
			if strings.Contains(manifests, fmt.Sprintf("kind: %s\nmetadata:\n  name: %s\n", kind, object.GetName())) {
				continue
			}
			if err := api.Delete(r.t.Context(), object.GetName(), metav1.DeleteOptions{}); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

// shell runs commands of the manual in the namespace of the release.
func (r *release) shell(script string) {
	r.t.Helper()
	script = strings.ReplaceAll(script, "-n skein ", "-n "+r.namespace+" ")
	r.run(r.t, "sh", "-ec", programs+script, tools())
}

func (r *release) await(what string, check func() bool) {
	r.t.Helper()
	process.Eventually(r.t, 10*time.Minute, what, func() bool {
		<-time.After(500 * time.Millisecond) // requests take CPU time from the controllers
		return check()
	})
}

func (r *release) deployments() dynamic.ResourceInterface {
	return r.api.Resource(appsv1.SchemeGroupVersion.WithResource("deployments")).Namespace(r.namespace)
}

func (r *release) autoscalers() dynamic.ResourceInterface {
	return r.api.Resource(autoscalingv2.SchemeGroupVersion.WithResource("horizontalpodautoscalers")).Namespace(r.namespace)
}

// list returns the objects that belong to the edges.
func (r *release) list(api dynamic.ResourceInterface) []unstructured.Unstructured {
	r.t.Helper()
	found, err := api.List(r.t.Context(), metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=skein-edge"})
	if err != nil {
		r.t.Fatal(err)
	}

	return found.Items
}

// deployment returns the Deployment of a group, or nil.
func (r *release) deployment(group string) *appsv1.Deployment {
	r.t.Helper()
	for _, object := range r.list(r.deployments()) {
		if object.GetName() == deploymentOf[group] {
			return decoded[appsv1.Deployment](r.t, &object)
		}
	}

	return nil
}

// ready returns the number of ready edges of a group.
func (r *release) ready(group string) int {
	r.t.Helper()
	d := r.deployment(group)
	if d == nil {
		return 0
	}

	return int(d.Status.ReadyReplicas)
}

// fewestEdges runs a step, and returns the lowest number of edges that a group had meanwhile. It
// also sees a drop that the autoscaler has repaired at once.
func (r *release) fewestEdges(group string, step func()) int {
	r.t.Helper()
	selector := metav1.ListOptions{FieldSelector: "metadata.name=" + deploymentOf[group]}
	changes, err := r.deployments().Watch(r.t.Context(), selector)
	if err != nil {
		r.t.Fatal(err)
	}
	defer changes.Stop()

	step()
	last := r.deployment(group)
	if last == nil {
		return 0
	}

	fewest := *last.Spec.Replicas
	for change := range changes.ResultChan() {
		if change.Type == watch.Deleted {
			return 0
		}

		d := decoded[appsv1.Deployment](r.t, change.Object)
		fewest = min(fewest, *d.Spec.Replicas)
		if r.version(d) >= r.version(last) {
			return int(fewest)
		}
	}
	r.t.Fatal("the watch has ended early")

	return 0
}

func (r *release) version(d *appsv1.Deployment) int {
	r.t.Helper()
	version, err := strconv.Atoi(d.ResourceVersion)
	if err != nil {
		r.t.Fatal(err)
	}

	return version
}

// decoded returns an object of the dynamic client in its own type.
func decoded[T any](t *testing.T, object any) *T {
	t.Helper()
	into := new(T)
	if err := decode(object, into); err != nil {
		t.Fatal(err)
	}

	return into
}
