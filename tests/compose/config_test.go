//go:build e2e

package compose

import (
	"os"
	"os/exec"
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

// TestObservabilityIsValid checks the files for Prometheus and Grafana, at the paths in their containers.
func TestObservabilityIsValid(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		text, err := shell(t.TempDir(), newProject+"docker compose --profile observability config")
		services := parseProject(t, text, err).Services

		prometheus := services["prometheus"]
		file := prometheus.onHost("", strings.TrimPrefix(prometheus.Command[0], "--config.file="))
		out, err := exec.CommandContext(t.Context(), "promtool", "check", "config", file).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "rules found") {
			t.Errorf("%v: %s", err, out)
		}

		for path, want := range map[string]string{
			"/etc/grafana/provisioning/datasources/skein.yaml": "http://prometheus:9090",
			"/etc/grafana/provisioning/dashboards/skein.yaml":  "path: /etc/grafana/dashboards}",
			"/etc/grafana/dashboards/dashboard.json":           `"panels"`,
		} {
			got, err := os.ReadFile(services["grafana"].onHost("", path))
			if !strings.Contains(string(got), want) {
				t.Errorf("Grafana's %s lacks %s: %v", path, want, err)
			}
		}
	})
}

// The mount of a single file keeps the old one when an editor replaces it.
func TestEveryMountIsAFolder(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		const supplied = `cd "$ROOT/deploy/compose"; COMPOSE_FILE=`
		for _, script := range []string{
			newProject + "COMPOSE_FILE=compose.yaml:skein/valkey.yaml:skein/laptop.yaml",
			supplied + "compose.yaml:valkey.yaml", supplied + "one-server.yaml", supplied + "sites.yaml",
		} {
			text, err := shell(t.TempDir(), script+" docker compose --profile '*' config")
			p := parseProject(t, text, err)
			if len(p.Secrets) > 0 {
				t.Errorf("%s: Compose mounts the secrets %v as single files", script, p.Secrets)
			}

			for name, s := range p.Services {
				for _, source := range s.binds() {
					if info, err := os.Stat(source); err != nil || !info.IsDir() {
						t.Errorf("%s: %s mounts %s, want a folder: %v", script, name, source, err)
					}
				}
			}
		}

		out, err := shell(t.TempDir(), supplied+"compose.yaml SKEIN_SECRET=/own.yaml docker compose config")
		if err == nil || !strings.Contains(strings.ToUpper(out), "SKEIN_SECRETS, A FOLDER") {
			t.Errorf("got %v and %q, want an error instead of the public key", err, out)
		}
	})
}

// binds returns the paths of this machine that a service mounts.
func (s service) binds() (sources []string) {
	for _, v := range s.Volumes {
		if v.Type == "bind" {
			sources = append(sources, v.Source)
		}
	}
	return sources
}
