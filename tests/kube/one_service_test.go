//go:build e2e

package kube

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// programs lets the commands of the manual run unchanged. The pinned Helm starts in another folder, so it
// needs absolute paths. Without a kubelet, kubectl cannot attach to a pod.
const programs = `
helm() {
  for word; do
    shift
    case $word in */* | *.yaml) word=$PWD/$word ;; esac
    set -- "$@" "$word"
  done
  "$0" helm "$@"
}
kubectl() {
  for word; do
    shift
    case $word in --rm | -it) ;; *) set -- "$@" "$word" ;; esac
  done
  "$0" kubectl "$@"
}
`

// TestRoutersAreUpdatedAlone gives the routers a new tag with the commands of the manual, while 200 clients
// receive messages. Before that, it checks the new fleet as the manual says.
func TestRoutersAreUpdatedAlone(t *testing.T) {
	f := prepare(t)
	if err := os.Symlink(process.Root(), filepath.Join(f.dir, "skein")); err != nil {
		t.Fatal(err)
	}
	const installed = "image: {prefix: registry.example/}\nhaproxy: {enabled: true, maxClients: 5000}\n" +
		"settings: " + openTopics + "\n"
	values := f.write(t, "values.yaml", []byte(installed))
	f.tool(t, "helm", "skein", "install", "skein", chart(), "--values", values)
	f.awaitAvailable(t)
	t.Run("commands in a pod", f.testCommandsInAPod)
	t.Run("dashboard", f.testDashboard)

	others := func() []*pod { return slices.Concat(f.of("skein-edge"), f.of("skein-presence"), f.of("skein-haproxy")) }
	kept, old := others(), f.of("skein-router")
	run := traffic.Start(t, append(f.access(), "--edge", f.addresses("skein-haproxy", "8080"),
		"--subscribers", "200", "--topics", "6", "--rate", "6")...)
	f.run(t, "sh", "-ec", programs+commands(t, "docs/update-one-service.md", "echo"), tools())
	f.awaitStopped(t, old)
	result := run.Finish(t)
	traffic.MissedNothing(t, result)
	if result.Reconnects > 0 {
		t.Errorf("%s; %d reconnects, want none", result.Summary, result.Reconnects)
	}
	if !slices.Equal(others(), kept) {
		t.Error("the pods of another service were replaced")
	}
	for _, p := range f.of("skein-router") {
		if image := p.created.Spec.Containers[0].Image; image != "registry.example/skein-router:fix-1" {
			t.Errorf("%s has the image %s", p.created.Name, image)
		}
	}
}

func (f *fleet) testCommandsInAPod(t *testing.T) {
	function, example, _ := strings.Cut(commands(t, "docs/kubernetes.md", "sk() {"), "}\n")
	for command, want := range map[string]string{example: "3 routers agree", "sk doctor": "Nothing is wrong"} {
		f.run(t, "sh", "-ec", programs+function+"}\n"+command, tools())
		f.kubectl(t, "wait", "pod/skein", "--for=jsonpath={.status.containerStatuses[0].state.terminated}", "--timeout=5m")
		pods := f.all("skein")
		out := pods[len(pods)-1].output.String()
		phase := f.kubectl(t, "get", "pod/skein", "--output=jsonpath={.status.phase}")
		if phase != "Succeeded" || !strings.Contains(out, want) {
			t.Errorf("%s: want success and %q, got:\n%s", command, want, out)
		}
		f.kubectl(t, "delete", "pod/skein")
	}
}

// testDashboard connects to the loopback address of a pod, as kubectl port-forward does.
func (f *fleet) testDashboard(t *testing.T) {
	page := f.run(t, "ip", "netns", "exec", f.of("skein-presence")[0].name,
		"curl", "--fail", "--silent", "--show-error", "--location", "--noproxy", "*", "http://127.0.0.1:6002")
	if !strings.Contains(page, "<script") {
		t.Errorf("got %q, want the page of the dashboard", page)
	}
}
