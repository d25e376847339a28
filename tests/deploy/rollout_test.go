//go:build e2e

package deploy

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/router"
	"github.com/skein-mesh/skein/tests/process"
)

// oneStopsAtATime checks that a process has stopped before Kubernetes stops the next one.
// An update stops the next pod after minReadySeconds.
func (f *fleet) oneStopsAtATime(t *testing.T) {
	t.Helper()
	cfg := edge.Default()
	env := f.environment("skein-edge")
	if err := f.load(t, "skein-edge", &cfg, env); err != nil {
		t.Fatal(err)
	}
	drain := cfg.Delay + cfg.Spread + cfg.Wait
	spec := f.deployments["skein-edge"].Spec
	if next := time.Duration(spec.MinReadySeconds) * time.Second; next < cfg.Disconnects() {
		t.Errorf("an edge closes sockets for up to %s, but the next one begins after %s", cfg.Disconnects(), next)
	}
	if kill := time.Duration(*spec.Template.Spec.TerminationGracePeriodSeconds) * time.Second; kill < longestStop(cfg) {
		t.Errorf("an edge needs up to %s to stop, but Kubernetes kills it after %s", longestStop(cfg), kill)
	}
	if f.has["cloud-balancer"] && cfg.Delay < 30*time.Second {
		t.Errorf("edges stop %s after the start of a drain; load balancers of clouds need 30 s or more", cfg.Delay)
	}
	for name, d := range f.deployments {
		stop := 2 * router.LeaveTime // presence instances need less time
		if name == "skein-edge" {
			stop = drain
		}
		next := time.Duration(d.Spec.MinReadySeconds) * time.Second
		kill := time.Duration(*d.Spec.Template.Spec.TerminationGracePeriodSeconds) * time.Second
		if next < stop+5*time.Second || kill < stop+20*time.Second {
			t.Errorf("%s needs %s to stop, but the next pod stops after %s, and Kubernetes kills it after %s", name, stop, next, kill)
		}
	}
	scalers := of[*autoscalingv2.HorizontalPodAutoscaler](f.objects)
	if replicas := f.deployments["skein-edge"].Spec.Replicas; (replicas == nil) != f.has["autoscaling"] || len(scalers) == 1 != f.has["autoscaling"] {
		t.Errorf("%d autoscalers, but the Deployment has the replicas %v", len(scalers), replicas)
	}
	for _, s := range scalers {
		down := s.Spec.Behavior.ScaleDown.Policies
		if len(down) != 1 || down[0].Type != autoscalingv2.PodsScalingPolicy || down[0].Value != 1 || time.Duration(down[0].PeriodSeconds)*time.Second < drain {
			t.Errorf("a drain takes %s, but the autoscaler removes edges like this: %+v", drain, down)
		}
	}
}

// longestStop returns the time that an edge needs to stop if its handlers hang, with a reserve.
func longestStop(cfg edge.Config) time.Duration {
	return cfg.Delay + cfg.Disconnects() + cfg.Wait + cfg.Calls + 5*time.Second
}

func TestSuppliedStopTimeoutsFitTheDefaults(t *testing.T) {
	t.Parallel()
	for file, pattern := range map[string]string{
		"systemd/skein-edge.service": `TimeoutStopSec=(\d+)`,
		"compose/compose.yaml":       `(?s)\n  edge:.*?stop_grace_period: (\d+)s`,
	} {
		found := regexp.MustCompile(pattern).FindStringSubmatch(read(t, process.Root()+"/deploy/"+file))
		if found == nil {
			t.Fatalf("%s has no stop timeout", file)
		}
		if kill, _ := time.ParseDuration(found[1] + "s"); kill < longestStop(edge.Default()) {
			t.Errorf("%s kills an edge after %s, but it needs up to %s", file, kill, longestStop(edge.Default()))
		}
	}
}

// failuresAreBounded checks that a busy process stays ready, and that the failure of one
// zone or node leaves other pods of each service.
func (f *fleet) failuresAreBounded(t *testing.T) {
	t.Helper()
	for name, d := range f.deployments {
		c := d.Spec.Template.Spec.Containers[0]
		for _, p := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
			if p.TimeoutSeconds < 5 || p.FailureThreshold < 3 {
				t.Errorf("%s: a probe fails after %d s and %d attempts", name, p.TimeoutSeconds, p.FailureThreshold)
			}
		}
		var spread []string
		for _, s := range d.Spec.Template.Spec.TopologySpreadConstraints {
			spread = append(spread, s.TopologyKey)
		}
		if !slices.Equal(spread, []string{corev1.LabelTopologyZone, corev1.LabelHostname}) {
			t.Errorf("%s: pods are distributed by %q", name, spread)
		}
	}
}

// TestPodMonitorFindsServices checks that Prometheus scrapes every process, with the labels
// that the alerts need.
func TestPodMonitorFindsServices(t *testing.T) {
	t.Parallel()
	f := build(t, nil)
	all := objects(t, kustomize(t, overlay(t, []string{"monitoring"}, "")))
	var monitor struct {
		Spec struct {
			Selector            metav1.LabelSelector
			JobLabel            string
			PodMetricsEndpoints []struct {
				Port        string
				HonorLabels bool
				Relabelings []struct{ TargetLabel string }
			}
		}
	}
	text, err := json.Marshal(all["PodMonitor skein"])
	if err != nil || json.Unmarshal(text, &monitor) != nil {
		t.Fatalf("%v in %s", err, text)
	}
	selector, err := metav1.LabelSelectorAsSelector(&monitor.Spec.Selector)
	if err != nil {
		t.Fatal(err)
	}
	if found := f.selected(selector); len(found) != len(f.deployments) {
		t.Errorf("Prometheus scrapes only %q", found)
	}
	e := monitor.Spec.PodMetricsEndpoints[0]
	if !e.HonorLabels || e.Relabelings[0].TargetLabel != "fleet" || monitor.Spec.JobLabel != "app.kubernetes.io/name" {
		t.Errorf("alerts need the labels job, fleet, and namespace of Skein: %+v", monitor.Spec)
	}
	for name, d := range f.deployments {
		if portOf(d, e.Port) == 0 {
			t.Errorf("%s has no port %s", name, e.Port)
		}
	}
}

// TestHAProxyFindsEdges checks that HAProxy uses the full name of a Service with the
// addresses of all edges, because it ignores the search domains of the cluster.
func TestHAProxyFindsEdges(t *testing.T) {
	t.Parallel()
	f := build(t, []string{"haproxy"})
	env := map[string]string{}
	for _, e := range f.deployments["skein-haproxy"].Spec.Template.Spec.Containers[0].Env {
		env[e.Name] = strings.ReplaceAll(e.Value, "$(NAMESPACE)", "skein")
	}
	name, ok := strings.CutSuffix(env["EDGES"], ".skein.svc.cluster.local")
	s := of[*corev1.Service](f.objects)[name]
	if !ok || s == nil || s.Spec.ClusterIP != corev1.ClusterIPNone || s.Spec.Selector["app.kubernetes.io/name"] != "skein-edge" {
		t.Errorf("EDGES is %s: %+v", env["EDGES"], s)
	}
	haproxy := map[string]string{"app.kubernetes.io/name": "skein-haproxy"}
	for _, port := range []string{"clients", "admin", "agent"} {
		if !admits(f.policies["skein-edge"], nil, haproxy, port) {
			t.Errorf("HAProxy cannot connect to the port %s of edges", port)
		}
	}
}
