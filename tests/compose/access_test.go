//go:build e2e

package compose

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// A value that Compose supplies would count as the user's decision about access.
func TestOnlyTheUserStatesTheRulesOfAFolder(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		for _, c := range []struct{ edit, variable, want string }{
			{"true", "SKEIN_CONNECT", "token"},
			{"sed -i s/^SKEIN_CONNECT=token/SKEIN_CONNECT=open/ .env", "SKEIN_CONNECT", "open"},
			{"sed -i /^SKEIN_CONNECT/d .env", "SKEIN_CONNECT", ""},
			{"sed -i '/^SKEIN_CONNECT/d; s/application.yaml/backend.yaml/' .env", "SKEIN_CONNECT", ""},
			{"sed -i s/SKEIN_NAMESPACES/UNUSED/ app.yaml", "SKEIN_NAMESPACES", ""},
		} {
			text, err := shell(t.TempDir(), initScript+"fleet >&2; cd fleet; "+c.edit+"; docker compose config")
			if got := parseProject(t, text, err).Services["edge"].Environment[c.variable]; got != c.want {
				t.Errorf("%s: edges have %s=%q, want %q", c.edit, c.variable, got, c.want)
			}
		}
	})
}

// TestUpgradeOfAFolder runs a folder that init of the last release has created.
func TestUpgradeOfAFolder(t *testing.T) {
	t.Parallel()
	released, err := exec.CommandContext(t.Context(), root+"/.ci/baselines").Output()
	if err != nil {
		t.Fatal("build the last release: ", err)
	}
	m := startMachine(t)
	m.importHAProxy(t)
	m.importBackend(t, "built-chat")
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_NOFILE=4096", "SKEIN_REPLACE_TIMEOUT=300", "COMPOSE="+currentCompose(),
		"DOCKER_BUILDKIT=0", "SKEIN_ROUTER_COUNT=1", "SKEIN_PRESENCE_COUNT=1", "SKEIN_EDGE_COUNT=1")
	const inFolder = "cd ../fleet; "
	const replace = inFolder + "../skein/deploy/compose/replace --build"

	m.useCheckout(t, strings.TrimSpace(string(released)), allPrograms...)
	m.run(t, "deploy/compose/init ../fleet; "+inFolder+`sed -i /^SKEIN_CONNECT/s/token/open/ .env
		docker compose build keys router presence edge chat
		docker compose up -d --no-build`)
	m.until(t, say)
	before := m.inventory(t)

	m.useCheckout(t, process.Root(), allPrograms...)
	out, err := m.attempt(t.Context(), replace)
	for _, want := range []string{"token_secrets", "failed for: edge. No container has changed"} {
		if err == nil || !strings.Contains(out, want) {
			t.Fatalf("got %v and\n%s\nwant a failure with %q", err, out, want)
		}
	}
	wantReplaced(t, before, m.inventory(t))

	m.run(t, "echo SKEIN_TOKEN_IS_SECRET=true >>../fleet/.env; "+replace+" router presence edge")
	wantReplaced(t, before, m.inventory(t), "router", "presence", "edge")
	m.until(t, say)
}

func TestOneServerStartsClosed(t *testing.T) {
	t.Parallel()
	m := startMachine(t)
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_NOFILE=4096", "COMPOSE="+currentCompose(), "DOCKER_BUILDKIT=0")
	const compose = "docker compose -f deploy/compose/one-server.yaml "

	m.useCheckout(t, process.Root(), "skein")
	m.run(t, compose+"run --build --rm skein serve check")
	m.run(t, compose+"up --build --detach --wait")
	m.until(t, say+" 2>&1 | grep 'unmatched topic'")
	m.run(t, `if curl -sS http://127.0.0.1:5002/v1/publish -d '{"topic": "a", "event": "b"}'; then exit 1; fi`)
}
