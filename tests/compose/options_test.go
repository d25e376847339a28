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
		for name, s := range config("compose.yaml -f backend.yaml") { // another test compares it with application.yaml
			if s.Environment["SKEIN_API_KEYS"] == "given" {
				t.Errorf("backend.yaml gives the routers their own keys, but %s has those of .env", name)
			}
		}
		if got := config("develop/compose.yaml")["edge"].Environment["SKEIN_CHECK_ORIGIN"]; got != "given" {
			t.Errorf("the fleet for development has SKEIN_CHECK_ORIGIN=%q, want given", got)
		}
	})
}
