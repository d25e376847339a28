//go:build e2e

package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/skein-mesh/skein/services/edge"
)

func TestEachStepOfBlueGreenLeavesTheServingPodsAlone(t *testing.T) {
	t.Parallel()
	blue := []string{"ConfigMap skein-edge-settings", "Deployment skein-edge"}
	green := []string{"ConfigMap skein-edge-green-settings", "Deployment skein-edge-green"}
	args := []string{"--no-hooks", everyPart, "--values=deploy/helm/application.yaml"}

	before := configured(t, "deploy/helm/skein", args)
	for _, step := range []struct {
		values  string
		changes []string
	}{
		{"edgeGroups.green.image.tag=b", []string{green[0], blue[0], green[1]}},
		{"edgeGroups.blue.enabled=false", blue},
		{"edgeGroups.blue.enabled=true,edgeGroups.blue.image.tag=c", blue},
		{"edgeGroups.green.enabled=false", green},
	} {
		args = append(args, "--set="+step.values)
		after := configured(t, "deploy/helm/skein", args)
		if got := changed(before, after); !slices.Equal(got, step.changes) {
			t.Errorf("%s changes %q, want %q", step.values, got, step.changes)
		}
		before = after
	}
}

func TestGroupsInheritTheValuesOfTheEdges(t *testing.T) {
	t.Parallel()
	const values = `
edge: {image: {tag: a}, settings: {capacity: 70, cluster: own}}
edgeGroups: {green: {image: {tag: b}, replicas: 2, settings: {capacity: 80}}}
`
	type group struct {
		name, image        string
		replicas, capacity int
	}

	for _, reload := range []string{"reload: {enabled: true}", "reload: {enabled: false}"} {
		f := render(t, values+reload)
		for name, want := range map[string]group{
			"skein-edge":       {"blue", "skein-edge:a", 3, 70},
			"skein-edge-green": {"green", "skein-edge:b", 2, 80},
		} {
			cfg := edge.Default()
			if err := f.load(t, name, &cfg, f.environment(name)); err != nil {
				t.Fatal(err)
			}

			spec := f.deployments[name].Spec
			got := group{cfg.Group, spec.Template.Spec.Containers[0].Image, int(*spec.Replicas), cfg.Capacity}
			if got != want || cfg.Cluster != "own" {
				t.Errorf("%s: got %+v in cluster %q, want %+v in own", reload, got, cfg.Cluster, want)
			}
		}
	}
}

func TestOnlyAutoscalersSetTheNumberOfEdges(t *testing.T) {
	t.Parallel()
	for groups, want := range map[string]string{
		"{green: {enabled: false}}":                          "skein-edge 3-20",
		"{blue: {enabled: false}, green: {}}":                "skein-edge-green 3-20",
		"{blue: {enabled: false}, green: {minReplicas: 4}}":  "skein-edge-green 3-20",
		"{blue: {minReplicas: 4}, green: {minReplicas: 5}}":  "skein-edge 4-20, skein-edge-green 5-20",
		"{green: {minReplicas: 5}}":                          "skein-edge 5-20, skein-edge-green 5-20",
		"{green: {minReplicas: 1}}":                          "skein-edge 3-20, skein-edge-green 1-20",
		"{blue: {minReplicas: 15}, green: {minReplicas: 5}}": "skein-edge 15-20, skein-edge-green 5-20",
		"{blue: {minReplicas: 30}, green: {}}":               "skein-edge 30-30, skein-edge-green 30-30",
	} {
		f := render(t, "autoscaling: {enabled: true}\nedgeGroups: "+groups)

		var ranges []string
		for _, scaler := range of[*autoscalingv2.HorizontalPodAutoscaler](f.objects) {
			spec := scaler.Spec
			target := spec.ScaleTargetRef.Name
			alone := !strings.Contains(want, ",")
			if alone && scaler.Name != "skein-edge" {
				t.Errorf("%s: the only autoscaler is %s, want skein-edge", groups, scaler.Name)
			}

			ranges = append(ranges, fmt.Sprintf("%s %d-%d", target, *spec.MinReplicas, spec.MaxReplicas))
			if replicas := f.deployments[target].Spec.Replicas; replicas != nil {
				t.Errorf("%s: %s has %d replicas, want no such field", groups, target, *replicas)
			}
		}

		slices.Sort(ranges)
		if got := strings.Join(ranges, ", "); got != want {
			t.Errorf("%s: got the autoscalers %q, want %q", groups, got, want)
		}
	}
}
