//go:build e2e

package compose

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/tests/process"
)

// setByFiles matches the options that a container does not take from .env: addresses, ids, paths and namespaces.
var setByFiles = regexp.MustCompile(`^(id|listen|admin|agent|routers|join|http|advertise|revision|site|bridge)$` +
	`|^(insecure|fleet_auth|namespaces|watch_config|token_keys|token_secrets)$` +
	`|^(grpc|gossip|tls|public_tls|proxy|dashboard|kubernetes)(_|$)` +
	`|_(file|ca)$`)

// optionsOfServices returns the names of the options of each service.
func optionsOfServices(t *testing.T) (options map[string]map[string]any) {
	t.Helper()
	text, err := os.ReadFile(root + "/deploy/helm/skein/files/options.yaml")
	if err != nil || yaml.Unmarshal(text, &options) != nil {
		t.Fatal("read the list of options: ", err)
	}
	return options
}

func variableOf(option string) string { return "SKEIN_" + strings.ToUpper(option) }

func TestOptionsInEnvFileReachTheirServices(t *testing.T) {
	t.Parallel()
	options := optionsOfServices(t)
	services, env := []string{"edge", "router", "presence"}, "SKEIN_ROUTER_TAG=own\n"
	for _, service := range services {
		for option := range options[service] {
			env += variableOf(option) + "=given\n"
		}
	}
	file := filepath.Join(t.TempDir(), ".env")
	if err := os.WriteFile(file, []byte(env), 0o600); err != nil {
		t.Fatal(err)
	}
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		config := func(name string) map[string]service {
			text, err := shell(process.Root()+"/deploy/compose", "docker compose --env-file "+file+" -f "+name+" config")
			return parseProject(t, text, err).Services
		}
		fleet := config("compose.yaml")
		for _, service := range services {
			for option := range options[service] {
				if got := fleet[service].Environment[variableOf(option)]; (got == "given") == setByFiles.MatchString(option) {
					t.Errorf("%s has %s=%s", service, variableOf(option), got)
				}
			}
		}
		if got := fleet["router"].Environment["SKEIN_CHECK_ORIGIN"]; got != "" {
			t.Errorf("an option of the edges would restart the routers: got %q", got)
		}
	})
}

func TestVariablesReachTheServices(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		const config = " docker compose -f compose.yaml --profile observability --profile outbox config"
		for _, c := range []struct{ setting, variable, want string }{
			{"", "OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4317#optional"},
			{"OTEL_EXPORTER_OTLP_ENDPOINT=http://own:4318", "OTEL_EXPORTER_OTLP_ENDPOINT", "http://own:4318"},
			{"OTEL_TRACES_SAMPLER=always_on", "OTEL_TRACES_SAMPLER", "always_on"},
			{"SKEIN_TRACE_RATIO=0.5", "SKEIN_TRACE_RATIO", "0.5"},
		} {
			text, err := shell(process.Root()+"/deploy/compose", c.setting+config)
			p := parseProject(t, text, err)
			for _, name := range []string{"router", "presence", "edge", "outbox"} {
				if got := p.Services[name].Environment[c.variable]; got != c.want {
					t.Errorf("%s of %s: got %q, want %q", c.variable, name, got, c.want)
				}
			}
		}
	})
}
