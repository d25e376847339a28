//go:build e2e

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// everyPart enables all that the chart can create.
const everyPart = "--set=outbox.enabled=true,haproxy.enabled=true,monitoring.enabled=true,tls=cert-manager"

// otherValues has a value other than the default for each key of a service.
var otherValues = map[string]string{
	"image": `{"tag": "fix-1"}`, "haproxy.image": `"haproxy:3.3"`, "enabled": "false", "replicas": "7",
	"drainDelay": "45", "drainSpread": "9", "settings": `{"log_level": "debug", "log_format": "text"}`,
	"env": `[{"name": "A", "value": "b"}]`, "secrets": `["own"]`, "volumes": `[{"name": "own", "emptyDir": {}}]`,
	"volumeMounts": `[{"name": "own", "mountPath": "/own"}]`, "resources": `{"limits": {"cpu": 3}}`,
	"pod": `{"priorityClassName": "high"}`, "service": `{"type": "NodePort"}`, "maxClients": "7",
	"trustedProxies": `["10.0.0.0/8"]`, "trustedHops": "2", "clusterDomain": `"own.local"`,
}

// affected returns the services whose pods, Jobs or ConfigMaps differ.
func affected(before, after map[string]any) []string {
	pattern := regexp.MustCompile(`^(?:Deployment|Job|ConfigMap) skein-(?:check-)?([a-z]+)`)
	var names []string
	for _, object := range changed(before, after) {
		if match := pattern.FindStringSubmatch(object); match != nil {
			names = append(names, match[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// keysOfService returns the keys that the schema of the chart allows below a service.
func keysOfService(t *testing.T, service string) []string {
	t.Helper()
	type node struct{ Properties, Definitions map[string]node }
	var schema node
	text := read(t, filepath.Join(root, "deploy/helm/skein/values.schema.json"))
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		t.Fatal(err)
	}
	keys := schema.Properties[service].Properties
	if keys == nil {
		keys = schema.Definitions["member"].Properties
	}
	return slices.Sorted(maps.Keys(keys))
}

func TestEachValueOfAServiceChangesNoOtherService(t *testing.T) {
	t.Parallel()
	chart := []string{"template", "skein", "deploy/helm/skein", "--values=deploy/helm/application.yaml",
		"--values", yamlFile(t, `{outbox: {enabled: true}, monitoring: {enabled: true}, tls: cert-manager,
			haproxy: {enabled: true, trustedProxies: ["::1"]}}`)}
	installed := objects(t, helm(t, chart...))
	for _, service := range []string{"edge", "router", "presence", "outbox", "haproxy"} {
		for _, key := range keysOfService(t, service) {
			value, ok := otherValues[service+"."+key]
			if !ok {
				value = otherValues[key]
			}
			setting := fmt.Sprintf("%s.%s=%s", service, key, value)
			after := objects(t, helm(t, append(slices.Clone(chart), "--set-json", setting)...))
			others := slices.DeleteFunc(affected(installed, after), func(s string) bool { return s == service })
			if len(others) > 0 || len(changed(installed, after)) == 0 {
				t.Errorf("%s changes %q, want only objects of %s", setting, changed(installed, after), service)
			}
		}
	}
}

// TestEachOptionOfAServiceChangesNoOtherService sets all options at once, except those that both sides must share.
func TestEachOptionOfAServiceChangesNoOtherService(t *testing.T) {
	t.Parallel()
	for _, reload := range []string{"--set=reload.enabled=true", "--set=reload.enabled=false"} {
		chart := []string{"template", "skein", "deploy/helm/skein", everyPart, reload}
		installed := objects(t, helm(t, chart...))
		check := func(service string, settings map[string]any, want ...string) {
			values := yamlFile(t, map[string]any{service: map[string]any{"settings": settings}})
			got := affected(installed, objects(t, helm(t, append(slices.Clone(chart), "--values", values)...)))
			if !slices.Equal(got, want) {
				t.Errorf("%s: the options %v of %s change %q, want %q", reload, settings, service, got, want)
			}
		}
		for _, service := range services {
			settings := sampleSettings(t, "skein-"+service, 0)
			// The chart rejects the last ones: HAProxy needs these ports, and sends plain HTTP.
			for _, option := range []string{"cluster", "proxy-protocol", "admin", "agent", "public-tls-cert"} {
				delete(settings, option)
			}
			check(service, settings, service)
		}
		check("router", map[string]any{"cluster": "blue"}, "edge", "router")
		check("edge", map[string]any{"proxy_protocol": true}, "edge", "haproxy")
	}
}

func TestTagOfAServiceDefaultsToTheCommonOne(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`image: {tag: a}`: "skein-edge:a skein-router:a skein-presence:a skein:a",
		`{image: {prefix: r/, tag: a}, router: {image: {tag: b}}, edge: {image: null}}`: "r/skein-edge:a " +
			"r/skein-router:b r/skein-presence:a r/skein:a",
		`{edge: {image: {tag: b}}, presence: {image: {tag: c}}, outbox: {image: {tag: d}}}`: "skein-edge:b " +
			"skein-router:" + number(t) + " skein-presence:c skein:d",
	} {
		var f fleet
		manifests := helm(t, "template", "skein", "deploy/helm/skein", "--set=outbox.enabled=true", "-f", yamlFile(t, values))
		f.decode(t, strings.TrimPrefix(manifests, "---\n"))
		var images []string
		for _, service := range []string{"edge", "router", "presence", "outbox"} {
			images = append(images, f.deployments["skein-"+service].Spec.Template.Spec.Containers[0].Image)
		}
		if got := strings.Join(images, " "); got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

// rendering makes the commands of the manual write manifests instead of applying them.
const rendering = `set -eu
helm() {
  shift
  [ "$1" != --install ] || shift
  "$TOOL" helm template "$1" "$PWD/$2" "$3" "$4" "$5" "$PWD/$6"
}
kubectl() { [ "$1" != apply ] || "$TOOL" kustomize build "$PWD/$3"; }
`

// TestUpdateOneServiceInKubernetes installs a fleet and updates its routers, with the commands of the manual.
func TestUpdateOneServiceInKubernetes(t *testing.T) {
	t.Parallel()
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	for install, update := range map[string]string{"cat >values.yaml": "echo 'router", "mkdir -p fleet": "sed"} {
		dir := t.TempDir()
		if err := os.Symlink(checkout, filepath.Join(dir, "skein")); err != nil {
			t.Fatal(err)
		}
		follow := func(page, beginning string) string {
			pattern := regexp.MustCompile("(?s)```sh\n(" + regexp.QuoteMeta(beginning) + ".*?)```")
			block := pattern.FindStringSubmatch(read(t, filepath.Join(root, "docs", page)))
			if block == nil {
				t.Fatalf("%s has no commands that begin with %q", page, beginning)
			}
			cmd := exec.CommandContext(t.Context(), "sh", "-c", rendering+block[1])
			var stderr strings.Builder
			cmd.Dir, cmd.Stderr = dir, &stderr
			cmd.Env = append(cmd.Environ(), "TOOL="+checkout+"/.ci/tool")
			out, err := cmd.Output()
			if err != nil {
				t.Fatalf("%v\n%s%s", err, block[1], &stderr)
			}
			return string(out)
		}
		before, after := follow("kubernetes.md", install), follow("update-one-service.md", update)
		got := changed(objects(t, before), objects(t, after))
		got = slices.DeleteFunc(got, func(name string) bool { return name == "Job skein-check-router" })
		if !slices.Equal(got, []string{"Deployment skein-router"}) ||
			!strings.Contains(after, "image: registry.example/skein-router:fix-1\n") {
			t.Errorf("%q changes %q, want only the image of the routers", update, got)
		}
	}
}

// TestUnitsRestartAlone looks for the dependencies along which systemd passes a stop or a restart.
func TestUnitsRestartAlone(t *testing.T) {
	t.Parallel()
	coupling := regexp.MustCompile(`(?m)^(Requires|Requisite|BindsTo|PartOf|Conflicts|\w*Propagate\w*)=.*`)
	for _, service := range services {
		if line := coupling.FindString(read(t, filepath.Join(root, "deploy/systemd/skein-"+service+".service"))); line != "" {
			t.Errorf("the unit of %s has %s", service, line)
		}
	}
}

// skein doctor can only report a setting on the wrong service if it reaches the process.
func TestSettingOfTheWrongServiceReachesIt(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]bool{
		"router.settings.connect=token": true, "presence.settings.check_origin=//a.example": true,
		"settings.connect=token": false, "edge.settings.connect=token": false,
	} {
		manifests := helm(t, "template", "skein", "deploy/helm/skein", "--set="+values)
		got := strings.Contains(manifests, "SKEIN_CONNECT") || strings.Contains(manifests, "SKEIN_CHECK_ORIGIN")
		if got != want {
			t.Errorf("%s becomes a variable: got %t, want %t", values, got, want)
		}
	}
}
