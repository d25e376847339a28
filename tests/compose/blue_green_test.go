//go:build e2e

package compose

import (
	"regexp"
	"strings"
	"testing"
)

const blueGreenPage = "docs/blue-green.md"

// startGroups returns a machine with a running fleet, whose edges have an option from a user's env_file. The
// session has the function skein.
func startGroups(t *testing.T, variables ...string) *machine {
	t.Helper()
	m := startReader(t)
	m.loadFleetImages(t)
	m.env = append(m.env, "DOCKER_BUILDKIT=0", "SKEIN_REPLACE_TIMEOUT=300", "SKEIN_ROUTER_COUNT=1",
		"SKEIN_PRESENCE_COUNT=1", "SKEIN_DRAIN_COOLDOWN=2s")
	m.env = append(m.env, variables...)

	m.paste(t, block(t, blueGreenPage, "export COMPOSE_FILE"))
	m.paste(t, `export COMPOSE_FILE=$COMPOSE_FILE:mine.yaml
		echo SKEIN_MAX_JOINS=77 >edge.env
		echo "services: {edge: {env_file: $PWD/edge.env}}" >mine.yaml
		rm -r bin; echo 'FROM skein-edge:local' >deploy/docker/Dockerfile
		docker compose up -d --no-build`)
	return m
}

// wantEdges compares the edges that have the user's option with a text such as "2 blue local 1 green v2".
func (m *machine) wantEdges(t *testing.T, want string) {
	t.Helper()
	got := m.run(t, `docker inspect --format '{{join .Config.Env " " | printf "%q"}} {{.Config.Image}}' \
		$(docker ps -aq --filter name=edge) | grep SKEIN_MAX_JOINS=77 |
		sed -E 's/.*SKEIN_GROUP=?([a-z]*).*skein-edge:/\1 /; s/.*skein-edge://; s/^ //' | sort | uniq -c | xargs`)
	if got = strings.TrimSpace(got); got != want {
		t.Fatalf("got the edges %q, want %q", got, want)
	}
}

// TestBlueGreenPage follows the page under traffic: to green, back, to green again, and then to a new blue.
func TestBlueGreenPage(t *testing.T) {
	t.Parallel()
	m := startGroups(t, "COMPOSE="+currentCompose())
	follow := func(beginning string) { t.Log(tail(m.paste(t, block(t, blueGreenPage, beginning)), 4)) }

	m.openClients(t)
	follow("SKEIN_EDGE_TAG=v2")
	m.wantEdges(t, "3 green v2 3 local")
	follow("skein verify")

	out, err := m.attempt(t.Context(), "deploy/compose/scale --remove blue")
	if err == nil || !strings.Contains(out, "blue still has 300 of 30") {
		t.Fatalf("got %v and %q, want a refusal to remove the group that serves", err, out)
	}

	for _, rollout := range []string{"skein rollout --from blue", "skein rollout abort", "skein rollout --from blue"} {
		follow(rollout)
		m.awaitBalance(t, 3)
		t.Log(m.run(t, "skein rollout status"))
	}
	follow("export SKEIN_GROUP=green")
	m.wantEdges(t, "3 green v2")

	follow("SKEIN_EDGE_TAG=v3")
	m.wantEdges(t, "3 blue v3")
	m.closeClients(t, 4*readmeClients)
}

// TestScriptsRespectGroups makes an operator's mistakes. Each step continues with the fleet of the one before.
func TestScriptsRespectGroups(t *testing.T) {
	t.Parallel()
	m := startGroups(t, "SKEIN_EDGE_COUNT=1", "SKEIN_GROUP=blue", "SKEIN_DRAIN_DELAY=0s")
	m.paste(t, "export PATH=$PWD/deploy/compose:$PATH")

	const blue, both = "1 blue local", "1 blue local 1 green v2"
	for _, step := range []struct {
		script string
		fails  bool
		output string // a regular expression
		edges  string
	}{
		{"replace presence", false, "now up to date: presence\n$", blue},
		{"SKEIN_GROUP=red replace edge", false, "from the group blue to red", "1 red local"},
		{"replace edge", false, "from the group red to blue", blue},
		{"scale --remove blue", true, "the only group", blue},
		{"scale --remove green", true, "no edge is in the group green", blue},
		{"scale --add blue", true, "running already", blue},
		{"SKEIN_EDGE_COUNT=0 scale", true, "at least one edge", blue},
		{"SKEIN_EDGE_COUNT=2 SKEIN_LOG_LEVEL=loud scale --add green", true, "is not debug", blue},
		{"SKEIN_EDGE_TAG=v2 scale --build --add green", false, "group green: 1", both},
		{"SKEIN_GROUP=green SKEIN_EDGE_COUNT=2 scale", true, "skein-edge:v2.*\n.*Set SKEIN_EDGE_TAG", both},
		{
			`printf 'FROM skein-edge:local\nLABEL built=again' | docker build -t skein-edge:v2 -
			SKEIN_GROUP=green SKEIN_EDGE_TAG=v2 SKEIN_EDGE_COUNT=2 scale`, true, "built or pulled again", both,
		},
		{"SKEIN_EDGE_COUNT=2 scale", false, "started .* in the group blue", "2 blue local 1 green v2"},
		{"scale", false, "removing .* in the group blue", both},
		{"SKEIN_GROUP= scale", true, "running groups are: blue green", both},
		{"SKEIN_GROUP= replace", true, "running groups are: blue green", both},
		{
			"echo >>deploy/haproxy/http.cfg; SKEIN_EDGE_COUNT=5 replace", false,
			"balancer has not restarted since .*http.cfg.*\n.*edge keeps its count of 1.*\n.*green are left alone\n$",
			both,
		},
		{"replace balancer", false, "now up to date: balancer\n$", both},
		{block(t, blueGreenPage, "deploy/compose/scale --remove green"), false, "removed the group green", blue},
		{"SKEIN_GROUP=green replace edge", true, "add --all-groups", blue},
		{"SKEIN_GROUP= replace --all-groups edge", false, "now up to date: edge", "1 local"},
		{"SKEIN_GROUP= SKEIN_EDGE_TAG=v2 SKEIN_EDGE_COUNT=2 scale", false, "started .*edge:v2", "1 local 1 v2"},
		{"SKEIN_GROUP= scale", false, "removing .*edge:v2", "1 local"},
		{"scale --add blue", true, "add green instead", "1 local"},
		{"scale --remove blue", true, "the only group", "1 local"},
		{"SKEIN_GROUP= scale -f deploy/compose/compose.yaml -f deploy/compose/valkey.yaml", true, "mine.yaml", "1 local"},
	} {
		out, err := m.attempt(t.Context(), step.script)
		if (err != nil) != step.fails || !regexp.MustCompile(step.output).MatchString(out) {
			t.Errorf("%s: got %v and\n%s\nwant failure %v, and %q", step.script, err, out, step.fails, step.output)
		}
		m.wantEdges(t, step.edges)
	}
}
