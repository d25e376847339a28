//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/tests/process"
)

// TestOnlyOptionsThatNeedARestartReplacePods compares the objects before and after an upgrade.
func TestOnlyOptionsThatNeedARestartReplacePods(t *testing.T) {
	t.Parallel()
	const before = `
settings: {namespaces: [{topics: "room:*", join: open, push: deny}]}
outbox: {enabled: true}
edge: {settings: {mounts: [{path: /a, max_joins: 1}]}}
`
	const edges, routers = "ConfigMap skein-edge-settings", "ConfigMap skein-router-settings"
	chart := []string{"template", "skein", "deploy/helm/skein", "--no-hooks", "--values", yamlFile(t, before)}
	installed := objects(t, helm(t, chart...))
	for values, want := range map[string]string{
		`settings: {namespaces: [{topics: "{sub}", push: deny}]}`:   edges + "," + routers,
		`edge: {settings: {check_origin: [//a.example]}}`:           edges,
		`router: {settings: {api-keys: [{name: a, file: /a}]}}`:     routers,
		`presence: {settings: {max-moves-per-second: 7}}`:           "ConfigMap skein-presence-settings",
		`edge: {settings: {mounts: [{path: /a, max-joins: 2}]}}`:    edges,
		`edge: {settings: {mounts: [{path: /b, max_joins: 1}]}}`:    edges + ",Deployment skein-edge",
		`router: {settings: {history-store: "redis://redis:6379"}}`: "Deployment skein-router",
		`edge: {settings: {drain-deadline: 5m}}`:                    edges + ",Deployment skein-edge", // the grace period depends on it
		`edge: {settings: {drain-spread: 3s}}`:                      edges + ",Deployment skein-edge",
		// The old pods keep their file, which has the namespaces.
		`edge: {env: [{name: SKEIN_NAMESPACES, value: "[]"}]}`: edges + "," + edges + `-\w{8},Deployment skein-edge`,
	} {
		got := changed(installed, objects(t, helm(t, append(slices.Clone(chart), "--values", yamlFile(t, values))...)))
		if !regexp.MustCompile("^" + want + "$").MatchString(strings.Join(got, ",")) {
			t.Errorf("%s changes %q, want %s", values, got, want)
		}
	}
}

func TestKustomizeChangesRulesWithoutNewPods(t *testing.T) {
	t.Parallel()
	got := changed(objects(t, kustomize(t, "deploy/kubernetes")), objects(t, kustomize(t, overlay(t, nil, ""))))
	if !slices.Equal(got, []string{"ConfigMap skein-edge-settings", "ConfigMap skein-router-settings"}) {
		t.Errorf("the overlay changes %q", got)
	}
}

func TestSettingsInTheFileMeanTheSameAsVariables(t *testing.T) {
	t.Parallel()
	f := render(t, `
settings: {token-issuer: a, check-origin: [//a.example]}
edge:
  settings:
    namespaces: |
      - {topics: "price:$$*", join: open, push: deny}
    token-issuer: ""
    token-audience: $(POD_IP)
    check-origin: //b.example,//c.example
    max-joins: 5
  env: [{name: SKEIN_MAX_JOINS, value: "6"}]
router: {settings: {config: /own/skein.yaml}}
`)
	cfg := edge.Default()
	if err := f.load(t, "skein-edge", &cfg, f.environment("skein-edge")); err != nil {
		t.Fatal(err)
	}
	got := asText(t, []any{cfg.Namespaces[0].Topics, cfg.Issuer, cfg.Audience, cfg.CheckOrigin, cfg.MaxJoins, cfg.WatchConfig})
	if want := `["price:$*","",["10.0.0.9"],["//b.example","//c.example"],6,true]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if env := f.environment("skein-router"); env["SKEIN_CONFIG"] != "/own/skein.yaml" || env["SKEIN_LOG_LEVEL"] != "info" {
		t.Errorf("routers with their own file have the variables %v", env)
	}
}

// TestHooksRejectInvalidSettings runs the command of each Job with its file.
func TestHooksRejectInvalidSettings(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`settings: {namespaces: [{topics: "room:*", join: open, push: deny}], poll: 1s}`:     "",
		`settings: {namespaces: [{topics: "room:*", join: members, push: deny}]}`:            "members",
		`edge: {settings: {namspaces: []}}`:                                                  "did you mean",
		`edge: {settings: {check-origin: []}, env: [{name: SKEIN_CONNECT, value: token}]}`:   "token-secrets",
		`edge: {settings: {loops: -1}}`:                                                      "loops",
		`edge: {settings: {connect: token, token-secrets: /missing/token.key}}`:              "/missing/token.key",
		`router: {settings: {handler-secret-file: /missing/secret}}`:                         "/missing/secret",
		`presence: {settings: {api-keys: [{name: a, file: /missing/key, scopes: [admin]}]}}`: "/missing/key",
	} {
		f, printed := render(t, values), ""
		for name := range programs() {
			job := of[*batchv1.Job](f.objects)[strings.Replace(name, "skein-", "skein-check-", 1)]
			pod := job.Spec.Template.Spec
			if job.Annotations["helm.sh/hook"] != "pre-upgrade" || pod.Containers[0].Image != f.deployments[name].Spec.Template.Spec.Containers[0].Image {
				t.Fatalf("%+v", job)
			}
			settings := pod.Volumes[slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.ConfigMap != nil })].ConfigMap.Name
			cmd := exec.CommandContext(t.Context(), process.Built(t, name), pod.Containers[0].Args...)
			for variable, value := range f.environment(name) {
				cmd.Env = append(cmd.Env, variable+"="+value)
			}
			cmd.Env = append(cmd.Env, "SKEIN_CONFIG="+yamlFile(t, of[*corev1.ConfigMap](f.objects)[settings].Data["skein.yaml"]))
			if out, err := cmd.CombinedOutput(); err != nil {
				printed += string(out)
			}
		}
		if !strings.Contains(printed, want) || (printed == "") != (want == "") {
			t.Errorf("%s: the failed Jobs print %q, want %q", values, printed, want)
		}
	}
}

// TestUnitsReload runs the commands of each unit as systemd does: it stops at the first failure.
func TestUnitsReload(t *testing.T) {
	t.Parallel()
	const closed = "namespaces: []\n"
	for _, service := range services {
		a := process.Addresses(t, 4)
		program, file := process.Built(t, "skein-"+service), yamlFile(t, read(t, filepath.Join(root, "deploy/systemd/fleet.yaml"))+closed)
		env := []string{"SKEIN_CONFIG=" + file, "SKEIN_ADMIN=" + a[0], "SKEIN_LISTEN=" + a[1], "SKEIN_GRPC=" + a[1], "SKEIN_GOSSIP=" + a[2], "SKEIN_AGENT=" + a[2], "SKEIN_ROUTERS=" + a[3]}
		p := process.New(t, service, program, a[0]).With(env...)
		p.Launch(t)
		logs := func(text string) {
			process.Eventually(t, time.Minute, service+" logs "+text, func() bool { return strings.Contains(p.Output.String(), text) })
		}
		logs("start")
		script := "set -e\n"
		for _, line := range regexp.MustCompile(`(?m)^ExecReload=(.*)$`).FindAllStringSubmatch(read(t, filepath.Join(root, "deploy/systemd/skein-"+service+".service")), -1) {
			script += strings.Replace(line[1], "/usr/bin/skein-"+service, program, 1) + "\n"
		}
		const valid = closed + "log_level: debug\n...\n"
		// Only the running process knows that the last file lacks the end marker of the one before it.
		for _, text := range []string{closed + "log_level: loud\n", "", valid, closed + "log_level: info\n"} {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
			cmd.Env = append(slices.Clone(env), fmt.Sprint("MAINPID=", p.Cmd.Process.Pid))
			if out, err := cmd.CombinedOutput(); (err == nil) != (text == valid) {
				t.Errorf("%s with the file %q: %v\n%s", service, text, err, out)
			}
		}
		logs(`"by":"SIGHUP","changed":["log_level"]`)
		p.Kill(t)
	}
}
