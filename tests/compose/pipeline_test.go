//go:build e2e

package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/internal/browsers"
)

// dockerWithCompose is a program named docker that has the command compose, for scripts that run in their own shell.
const dockerWithCompose = `#!/bin/sh
[ "$1" = compose ] || exec /usr/bin/docker "$@"
shift
exec $COMPOSE "$@"
`

// TestPipeline runs the script of the page in a fleet without groups: for two bad versions, and then two good ones.
func TestPipeline(t *testing.T) {
	t.Parallel()
	m := startGroups(t, "COMPOSE="+currentCompose(), "SKEIN_EDGE_COUNT=2")
	for name, text := range map[string]string{
		"docker":     dockerWithCompose,
		"deploy.sh":  block(t, blueGreenPage, "set -eu\ntag="),
		"lacks.yaml": `services: {edge: {environment: {SKEIN_NAMESPACES: '[{topics: a, join: open, push: deny}]'}}}`,
	} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	m.run(t, "for tag in bad v2 v3; do docker tag skein-edge:local skein-edge:$tag; done")
	m.until(t, "curl -fsS "+demoPage)
	pages := browsers.Start(t, m.command(t.Context(), browsers.Command("127.0.0.1:4000", "demo:1", readmeClients)))

	for _, step := range []struct {
		variable, tag string
		output, edges string
	}{
		{"SKEIN_CHECK_ORIGIN=https://staging.example", "bad", "compare its check_origin with blue", "2 local"},
		{"COMPOSE_FILE=$COMPOSE_FILE:lacks.yaml", "bad", "compare its namespaces with blue", "2 local"},
		{"", "v2", "set SKEIN_GROUP=green SKEIN_EDGE_TAG=v2", "2 green v2"},
		{"", "v3", "set SKEIN_GROUP=blue SKEIN_EDGE_TAG=v3", "2 blue v3"},
	} {
		command := step.variable + " sh deploy.sh " + step.tag
		out, err := m.attempt(t.Context(), "PATH=$PWD:$PATH "+command)
		t.Logf("%s:\n%s", command, out)
		if (err != nil) != (step.tag == "bad") || !strings.Contains(out, step.output) {
			t.Fatalf("got %v, want %q, and a failure only for a bad version", err, step.output)
		}

		m.wantEdges(t, step.edges)
		mostHarmed := -1 // the load of this machine decides how long a healthy reconnect takes
		if step.tag == "bad" {
			mostHarmed = 20
		}
		pages.Check(t, command, mostHarmed)
	}
}
