//go:build e2e

package deploy

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/skein-mesh/skein/internal/conf"
)

// chartValues returns the argument of Helm that has the effect of a component.
func chartValues() map[string]string {
	return map[string]string{
		"application":    "--values=deploy/helm/application.yaml",
		"autoscaling":    "--set=autoscaling.enabled=true",
		"cert-manager":   "--set=tls=cert-manager",
		"cloud-balancer": "--set=edge.drainDelay=45",
		"discovery":      "--set=discovery=kubernetes",
		"haproxy":        "--set=haproxy.enabled=true",
		"http-api":       "--set=router.settings.http=:5002",
		"insecure":       "--values=tests/deploy/testdata/insecure.yaml",
		"monitoring":     "--set=monitoring.enabled=true",
	}
}

// withRules gives the chart the namespaces without which it does not render. Later values replace them.
const withRules = "--values=tests/deploy/testdata/rules.yaml"

// helm runs a command of Helm with [withRules], and returns its output.
func helm(t *testing.T, args ...string) string {
	t.Helper()
	return kubeTool(t, append([]string{"helm", args[0], withRules}, args[1:]...)...)
}

// TestChartIsEqualToBase checks that the Helm chart and the Kustomize base create the same
// objects, with all components.
func TestChartIsEqualToBase(t *testing.T) {
	t.Parallel()
	helm(t, "lint", "--strict", "deploy/helm/skein")
	all := slices.Sorted(maps.Keys(chartValues()))
	for _, components := range [][]string{
		nil, {"insecure"}, {"insecure", "application", "http-api"}, slices.DeleteFunc(slices.Clone(all), func(c string) bool { return c == "insecure" }),
	} {
		args := []string{"template", "skein", "deploy/helm/skein", "--namespace=skein", "--no-hooks"}
		for _, c := range components {
			args = append(args, chartValues()[c])
		}
		chart, base := objects(t, helm(t, args...)), objects(t, kustomize(t, overlay(t, components, "")))
		for _, name := range changed(chart, base) {
			t.Errorf("%q: %s differs\nHelm:      %v\nKustomize: %v", components, name, chart[name], base[name])
		}
	}
	folders, err := filepath.Glob(filepath.Join(root, "deploy/kubernetes/*/kustomization.yaml"))
	if err != nil || len(folders) != len(all) {
		t.Errorf("%d components, %v, but the chart has values for %q", len(folders), err, all)
	}
}

func TestChartNotesNameTheStores(t *testing.T) {
	t.Parallel()
	_, notes, _ := strings.Cut(helm(t, "install", "skein", "deploy/helm/skein", "--dry-run=client"), "\nNOTES:\n")
	for _, option := range []string{"router.settings.history_store", "router.settings.history_wait"} {
		if !strings.Contains(notes, option) {
			t.Errorf("the notes lack %s:\n%s", option, notes)
		}
	}
}

// TestChartSettings checks that the chart converts settings to variables for versions that cannot
// reload, and that services accept them.
func TestChartSettings(t *testing.T) {
	t.Parallel()
	f := fleet{has: map[string]bool{}, certificates: map[string]certificate{}, issuers: map[string]issuer{}}
	f.decode(t, strings.TrimPrefix(helm(t, "template", "skein", "deploy/helm/skein", "--set=reload.enabled=false", "--set-json",
		`settings={"log-level": "warn", "namespaces": [{"topics": "user:{sub}", "push": "deny", "history": {"size": 1000}}]}`, "--set-json",
		`edge.settings={"max-connections": 2000000, "demo": true}`), "---\n"))
	for name, cfg := range programs() {
		if err := conf.Load(cfg, conf.Source{Name: name, Getenv: func(key string) string { return f.environment(name)[key] }}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	env := f.environment("skein-edge")
	for variable, want := range map[string]string{
		"SKEIN_LOG_LEVEL": "warn", "SKEIN_MAX_CONNECTIONS": "2000000", "SKEIN_DEMO": "true",
		"SKEIN_NAMESPACES": `[{"history":{"size":1000},"push":"deny","topics":"user:{sub}"}]`,
	} {
		if env[variable] != want {
			t.Errorf("%s is %q, want %q", variable, env[variable], want)
		}
	}
}

// TestSettingsRestartOneService checks that a setting of edges does not change the pods of
// other services.
func TestSettingsRestartOneService(t *testing.T) {
	t.Parallel()
	const patch = `
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: skein-edge}
      spec: {template: {spec: {containers: [{name: edge, env: [{name: SKEIN_LOOPS, value: "2"}]}]}}}
`
	chart := []string{"template", "skein", "deploy/helm/skein", "--no-hooks"}
	for tool, renders := range map[string][2]string{
		"helm":      {helm(t, chart...), helm(t, append(chart, "--set", "edge.settings.loops=2")...)},
		"kustomize": {kustomize(t, overlay(t, nil, "")), kustomize(t, overlay(t, nil, patch))},
	} {
		got := changed(objects(t, renders[0]), objects(t, renders[1]))
		if !slices.Equal(got, []string{"Deployment skein-edge"}) {
			t.Errorf("%s: a new number of loops changes %q", tool, got)
		}
	}
}

// objects decodes manifests by kind and name.
func objects(t *testing.T, manifests string) map[string]any {
	t.Helper()
	all := map[string]any{}
	for text := range strings.SplitSeq("\n"+manifests, "\n---\n") {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(text), &object); err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if data, _ := object["data"].(map[string]any); data["skein.yaml"] != nil { // its layout has no meaning
			var options any
			if err := yaml.Unmarshal([]byte(data["skein.yaml"].(string)), &options); err != nil {
				t.Fatalf("%v in\n%s", err, text)
			}
			data["skein.yaml"] = options
		}
		if object != nil {
			metadata, _ := object["metadata"].(map[string]any)
			all[object["kind"].(string)+" "+metadata["name"].(string)] = sorted(object)
		}
	}
	return all
}

// sorted sorts the lists of named elements, such as variables. Their order has no meaning.
func sorted(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key := range v {
			if list, ok := v[key].([]any); ok && len(list) == 0 {
				delete(v, key) // an empty list has no meaning either
				continue
			}
			v[key] = sorted(v[key])
		}
	case []any:
		name := func(element any) string {
			object, _ := element.(map[string]any)
			text, _ := object["name"].(string)
			return text
		}
		for i := range v {
			v[i] = sorted(v[i])
		}
		slices.SortStableFunc(v, func(a, b any) int { return strings.Compare(name(a), name(b)) })
	}
	return value
}

// changed returns the names of the objects that differ or are missing, in order.
func changed(a, b map[string]any) (names []string) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	for name := range all {
		if !reflect.DeepEqual(a[name], b[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// overlay creates an overlay with the namespaces of [withRules], components and further lines. It returns its folder.
func overlay(t *testing.T, components []string, more string) string {
	t.Helper()
	dir := t.TempDir()
	base := relative(t, dir, "deploy/kubernetes")
	text := "resources: [" + base + "]\ncomponents:\n  - " + relative(t, dir, "tests/deploy/testdata/rules") + "\n"
	for _, c := range components {
		text += "  - " + base + "/" + c + "\n"
		if c == "insecure" {
			text += "  - " + relative(t, dir, "tests/deploy/testdata/insecure") + "\n"
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// kubeTool runs Helm or Kustomize in the root of the repository.
func kubeTool(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), ".ci/tool", args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(args, " "), err, out, stderr.String())
	}
	return string(out)
}

// TestAutoscalerAndGrafanaUseTheSameMetric relies on tests/observability, which checks that
// edges export the metrics of the Grafana dashboard.
func TestAutoscalerAndGrafanaUseTheSameMetric(t *testing.T) {
	t.Parallel()
	f := fleet{has: map[string]bool{}, certificates: map[string]certificate{}, issuers: map[string]issuer{}}
	f.decode(t, kustomize(t, overlay(t, []string{"autoscaling", "monitoring"}, "")))
	metric := of[*autoscalingv2.HorizontalPodAutoscaler](f.objects)["skein-edge"].Spec.Metrics[0].Pods.Metric.Name
	dashboard := of[*corev1.ConfigMap](f.objects)["skein-grafana"].Data["skein.json"]
	if !json.Valid([]byte(dashboard)) || !strings.Contains(dashboard, `"expr":"`+metric+`{`) {
		t.Errorf("the dashboard is invalid or does not show %s: %.200s", metric, dashboard)
	}
	if strings.Contains(helm(t, "template", "skein", "deploy/helm/skein", "--set", "autoscaling.enabled=true,autoscaling.connections=0"), metric) {
		t.Errorf("the autoscaler uses %s although connections is 0", metric)
	}
}
