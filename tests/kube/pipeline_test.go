//go:build e2e

package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/internal/browsers"
	"github.com/skein-mesh/skein/tests/process"
)

const autoscaled = "autoscaling: {enabled: true, minReplicas: 2}\n"

// These programs let a script run in its own shell. The pinned tools run in another folder, so files need their paths.
// The node cannot attach to a pod, so kubectl run waits for the exit code instead.
// Before a command with the word in ABORT_BEFORE, it acts as an operator who aborts the rollout.
const (
	helmProgram = `#!/bin/sh
for word; do
  shift
  case $word in */* | *.yaml) [ ! -e "$word" ] || word=$PWD/$word ;; esac
  set -- "$@" "$word"
done
exec "$TOOL" helm "$@"
`
	kubectlProgram = `#!/bin/sh -e
[ "$3" = run ] || exec "$TOOL" kubectl "$@"
abort() {
  command=
  for word; do
    shift
    [ -n "$command" ] || set -- "$@" "$word"
    [ "$word" != -- ] || command=follows
  done
  ABORT_BEFORE= "$0" "$@" rollout abort
}
case " $* " in *" ${ABORT_BEFORE:-none} "*) abort "$@" ;; esac
for word; do
  shift
  case $word in --rm | -i) ;; *) set -- "$@" "$word" ;; esac
done
ended=.status.containerStatuses[0].state.terminated
"$TOOL" kubectl "$@"
"$TOOL" kubectl -n skein wait pod/skein-deploy --for "jsonpath={$ended}" --timeout 5m
code=$("$TOOL" kubectl -n skein get pod/skein-deploy -o "jsonpath={$ended.exitCode}")
"$TOOL" kubectl -n skein delete pod/skein-deploy
exit "$code"
`
)

// TestPipeline runs the script of the page in a fleet without groups: for two bad versions, two that
// an operator aborts, and then two good ones.
func TestPipeline(t *testing.T) {
	f := prepare(t)
	if err := os.Symlink(process.Root(), filepath.Join(f.dir, "skein")); err != nil {
		t.Fatal(err)
	}
	f.write(t, "deploy.sh", []byte(commands(t, blueGreenPage, "set -eu\nvalues=")))
	folder := t.TempDir()
	for name, text := range map[string]string{"helm": helmProgram, "kubectl": kubectlProgram} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	file := f.write(t, "values.yaml", []byte(blueGreenFleet+autoscaled))
	f.tool(t, "helm", "skein", "install", "skein", chart(), "--values", file)
	process.Eventually(t, time.Minute, "the autoscaler has acted", func() bool { return len(f.of("skein-edge")) == 2 })
	f.awaitAvailable(t)
	open := browsers.Command(f.addresses("skein-haproxy", "8080"), "demo:1", blueGreenClients)
	pages := browsers.Start(t, f.command(t, "sh", "-c", open))

	for _, step := range []struct {
		values       string
		abortBefore  string
		good         bool
		output, runs string
	}{
		{`{"settings": {"check_origin": "https://staging.example"}}`, "", false, "origin_refused", "skein-edge"},
		{
			`{"settings": {"namespaces": [{"topics": "feed:*", "join": "open", "push": "deny"}]}}`,
			"", false, "unmatched topic", "skein-edge",
		},
		{`{"image": {"tag": "next-1"}}`, "--continue", false, "to green was aborted", "skein-edge"},
		{`{"image": {"tag": "next-1"}}`, "retire", false, "blue is the chosen group", "skein-edge"},
		{`{"image": {"tag": "next-1"}}`, "", true, "blue has no connections left", "skein-edge-green"},
		{`{"image": {"tag": "next-2"}}`, "", true, "green has no connections left", "skein-edge"},
	} {
		earlier, oldEdges := len(f.all("skein")), f.of("skein-edge")
		script := `TOOL=$0 PATH=$1:$PATH ABORT_BEFORE=$3 sh deploy.sh "$2"`
		out, err := f.command(t, "sh", "-c", script, tools(), folder, step.values, step.abortBefore).CombinedOutput()

		var printed strings.Builder
		for _, p := range f.all("skein")[earlier:] {
			printed.WriteString(p.output.String())
		}
		t.Logf("%s:\n%s", step.values, &printed)
		if (err == nil) != step.good || !strings.Contains(printed.String(), step.output) {
			t.Fatalf("got %v, want %q, and a failure only for a bad version:\n%s", err, step.output, out)
		}

		running := f.kubectl(t, "get", "deployments", "skein-edge", "skein-edge-green", "--ignore-not-found", "-o", "name")
		if running != "deployment.apps/"+step.runs+"\n" {
			t.Fatalf("got %q, want only %s", running, step.runs)
		}
		mostHarmed := 20
		if step.good {
			f.awaitStopped(t, oldEdges)
		}
		if step.good || step.abortBefore != "" {
			mostHarmed = -1 // the load of this machine decides how long a healthy reconnect takes
		}
		pages.Check(t, step.values, mostHarmed)
	}
}

// TestAppliedChartKeepsOneAutoscaler removes each group with a plain kubectl apply, and with the manual's command.
func TestAppliedChartKeepsOneAutoscaler(t *testing.T) {
	c := startCluster(t)
	c.run(t, tools(), "kubectl", "create", "namespace", "skein")
	apply := func(groups string) {
		values := c.write(t, "values.yaml", []byte(autoscaled+"settings: "+openTopics+"\nedgeGroups: "+groups))
		rendered := c.tool(t, "helm", "skein", "template", "skein", chart(), "--no-hooks", "--values", values)
		c.kubectl(t, "apply", "-f", c.write(t, "fleet.yaml", []byte(rendered)))
	}

	remove := commands(t, blueGreenPage, "kubectl -n skein delete")
	for _, step := range []struct{ groups, command, stays string }{
		{"{blue: {enabled: false}, green: {}}", remove, "skein-edge-green"},
		{"{green: {enabled: false}}", strings.Replace(remove, "skein-edge ", "skein-edge-green ", 1), "skein-edge"},
	} {
		apply("{blue: {minReplicas: 2}, green: {minReplicas: 2}}")
		apply(step.groups)
		c.run(t, "sh", "-ec", programs+step.command, tools())

		if got := c.kubectl(t, "get", "hpa", "-o", "jsonpath={..scaleTargetRef.name}"); got != step.stays {
			t.Errorf("the autoscalers have the targets %q, want only %s", got, step.stays)
		}
	}
}
