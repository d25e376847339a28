//go:build e2e

package kube

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// withTeams has the namespace of [values], and another one with this rule for joins.
const withTeams = `
edge:
  settings: &rules
    namespaces:
      - {topics: "room:*", join: handler, push: relay, handler: "http://app.default:8000/skein", handler_calls: 8, history: {size: 1000}}
      - {topics: "team:*", join: %s, push: deny, handler: "http://app.default:8000/skein"}
router: {settings: *rules}
`

// TestHelmReloads adds a namespace with Helm, tries an invalid one, rolls back, and rotates a
// Secret. No pod restarts, and no client reconnects or misses a message.
func TestHelmReloads(t *testing.T) {
	f := prepare(t)
	app := f.startApplication(t)
	upgrade := []string{"upgrade", "--install", "skein", chart(), "-f", chart() + "/../application.yaml", "-f", f.write(t, "values.yaml", []byte(values)),
		"--set", "autoscaling.enabled=false,edge.replicas=2,presence.replicas=1"}
	teams := func(join string) []string {
		return slices.Concat(upgrade, []string{"-f", f.write(t, "teams.yaml", fmt.Appendf(nil, withTeams, join))})
	}
	f.tool(t, "helm", "skein", upgrade...)
	f.awaitAvailable(t)
	pods := func() []*pod {
		return slices.Concat(f.all("skein-edge"), f.all("skein-router"), f.all("skein-presence"), f.all("skein-haproxy"))
	}
	generations := func() string {
		return f.kubectl(t, "get", "deployments", "-o", "jsonpath={.items[*].metadata.generation}")
	}
	installed, generation, token := pods(), generations(), app.token(t, "verify")
	awaitTeams := func(want string) {
		t.Helper()
		for _, e := range f.of("skein-edge") {
			process.Eventually(t, 2*time.Minute, "a join of a team gets "+want, func() bool { return strings.Contains(reply(t, e, token, "team:1"), want) })
		}
	}
	awaitTeams("unmatched topic")
	run := traffic.Start(t, "--resume", "--via", "socket", "--edge", f.addresses("skein-haproxy", "8080"), "--topic-prefix", "room:",
		"--socket-params", "token="+token, "--subscribers", "30", "--topics", "6", "--rate", "10")

	f.tool(t, "helm", "skein", teams("handler")...)
	awaitTeams(`"status":"ok"`)

	settings := f.kubectl(t, "get", "configmap/skein-edge-settings", "configmap/skein-router-settings", "-o", "yaml")
	out, err := f.command(t, tools(), slices.Concat([]string{"helm", "-n", "skein"}, teams("members"))...).CombinedOutput()
	checks := f.all("skein-check")
	if reason := checks[len(checks)-1].output.String(); err == nil || !strings.Contains(reason, "members") {
		t.Errorf("an invalid rule: %v\n%s\nthe last check printed: %s", err, out, reason)
	}
	if now := f.kubectl(t, "get", "configmap/skein-edge-settings", "configmap/skein-router-settings", "-o", "yaml"); now != settings {
		t.Errorf("the failed upgrade has changed the settings:\n%s", now)
	}

	f.tool(t, "helm", "skein", "rollback", "skein", "1")
	awaitTeams("unmatched topic")

	both := "whsec_" + base64.StdEncoding.EncodeToString([]byte("the second secret of the handler")) + "," + app.secret(t, "handler-secret")
	f.kubectl(t, "patch", "secret/skein-backend", "-p", fmt.Sprintf(`{"stringData": {"handler-secret": %q}}`, both))
	for _, r := range f.of("skein-router") {
		process.Eventually(t, 2*time.Minute, "the router has the new secret", func() bool {
			return strings.Contains(r.output.String(), `"changed":["handler_secret_file"]`)
		})
	}
	app.check(t, "rotated")

	var reloaded struct{ Processes, Differences []any }
	if f.skein(t, &reloaded, "config", "reload"); len(reloaded.Processes) != 5 || len(reloaded.Differences) > 0 {
		t.Errorf("skein config reload: %+v", reloaded)
	}
	result := run.Finish(t)
	traffic.MissedNothing(t, result)
	t.Logf("%d pods were started after the installation; %s", len(pods())-len(installed), result.Summary)
	if !slices.Equal(pods(), installed) || generations() != generation || result.Reconnects > 0 {
		t.Errorf("the Deployments have the generations %s instead of %s, and %d clients reconnected", generations(), generation, result.Reconnects)
	}
}

// reply joins a topic at an edge, and returns the first message.
func reply(t *testing.T, edge *pod, token, topic string) string {
	t.Helper()
	conn, response, err := wsclient.Upgrade(t.Context(), edge.address+":4000", wsclient.Path+"&token="+token, nil)
	if conn == nil {
		t.Fatalf("status %d, %v", response.Status, err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if err := conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)); err != nil {
		t.Fatal(err)
	}
	_, data, err := conn.Read()
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
