//go:build e2e

package compose

import (
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestEachServiceHasItsOwnTag(t *testing.T) {
	t.Parallel()
	withBothVersions(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		for _, c := range []struct{ variables, router, presence, edge string }{
			{"", "local", "local", "local"},
			{"SKEIN_TAG=1.0 SKEIN_ROUTER_TAG=2.0 SKEIN_EDGE_TAG=", "2.0", "1.0", "1.0"},
			{"SKEIN_PRESENCE_TAG=a SKEIN_EDGE_TAG=b", "local", "a", "b"},
		} {
			for file, prefix := range map[string]string{"compose.yaml": "", "sites.yaml": "eu-"} {
				text, err := shell(process.Root()+"/deploy/compose", c.variables+" docker compose -f "+file+" config")
				services := parseProject(t, text, err).Services
				for name, tag := range map[string]string{"router": c.router, "presence": c.presence, "edge": c.edge} {
					got := services[prefix+name]
					if got.Image != "skein-"+name+":"+tag || got.Build == nil || got.Build.Args["VERSION"] != tag {
						t.Errorf("%s with %q: got %s and %v, want the tag %s", file, c.variables, got.Image, got.Build, tag)
					}
				}
			}
		}
	})
}
