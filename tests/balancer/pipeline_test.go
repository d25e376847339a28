//go:build e2e

package balancer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// deployment is a fleet of three blue edges, to which a test adds green ones.
type deployment struct {
	*fleet

	listen  string
	handler string
}

func startDeployment(t *testing.T) *deployment {
	t.Helper()
	backend := httptest.NewServer(http.NotFoundHandler()) // no client uses its namespace
	t.Cleanup(backend.Close)

	d := &deployment{handler: fmt.Sprintf("push: handler, handler: %q", backend.URL)}
	rules := namespaces(roomHistory, d.handler)
	d.fleet = plan{routerFlags: rules, edgeFlags: slices.Concat(rules, []string{"--group", "blue"})}.start(t)
	d.startEdges(t, 3)
	d.listen = behindEDS(t, d.fleet).listen

	// If green started before this, an abort would have no group to go back to.
	process.Eventually(t, timeout, "blue is chosen", func() bool {
		return d.status(t).GetOverrides().GetChoice().GetChosen() == "blue"
	})
	return d
}

const roomHistory = "history: {size: 10}"

func namespaces(room, order string) []string {
	const text = `[{topics: "room:*", join: open, push: relay, %s}, {topics: "order:*", join: open, %s}]`
	return []string{"--namespaces", fmt.Sprintf(text, room, order)}
}

// skein runs a command, and returns its output and whether it has succeeded.
func (d *deployment) skein(t *testing.T, line string) (string, bool) {
	t.Helper()
	presence := strings.TrimPrefix(d.presence[0].conn.Target(), "passthrough:///")
	args := append(strings.Fields(line), "--timeout", "20s", "--presence", presence)
	out, err := exec.CommandContext(t.Context(), process.Built(t, "skein"), args...).CombinedOutput()
	return string(out), err == nil
}

// The steps of the manual's scripts, and a rollout without a canary.
const (
	plainStep    = "rollout --from blue --to green"
	canaryStep   = plainStep + " --canary 20"
	continueStep = plainStep + " --continue"
	retireStep   = "rollout retire blue"
	abortStep    = "rollout abort --detach"
)

// attempt is a green edge, and the commands that try to deploy it.
type attempt struct {
	name   string
	flags  []string
	steps  []string // only the last one may fail
	output string   // of its failure; empty if it must succeed
}

// try runs the steps of an attempt, and then takes the clients back and removes green, unless blue is retired.
func (d *deployment) try(t *testing.T, a attempt) {
	t.Helper()
	d.edgeFlags = append([]string{"--group", "green"}, a.flags...)
	if !slices.Contains(a.flags, "--namespaces") {
		d.edgeFlags = append(d.edgeFlags, namespaces(roomHistory, d.handler)...)
	}
	green := d.newEdge(t)
	green.Start(t)
	process.Eventually(t, timeout, "green reports", func() bool { return len(d.counts(t)) == 4 })

	for i, step := range a.steps {
		out, succeeded := d.skein(t, step)
		t.Logf("%s: skein %s; success: %v\n%s", a.name, step, succeeded, out)

		fails := i == len(a.steps)-1 && a.output != ""
		if succeeded == fails || fails && !strings.Contains(out, a.output) {
			t.Fatalf("%s: want a failure %v, with %q", a.name, fails, a.output)
		}
	}
	if a.output == "" {
		return
	}

	if out, succeeded := d.skein(t, "rollout abort --back-to blue"); !succeeded {
		t.Fatal(out)
	}
	green.Stop(t)
	process.Eventually(t, timeout, "green has gone", func() bool { return len(d.counts(t)) == 3 })
}

// talk lets each client push 2 KB to its topic twice a second.
func (s *swarm) talk(t *testing.T) {
	t.Helper()
	text := strings.Repeat("x", 2000)
	s.running.Go(func() {
		for wait(t.Context(), 500*time.Millisecond) {
			due := map[*wsclient.Conn]string{}
			s.mu.Lock()
			for _, c := range s.clients {
				if c.joined {
					due[c.conn] = c.topic
				}
			}
			s.mu.Unlock()

			for conn, topic := range due {
				_ = conn.Text(fmt.Sprintf(`["1","2",%q,"said",{"text":%q}]`, topic, text)) // the reader detects a close
			}
		}
	})
}

func TestPipelineRejectsGreensThatAdmitTheirClients(t *testing.T) {
	t.Parallel()
	const clients = 40
	d := startDeployment(t)
	s := newSwarm(t, d.listen, clients)
	s.talk(t)
	d.awaitConnections(t, clients)

	canary, plain := []string{canaryStep}, []string{plainStep}
	for _, a := range []attempt{
		{"no handler", namespaces(roomHistory, "push: relay"), canary, `["order:*"].handler`},
		{"no history", namespaces("", d.handler), canary, `["room:*"].history.size`},
		{"another handler", namespaces(roomHistory, strings.TrimSuffix(d.handler, `"`)+`/v2"`), canary, ".handler"},
	} {
		d.try(t, a)
	}
	if got := s.tally().connects; got != clients {
		t.Errorf("got %d connects of %d clients, want no reconnect", got, clients)
	}

	for _, a := range []attempt{
		{"small frames", []string{"--max-frame-size=1KiB"}, canary, "with too_big"},
		{"a low rate", []string{"--pushes-per-second=1"}, canary, "with rate_limited"},
		{"few sockets", []string{"--sockets-per-ip=2"}, canary, "with address"},
		{"small messages", []string{"--max-fragmented-message-size=1KiB", "--max-frame-size=1KiB"}, plain, "green closes"},
		{"other events", namespaces(roomHistory+", client_events: [typed]", d.handler), plain, "green fails the pushes"},
	} {
		s.waitForJoins(t, clients)
		d.try(t, a)
	}
}

func TestPipelineInASmallFleetWithAborts(t *testing.T) {
	t.Parallel()
	d := startDeployment(t)
	tokens := []string{"--connect", "token", "--token-secrets", keyFile(t)}
	d.try(t, attempt{"no clients", tokens, []string{canaryStep}, "blue has no clients"})

	s := newSwarm(t, d.listen, 3)
	s.talk(t)
	for _, a := range []attempt{
		{"wrong tokens", tokens, []string{canaryStep}, "token_missing"},
		{"an abort after the canary", nil, []string{canaryStep, abortStep, continueStep}, "was aborted"},
		{"an abort after the rollout", nil, []string{canaryStep, continueStep, abortStep, retireStep}, "was aborted"},
		{"a harmless limit", []string{"--max-frame-size=64KiB"}, []string{canaryStep, continueStep, retireStep}, ""},
	} {
		s.waitForJoins(t, 3)
		d.awaitConnections(t, 3)
		d.try(t, a)
	}
}
