//go:build e2e

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// TestCanaryNeedsOnlyANewPresence begins a first deployment in a fleet of each release that has no canaries. Its
// clients do not return, so the canary has no evidence.
func TestCanaryNeedsOnlyANewPresence(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"b0ae7f0c", "23d25bcd"} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			testCanary(t, releases(t, commit)[0], current(t))
		})
	}
}

func testCanary(t *testing.T, released, today string) {
	address := func() string { return process.Addresses(t, 1)[0] }
	start := func(service, id string, args ...string) *process.Process {
		admin := address()
		p := process.New(t, id, released+"/skein-"+service, admin, append(args, "--id", id, "--admin", admin)...)
		p.Start(t)
		return p
	}

	router, gossip, presenceAddress, blue := address(), address(), address(), address()
	start("router", "r1", "--grpc", router, "--http", "", "--gossip", gossip)
	presence := start("presence", "p1", "--grpc", presenceAddress, "--gossip", address(), "--join", gossip,
		"--dashboard", "")
	for id, flags := range map[string][]string{
		"old": {"--listen", blue}, "new": {"--listen", address(), "--group", "green"},
	} {
		start("edge", id, append(flags, "--agent", address(), "--routers", router, "--idle-timeout", "1h",
			"--drain-delay", "100ms", "--drain-spread", "100ms", "--drain-wait", "100ms")...)
	}
	for range 10 {
		conn, err := wsclient.Open(t.Context(), blue)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
	}

	skein := func(programs, line string) (string, bool) {
		args := append(strings.Fields(line), "--presence", presenceAddress, "--timeout", "20s")
		out, err := exec.CommandContext(t.Context(), programs+"/skein", args...).CombinedOutput()
		return string(out), err == nil
	}
	awaitFleet := func() {
		process.Eventually(t, process.Patience, "presence knows both edges", func() bool {
			out, _ := skein(today, "rollout status --output json")
			return strings.Contains(out, `"green"`) && strings.Contains(out, `"connections": 10`)
		})
	}
	expect := func(programs, line string, succeeds bool, want string) {
		t.Helper()
		if out, succeeded := skein(programs, line); succeeded != succeeds || !strings.Contains(out, want) {
			t.Fatalf("skein %s: got success %v, want %v and %q:\n%s", line, succeeded, succeeds, want, out)
		}
	}

	const toGreen = "rollout --from blue --to green"
	awaitFleet()
	expect(today, toGreen+" --canary 3", false, "upgrade presence first")
	expect(today, toGreen, false, "upgrade presence to 0.14.0 first")

	presence.Replace(today)
	presence.Restart(t)
	awaitFleet()
	expect(today, toGreen+" --canary 3", false, "no connection after 3 moves")
	expect(released, "rollout status", true, "green has no connections left, blue has 7")
	expect(released, toGreen, true, "blue has no connections left")
}
