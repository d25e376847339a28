//go:build e2e

package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// values completes deploy/helm/application.yaml. Its rooms relay pushes, because the test's handler broadcasts nothing.
const values = `
image: {tag: local}
autoscaling: {enabled: true, minReplicas: 2}
haproxy: {enabled: true, replicas: 1, maxClients: 5000}
edge:
  settings:
    drain-spread: 3s
    check-origin: ["https://a.example", "https://b.example"]
    namespaces: &rooms
      - {topics: "room:*", join: handler, push: relay, handler: "http://app.default:8000/skein", handler_calls: 8, history: {size: 1000}}
router: {replicas: 2, settings: {http: ":5002", namespaces: *rooms}}
`

func chart() string { return process.Root() + "/deploy/helm/skein" }

// TestHelm installs an application with Helm, and replaces every process by an upgrade and by
// a rollback. Clients miss no message, and the number of edges stays the same.
func TestHelm(t *testing.T) {
	f := prepare(t)
	app := f.startApplication(t)
	upgrade := []string{"upgrade", "--install", "skein", chart(), "-f", chart() + "/../application.yaml", "-f", f.write(t, "values.yaml", []byte(values))}
	f.tool(t, "helm", "skein", upgrade...)
	process.Eventually(t, time.Minute, "the autoscaler has started its minimum", func() bool { return len(f.of("skein-edge")) == 2 })
	f.kubectl(t, "scale", "deployment/skein-edge", "--replicas=3") // the autoscaler has no metrics here
	f.awaitAvailable(t)
	app.check(t, "installed")

	run := traffic.Start(t, "--resume", "--via", "socket", "--edge", f.addresses("skein-haproxy", "8080"), "--topic-prefix", "room:",
		"--socket-params", "token="+app.token(t, "verify"), "--subscribers", "30", "--topics", "6", "--rate", "10")
	for _, command := range [][]string{append(upgrade, "--set", "settings.discovery-interval=4s"), {"rollback", "skein"}} {
		old := slices.Concat(f.of("skein-edge"), f.of("skein-router"), f.of("skein-presence"))
		f.tool(t, "helm", "skein", command...)
		f.awaitAvailable(t)
		f.awaitStopped(t, old)
		if n := len(f.of("skein-edge")); n != 3 {
			t.Errorf("%d edges after the %s, want 3", n, command[0])
		}
		app.check(t, command[0])
	}
	traffic.MissedNothing(t, run.Finish(t))
}

// TestHelmWithoutTLS closes a fleet by an upgrade that replaces no edge, and then updates the edges, which need the
// gossip key from then on.
func TestHelmWithoutTLS(t *testing.T) {
	f := prepare(t)
	f.insecure = true
	file := f.write(t, "values.yaml", []byte("tls: insecure\ndiscovery: kubernetes\n"+
		"haproxy: {enabled: true, maxClients: 5000}\nsettings: "+openTopics))

	var edges []*pod
	for _, auth := range []string{"optional", "required"} {
		edges = f.of("skein-edge")
		old := slices.Concat(f.of("skein-router"), f.of("skein-presence"))
		f.tool(t, "helm", "skein", "upgrade", "--install", "skein", chart(), "-f", file,
			"--set-json", "settings.api_keys=[]", "--set", "settings.fleet_auth="+auth)
		f.awaitAvailable(t)
		f.awaitStopped(t, old)
	}
	replaced := func(p *pod) bool { return !slices.Contains(f.of("skein-edge"), p) }
	if slices.ContainsFunc(edges, replaced) {
		t.Error("the change of fleet_auth has replaced an edge")
	}

	f.testUpdate(t)
}

// TestHelmKeepsTheNumberOfEdges runs commands of Helm while the number of edges changes. Without
// server-side, Helm patches objects like its version 3.
func TestHelmKeepsTheNumberOfEdges(t *testing.T) {
	c := startCluster(t)

	for i, history := range []struct {
		serverSide bool
		steps      string
	}{
		{true, "auto 5 auto 7 rollback"},
		{false, "auto 5 auto 7 rollback"},
		{true, "fixed auto auto 5 auto 7 auto 9 rollback"},
		{false, "fixed auto auto 5 auto 7 auto"},
	} {
		namespace, want := fmt.Sprint("fleet-", i), ""
		for n, step := range strings.Fields(history.steps) {
			switch step {
			case "auto", "fixed":
				c.tool(t, "helm", namespace, "upgrade", "--install", "--create-namespace", "skein", chart(), "--no-hooks", // no node runs them
					"--set-json", "settings.namespaces=[]",
					fmt.Sprint("--server-side=", history.serverSide), "--set", fmt.Sprint("autoscaling.minReplicas=1,autoscaling.enabled=", step == "auto"))
			case "rollback":
				c.tool(t, "helm", namespace, "rollback", "skein")
			default:
				c.tool(t, "kubectl", namespace, "scale", "deployment/skein-edge", "--replicas", step)
				want = step
			}
			got := c.tool(t, "kubectl", namespace, "get", "deployment/skein-edge", "-o", "jsonpath={.spec.replicas}")
			if n > 0 && got != want {
				t.Errorf("%+v: %s edges after step %d, want %s", history, got, n+1, want)
			}
			want = got
		}
	}
}
