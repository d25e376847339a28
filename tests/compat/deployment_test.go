//go:build e2e

package compat

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// plannedEdge is an edge in the output of "skein rebalance status".
type plannedEdge struct {
	Group       string `json:"group"`
	Connections int    `json:"connections"`
	Weight      int    `json:"weight"`
	Published   int    `json:"published"`
}

func TestDeploymentOutlastsAnUpgradeAndItsRollback(t *testing.T) {
	t.Parallel()
	released, today := lastRelease(t), current(t)
	address := func() string { return process.Addresses(t, 1)[0] }
	start := func(service, id string, args ...string) *process.Process {
		admin := address()
		p := process.New(t, id, released+"/skein-"+service, admin, append(args, "--id", id, "--admin", admin)...)
		p.Start(t)
		return p
	}
	replace := func(p *process.Process, programs string) {
		p.Replace(programs)
		p.Restart(t)
	}
	connect := func(edge string, clients int) {
		for range clients {
			conn, err := wsclient.Open(t.Context(), edge)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
		}
	}

	routerAddress, gossip, presenceAddress := address(), address(), address()
	router := start("router", "r1", "--grpc", routerAddress, "--http", "", "--gossip", gossip)
	presence := start("presence", "p1", "--grpc", presenceAddress, "--gossip", address(), "--join", gossip,
		"--dashboard", "")
	startEdge := func(group, listen string) *process.Process {
		return start("edge", group, "--group", group, "--listen", listen, "--agent", address(), "--routers", routerAddress,
			"--idle-timeout", "1h", "--drain-delay", "100ms", "--drain-spread", "100ms", "--drain-wait", "100ms",
			process.OpenTopics)
	}

	skein := func(programs, line string) (string, error) {
		args := append(strings.Fields(line), "--presence", presenceAddress, "--timeout", "20s")
		out, err := exec.CommandContext(t.Context(), programs+"/skein", args...).CombinedOutput()
		return string(out), err
	}
	succeeds := func(programs, line string) {
		t.Helper()
		process.Eventually(t, process.Patience, line, func() bool {
			_, err := skein(programs, line)
			return err == nil
		})
	}
	greenWaits := func(when string, testers int) {
		t.Helper()
		process.Eventually(t, process.Patience, "green waits "+when, func() bool {
			var status struct {
				Choice struct {
					Chosen string `json:"chosen"`
				} `json:"choice"`
				Plan struct {
					Edges []plannedEdge `json:"edges"`
				} `json:"plan"`
			}
			out, err := skein(today, "rebalance status --output json")
			if err != nil || json.Unmarshal([]byte(out), &status) != nil || len(status.Plan.Edges) != 2 {
				return false
			}
			blue, green := status.Plan.Edges[0], status.Plan.Edges[1]
			return status.Choice.Chosen == "blue" && blue.Published > 1 && green == plannedEdge{"green", testers, 1, 1}
		})
	}

	blueAddress, greenAddress := address(), address()
	startEdge("blue", blueAddress)
	connect(blueAddress, 20)
	process.Eventually(t, process.Patience, "blue has run alone for long enough to be chosen", func() bool {
		out, _ := skein(released, "rebalance status --output json")
		return strings.Contains(out, `"chosen": "blue"`)
	})
	green := startEdge("green", greenAddress)
	greenWaits("in the release", 0)

	replace(presence, today)
	greenWaits("after the upgrade of presence", 0)
	replace(router, today)
	replace(green, today)
	connect(greenAddress, 10)
	greenWaits("beside its testers", 10)

	succeeds(today, "rebalance pause") // so that the clients, which do not return, stay connected
	succeeds(released, "rollout --from blue --to green --detach")
	succeeds(today, "rollout abort --detach")
	greenWaits("after the abort", 10)

	replace(presence, released)
	succeeds(today, "rollout pause")
	succeeds(today, "rollout resume")
	greenWaits("after the rollback of presence", 10)
	if out, err := skein(today, "rollout abort --detach"); err == nil || !strings.Contains(out, "already aborted") {
		t.Errorf("the second abort printed %q", out)
	}

	replace(presence, today)
	greenWaits("after the second upgrade", 10)
}
