//go:build e2e

package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// passersPerStep is the least number of new clients by which a step is judged.
const passersPerStep = 200

// deployment is a fleet with the 300 clients of the README, through which other clients pass all the time.
type deployment struct {
	*machine

	passers string            // the file with their edges
	groups  map[string]string // by the id of each edge that has run
}

func startDeployment(t *testing.T) *deployment {
	t.Helper()
	m := startGroups(t, "COMPOSE="+currentCompose(), "SKEIN_GROUP=blue", "SKEIN_EDGE_COUNT=2")
	m.paste(t, "export PATH=$PWD/deploy/compose:$PATH")
	m.until(t, "curl -fsS "+demoPage)
	m.openClients(t)

	d := &deployment{machine: m, passers: filepath.Join(m.home, "passers"), groups: map[string]string{}}
	m.serve(t, `node "$ROOT/tests/compose/passers.mjs" ws://127.0.0.1:4000/socket | tee `+d.passers, "edge-")
	return d
}

// passed returns a line for each client that has passed so far.
func (d *deployment) passed(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(d.passers)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	return lines[:len(lines)-1]
}

// query decodes the result of a command of skein.
func (d *deployment) query(t *testing.T, command string, into any) {
	t.Helper()
	out := d.until(t, "skein "+command+" --output json 2>/dev/null")
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// step runs a script. From its beginning, new clients must reach the chosen group.
func (d *deployment) step(t *testing.T, name, chosen, script string) {
	t.Helper()
	first := len(d.passed(t))
	d.run(t, script)
	last := len(d.passed(t)) + passersPerStep
	eventually(t, patience, "clients pass", func() error {
		if missing := last - len(d.passed(t)); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})

	var status struct {
		Plan struct {
			Edges []struct{ Edge, Group string }
		}
	}
	d.query(t, "rebalance status", &status)
	for _, e := range status.Plan.Edges {
		d.groups[e.Edge] = e.Group
	}

	lines := d.passed(t)[first:last]
	astray, where := 0, map[string]int{}
	for _, line := range lines {
		if d.groups[line] != chosen {
			astray++
			where[line]++
		}
	}
	t.Logf("%s: %d of %d new clients did not reach %s: %v", name, astray, len(lines), chosen, where)
	if astray*100 > len(lines)*3 {
		t.Errorf("%s: want at most 3%%", name)
	}
}

// moved returns how many clients the running edges have moved.
func (d *deployment) moved(t *testing.T) (sum int) {
	t.Helper()
	var status struct{ Groups []struct{ Moved int } }
	d.query(t, "rollout status", &status)
	for _, g := range status.Groups {
		sum += g.Moved
	}
	return sum
}

// move runs a command that moves all clients to a group.
func (d *deployment) move(t *testing.T, name, chosen, command string) {
	t.Helper()
	before := d.moved(t)
	t.Log(tail(d.run(t, command), 3))
	d.step(t, name, chosen, "true")

	moves := d.moved(t) - before
	t.Logf("%s: %d moves for %d clients", name, moves, readmeClients)
	if moves < readmeClients || moves > readmeClients*105/100 {
		t.Errorf("%s: want 1 to 1.05 moves for each client", name)
	}
}

// TestBadGreenGetsNoClients tries a bad version, rolls it out, rejects it, and then deploys a good one.
func TestBadGreenGetsNoClients(t *testing.T) {
	t.Parallel()
	d := startDeployment(t)

	d.step(t, "green starts", "blue", "SKEIN_EDGE_TAG=bad scale --build --add green")
	d.step(t, "30 testers use it", "blue", `docker compose run -d --name testers skein verify --subscribers 30 \
			--edge "$(scale --addresses green)" --topics 1 --topic-prefix demo:try --via grpc --rate 1 --duration 1h
		until docker logs testers 2>&1 | grep 'All clients have joined'; do sleep 1; done`)
	d.run(t, "docker rm --force testers")

	d.move(t, "its rollout", "green", "skein rollout --from blue --to green")
	d.move(t, "the abort", "blue", "skein rollout abort")
	d.step(t, "a second abort", "blue", "skein rollout abort 2>&1 | grep -e '--from blue --to green'")
	d.step(t, "green crashes and restarts", "blue", `edges=$(docker ps -q --filter ancestor=skein-edge:bad)
		kill -KILL $(docker inspect --format '{{.State.Pid}}' $edges)
		for edge in $edges; do
			until docker inspect --format '{{.RestartCount}} {{.State.Health.Status}}' $edge | grep '1 healthy'; do
				sleep 1
			done
		done`)
	d.step(t, "it is removed", "blue", "scale --remove green")

	d.step(t, "a good green starts", "blue", "SKEIN_EDGE_TAG=good scale --build --add green")
	d.move(t, "its rollout", "green", "skein rollout --from blue --to green")
	d.step(t, "blue is removed", "green", "SKEIN_GROUP=green SKEIN_EDGE_TAG=good scale --remove blue")
	d.wantEdges(t, "2 green good")
	d.closeClients(t, 3*readmeClients)
}
