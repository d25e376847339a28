//go:build e2e

package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/internal/browsers"
)

// dockerWithCompose is a program named docker that has the command compose, for scripts that run in their own shell.
// An operator aborts the rollout right before the command that contains ABORT_BEFORE.
const dockerWithCompose = `#!/bin/sh
[ "$1" = compose ] || exec /usr/bin/docker "$@"
shift
case $* in *"${ABORT_BEFORE:-no command}"*) $REAL_COMPOSE run --rm -T skein rollout abort --detach >&2 ;; esac
exec $REAL_COMPOSE "$@"
`

// throughDocker lets the script and scale call that program.
const throughDocker = `PATH=$PWD:$PATH REAL_COMPOSE=$COMPOSE COMPOSE="docker compose" `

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
		{"", "v2", "saved SKEIN_GROUP=green SKEIN_EDGE_TAG=v2", "2 green v2"},
		{"", "v3", "saved SKEIN_GROUP=blue SKEIN_EDGE_TAG=v3", "2 blue v3"},
	} {
		command := step.variable + " sh deploy.sh " + step.tag
		out, err := m.attempt(t.Context(), throughDocker+command)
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
	m.wantUpChangesNothing(t)
}

// wantUpChangesNothing checks that the result of a deployment survives the usual command.
func (m *machine) wantUpChangesNothing(t *testing.T) {
	t.Helper()
	before := m.run(t, edgeContainers)
	m.run(t, "docker compose up --detach --no-build")
	if after := m.run(t, edgeContainers); after != before {
		t.Errorf("docker compose up has replaced the edges\n%swith\n%s", before, after)
	}
}

const edgeContainers = `docker ps --all --filter name=edge --format '{{.ID}} {{.Image}}' | sort`

// shopRules is the app.yaml of a fleet without a backend. It takes two namespaces and options of the edges.
const shopRules = `x-rules: &rules
  SKEIN_NAMESPACES: '[{topics: "room:*", join: open, push: relay, %s}, {topics: "order:*", join: open, %s}]'
services:
  backend: {image: "skein-go-chat:local", profiles: [unused]}
  router: {environment: *rules}
  edge: {environment: {<<: *rules, %s}}
secrets: {backend_key: {file: "${SKEIN_BACKEND_KEY}"}, token_key: {file: "${SKEIN_TOKEN_KEY}"}}
`

// TestPipelineInAFolderOfInit gives the script greens that admit their clients, an empty fleet, and late aborts.
func TestPipelineInAFolderOfInit(t *testing.T) {
	t.Parallel()
	m := startReader(t)
	m.loadFleetImages(t)
	m.env = append(m.env, "COMPOSE="+currentCompose(), "SKEIN_REPLACE_TIMEOUT=300", "SKEIN_MAX_CLIENTS=1000",
		"SKEIN_ROUTER_COUNT=1", "SKEIN_PRESENCE_COUNT=1", "SKEIN_EDGE_COUNT=1", "SKEIN_DRAIN_COOLDOWN=2s")
	m.run(t, block(t, composePage, "deploy/compose/init"))
	m.dir = filepath.Join(m.home, "my-fleet")

	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const history, handler = "history: {size: 1000}", `push: handler, handler: "dns:///backend:50051", handler_calls: 8`
	good := fmt.Sprintf(shopRules, history, handler, "")
	with := func(option string) string { return fmt.Sprintf(shopRules, history, handler, option) }
	write("docker", dockerWithCompose)
	write("deploy.sh", block(t, blueGreenPage, "set -eu\ntag="))
	write("app.yaml", good)
	m.run(t, `sed -i 's/^SKEIN_CONNECT=.*/SKEIN_CONNECT=open/' .env
		docker tag skein-edge:local skein-edge:v2
		docker compose up --detach --no-build`)
	m.until(t, "docker compose run --rm -T skein rollout status | grep -E ' 1 +1 +0 '")

	deploy := func(name, app, variable string) (string, error) {
		write("app.yaml", app)
		out, err := m.attempt(t.Context(), throughDocker+variable+" sh deploy.sh v2")
		t.Logf("%s: failure %v:\n%s", name, err != nil, out)
		return out, err
	}
	blue := m.run(t, edgeContainers)
	wantFailure := func(name, app, variable, output string) {
		if out, err := deploy(name, app, variable); err == nil || !strings.Contains(out, output) {
			t.Fatalf("%s: want a failure with %q", name, output)
		}
		if got := m.run(t, edgeContainers+"; ! grep SKEIN_GROUP .env"); got != blue {
			t.Fatalf("%s: got the edges\n%swant\n%s", name, got, blue)
		}
	}

	wantFailure("no clients", with("SKEIN_CONNECT: token"), "", "could not tell")
	pages := browsers.Start(t, m.command(t.Context(), browsers.Command("127.0.0.1:4000", "room:1", 40)+" 2000"))

	for _, c := range []struct {
		name, app, variable, output string
		mostHarmed                  int
	}{
		{"small frames", with("SKEIN_MAX_FRAME_SIZE: 1KiB"), "", "compare its max_frame_size", 20},
		{"no handler", fmt.Sprintf(shopRules, history, "push: relay", ""), "", `["order:*"].handler`, 0},
		{"no history", fmt.Sprintf(shopRules, "", handler, ""), "", `["room:*"].history.size`, 0},
		{"another handler", strings.Replace(good, "50051", "50052", 1), "", `["order:*"].handler`, 0},
		{"no router", with(`SKEIN_ROUTERS: "127.0.0.1:1"`), "SKEIN_REPLACE_TIMEOUT=15", "scale: ", 0},
		{"an abort after the canary", good, "ABORT_BEFORE=--continue", "to green was aborted", -1},
		{"an abort after the rollout", good, "ABORT_BEFORE='rollout retire'", "blue is the chosen group", -1},
	} {
		wantFailure(c.name, c.app, c.variable, c.output)
		pages.Check(t, c.name, c.mostHarmed)
	}

	if _, err := deploy("a good version", good, ""); err != nil {
		t.Fatal(err)
	}
	if got := m.run(t, edgeContainers); strings.Count(got, "\n") != 1 || !strings.Contains(got, "skein-edge:v2") {
		t.Errorf("got the edges\n%swant one with the new image", got)
	}
	m.wantUpChangesNothing(t)
	pages.Check(t, "a good version", -1)
}
