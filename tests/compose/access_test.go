//go:build e2e

package compose

import (
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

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
