//go:build e2e

package deploy

import (
	"cmp"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// output runs a command in the root of the repository.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = root

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}

	return string(out)
}

// releasedCharts returns the chart of a release, and what "helm upgrade --reuse-values" renders
// after it: today's templates with the defaults of that release.
func releasedCharts(t *testing.T, commit string) (released, reused string) {
	t.Helper()
	dir := t.TempDir()
	output(t, "bash", "-eo", "pipefail", "-c", `git archive "$1" deploy | tar -xC "$0"
		cp -RL deploy/helm/skein "$0/reused"
		cp "$0/deploy/helm/skein/values.yaml" "$0/reused"`, dir, commit)

	return filepath.Join(dir, "deploy/helm/skein"), filepath.Join(dir, "reused")
}

// usersValues returns arguments of Helm with which users give their settings.
func usersValues(t *testing.T) map[string][]string {
	t.Helper()
	const rules = `
settings: {cluster: production, log_level: null, connect: token, namespaces: [{topics: "a:*", join: token, push: deny}]}
edge:
  settings: {check_origin: ["//a.example"], token-audience: chat, group: blue, demo: false, max_connections: 0}
  env: [{name: SKEIN_TOKEN_ISSUER, value: me}, {name: REGION, value: eu}]
router:
  settings:
    site: $(POD_IP)
    history_store: {secretKeyRef: {name: own, key: redis}}
    handler_secret: {secretKeyRef: {name: own, key: secret}}
`
	file := "--values=" + yamlFile(t, rules)

	everyKey := []string{"--set=outbox.enabled=true,haproxy.enabled=true"}
	for _, service := range []string{"edge", "router", "presence", "outbox", "haproxy"} {
		for _, key := range keysOfService(t, service) {
			if key != "enabled" {
				value := cmp.Or(otherValues[service+"."+key], otherValues[key])
				everyKey = append(everyKey, fmt.Sprintf("--set-json=%s.%s=%s", service, key, value))
			}
		}
	}

	application := output(t, "bash", "-c", `source .ci/lib.sh; git show "$last_release:deploy/helm/application.yaml"`)
	return map[string][]string{
		"defaults":   nil,
		"every key":  everyKey,
		"every part": {everyPart, "--set=autoscaling.enabled=true,discovery=kubernetes"},
		"two files":  {"--values=" + yamlFile(t, application), file},
		"without reload": {file, "--set=reload.enabled=false,tls=insecure", "--set-json=settings.api_keys=[]",
			"--set=router.settings.fleet_auth=optional,presence.settings.fleet_auth=optional"},
		"own file": {file, "--set=edge.settings.config=/own/skein.yaml"},
		"flags": {file, "--set=edge.settings.max_connections=2000000,edge.resources.limits=null",
			"--set-string=settings.cluster=007",
			"--set-file=settings.namespaces=" + yamlFile(t, `- {topics: "b:{sub}", push: deny}`)},
	}
}

// drainHook matches the preStop hook of the edges of 0.15.0, whose job SIGTERM does.
var drainHook = regexp.MustCompile(` +lifecycle:\n +preStop:\n +httpGet: \{path: /drain.*\n`)

// configured returns the objects of a chart, without the files that it only copies from other folders.
func configured(t *testing.T, chart string, args []string) map[string]any {
	t.Helper()
	manifests := helm(t, slices.Concat([]string{"template", "skein", chart, "--set=image.tag=a"}, args)...)
	manifests = drainHook.ReplaceAllString(manifests, "")
	lines := slices.DeleteFunc(strings.Split(manifests, "\n"), func(line string) bool {
		return strings.Contains(line, "skein-mesh.io/config:") // the checksum of such a file
	})

	all := objects(t, strings.Join(lines, "\n"))
	for _, copied := range []string{"ConfigMap skein-haproxy", "ConfigMap skein-grafana", "PrometheusRule skein"} {
		delete(all, copied)
	}

	return all
}

// lost returns the paths of the values that after lacks, or has changed.
func lost(path string, before, after any) (paths []string) {
	switch before := before.(type) {
	case map[string]any:
		fields, _ := after.(map[string]any)
		for key, value := range before {
			paths = append(paths, lost(path+"/"+key, value, fields[key])...)
		}
	case []any:
		elements, _ := after.([]any)
		for _, value := range before {
			if !slices.ContainsFunc(elements, func(e any) bool { return lost("", value, e) == nil }) {
				paths = append(paths, fmt.Sprint(path, "/", value))
			}
		}
	default:
		if !reflect.DeepEqual(before, after) {
			paths = append(paths, path)
		}
	}

	return paths
}

func TestChartKeepsWhatReleasesPassed(t *testing.T) {
	t.Parallel()
	setups := usersValues(t)
	today := map[string]map[string]any{}
	for name, args := range setups {
		today[name] = configured(t, "deploy/helm/skein", args)
	}
	if lost("", today["two files"], today["defaults"]) == nil {
		t.Error("the comparison does not notice lost settings")
	}

	released, reused := releasedCharts(t, output(t, "bash", "-c", `source .ci/lib.sh; printf %s "$last_release"`))
	for name, args := range setups {
		if paths := lost("", configured(t, released, args), today[name]); paths != nil {
			t.Errorf("%s: an upgrade loses %q", name, paths)
		}
		if names := changed(configured(t, reused, args), today[name]); names != nil {
			t.Errorf("%s: --reuse-values changes %q", name, names)
		}
	}

	later := []string{"--set=router.image.tag=b,edgeGroups.green.image.tag=c"}
	if names := changed(configured(t, reused, later), configured(t, "deploy/helm/skein", later)); names != nil {
		t.Errorf("--reuse-values with later values changes %q", names)
	}
}
