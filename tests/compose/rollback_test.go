//go:build e2e

package compose

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestRollback follows docs/upgrading.md: the script and the files of this checkout return to the images of the
// last release.
func TestRollback(t *testing.T) {
	t.Parallel()
	released, err := exec.CommandContext(t.Context(), root+"/.ci/baselines").Output()
	if err != nil {
		t.Fatal("build the last release: ", err)
	}
	const files = " -f deploy/compose/compose.yaml -f deploy/compose/valkey.yaml "
	const compose = "docker compose" + files
	m := startMachine(t)
	m.importHAProxy(t)
	m.importValkey(t)
	m.importBackend(t, "built-chat")
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_NOFILE=4096", "SKEIN_REPLACE_TIMEOUT=300", "COMPOSE="+currentCompose(),
		"DOCKER_BUILDKIT=0", "SKEIN_ROUTER_COUNT=1", "SKEIN_PRESENCE_COUNT=1", "SKEIN_EDGE_COUNT=1")
	for tag, folder := range map[string]string{"earlier": strings.TrimSpace(string(released)), "local": process.Root()} {
		m.useCheckout(t, folder, allPrograms...)
		m.run(t, "SKEIN_TAG="+tag+" "+compose+"build keys router presence edge chat")
	}
	m.useCheckout(t, process.Root())
	m.run(t, compose+"up -d --no-build")
	m.run(t, "SKEIN_TAG=earlier deploy/compose/replace"+files)
	if images := m.run(t, "docker ps --format '{{.Image}}'"); strings.Contains(images, ":local") {
		t.Errorf("got the images\n%swant only those of the last release", images)
	}
	m.until(t, say)
}
