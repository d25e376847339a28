//go:build e2e

package compose

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const folder = root + "/deploy/compose"

// TestComposeFileIsValid checks the complete compose files, including the services whose
// images need a registry.
func TestComposeFileIsValid(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), root+"/.ci/tool", "docker-compose", "--file", folder+"/compose.yaml",
		"--profile", "observability", "--profile", "tools", "--profile", "outbox", "config", "--services")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if out, err := exec.CommandContext(t.Context(), root+"/.ci/tool", "docker-compose", "--file", folder+"/sites.yaml", "config", "--quiet").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	got := strings.Fields(string(out))
	slices.Sort(got)
	want := []string{
		"balancer", "chat", "collector", "dashboard", "edge", "grafana", "jaeger", "keys", "keys-edge", "keys-presence",
		"keys-router", "outbox", "presence", "prometheus", "router", "skein",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVariablesSetTheNumbersOfContainers(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), root+"/.ci/tool", "docker-compose", "--file", folder+"/compose.yaml", "config")
	cmd.Env = append(os.Environ(), "SKEIN_EDGE_COUNT=7", "SKEIN_ROUTER_COUNT=5", "SKEIN_PRESENCE_COUNT=4")
	out, err := cmd.Output()
	if got := regexp.MustCompile(`scale: \d+`).FindAllString(string(out), -1); err != nil || !slices.Equal(got, []string{"scale: 7", "scale: 4", "scale: 5"}) {
		t.Errorf("edge, presence and router have %q (%v)", got, err)
	}
}

// mount matches volumes with files of the repository.
var mount = regexp.MustCompile(`(?m)^ +- (\.[^:]+):(/[^:]+):ro$`)

// TestObservabilityIsValid checks the files for Prometheus and Grafana, at the paths in
// their containers.
func TestObservabilityIsValid(t *testing.T) {
	t.Parallel()
	dir, mounted := t.TempDir(), map[string]bool{}
	compose, err := os.ReadFile(folder + "/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range mount.FindAllStringSubmatch(string(compose), -1) {
		text, err := os.ReadFile(filepath.Join(folder, found[1]))
		if err != nil {
			t.Error(err) // otherwise, the engine would create a folder with this name
			continue
		}
		mounted[found[2]] = true
		to := filepath.Join(dir, found[2])
		if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "promtool", "check", "config", dir+"/etc/prometheus/prometheus.yml").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "rules found") {
		t.Errorf("%v: %s", err, out)
	}
	dashboards, err := os.ReadFile(dir + "/etc/grafana/provisioning/dashboards/skein.yaml")
	if err != nil || !strings.Contains(string(dashboards), "path: /etc/grafana/dashboards}") || !mounted["/etc/grafana/dashboards/skein.json"] {
		t.Errorf("Grafana does not find the dashboard: %v, %s, %v", err, dashboards, mounted)
	}
}
