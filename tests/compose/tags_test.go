//go:build e2e

package compose

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestEachServiceHasItsOwnTag(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		for _, c := range []struct{ variables, router, presence, edge string }{
			{"", "local", "local", "local"},
			{"SKEIN_TAG=1.0 SKEIN_ROUTER_TAG=2.0 SKEIN_EDGE_TAG=", "2.0", "1.0", "1.0"},
			{"SKEIN_PRESENCE_TAG=a SKEIN_EDGE_TAG=b", "local", "a", "b"},
		} {
			text, err := shell(process.Root()+"/deploy/compose", c.variables+" docker compose -f compose.yaml config")
			services := parseProject(t, text, err).Services
			for name, tag := range map[string]string{"router": c.router, "presence": c.presence, "edge": c.edge} {
				got := services[name]
				if got.Image != "skein-"+name+":"+tag || got.Build == nil || got.Build.Args["VERSION"] != tag {
					t.Errorf("with %q: got %s and %v, want the tag %s", c.variables, got.Image, got.Build, tag)
				}
			}
		}
	})
}

func TestFileForSitesNeedsNoOtherFile(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		text, err := shell(t.TempDir(), `cp "$ROOT/deploy/compose/sites.yaml" .
			SKEIN_TAG=1.0 docker compose -f sites.yaml config`)
		if got := parseProject(t, text, err).Services["eu-router"].Image; got != "skein-router:1.0" {
			t.Errorf("got the image %q, want skein-router:1.0", got)
		}
	})
}

func TestAnotherProjectCanIncludeTheFleet(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), process.Root()+"/.ci/tool", "docker-compose", "-f", "-", "config")
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	cmd.Env = append(cmd.Environ(), "SKEIN_ROUTER_TAG=own")
	cmd.Stdin = strings.NewReader(fmt.Sprintf("include: [%q]", process.Root()+"/deploy/compose/compose.yaml"))
	text, err := cmd.Output()
	if got := parseProject(t, string(text), err).Services["router"].Image; got != "skein-router:own" {
		t.Errorf("got the image %q, want skein-router:own", got)
	}
}
