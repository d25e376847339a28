//go:build e2e

package compose

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/tests/process"
)

const composePage = "docs/compose.md"

// TestOwnApplication follows the steps for an application with Valkey. Then it adds Jaeger to the running fleet.
func TestOwnApplication(t *testing.T) {
	t.Parallel()
	m := startMachine(t)
	m.importHAProxy(t)
	m.importValkey(t)
	m.importJaeger(t)
	m.importBackend(t, "shop:1")
	m.removeContainers(t)
	m.env = append(m.env, "SKEIN_NOFILE=4096", "SKEIN_MAX_CLIENTS=1000", "SKEIN_TRACE_RATIO=1",
		"SKEIN_ROUTER_COUNT=2", "SKEIN_EDGE_COUNT=2", "SKEIN_PRESENCE_COUNT=1")

	m.run(t, block(t, composePage, "deploy/compose/init"))
	m.dir = filepath.Join(m.home, "my-fleet")
	m.run(t, `sed -i 's/image: .*/image: shop:1/; s/# OTEL_/OTEL_/' app.yaml
		sed -i "s/^#COMPOSE_FILE/COMPOSE_FILE/; /^COMPOSE_FILE/s|'$|:$ROOT/tests/compose/testdata/application.yaml'|" .env`)
	start, check, _ := strings.Cut(block(t, composePage, "docker compose up"), "\n")
	m.run(t, start)
	m.until(t, strings.TrimSpace(check)+" | grep 'Nothing is wrong'")
	m.until(t, say+" 2>&1 | grep 'bad handshake'") // a guest
	m.run(t, `"$ROOT/bin/skein" token make --key secrets/token.key --sub ada --ttl 1h >token`)
	// The program appends a path to the address, which the last parameter absorbs.
	m.session += `export CHAT_SOCKET="ws://127.0.0.1:4000/socket/websocket?vsn=1.0.0&token=$(cat token)&rest="` + "\n"
	m.until(t, say)
	m.browse(t, "well="+dashboardPage)
	m.run(t, "docker compose exec -T backend /go-chat announce room:lobby hello")
	logs := m.run(t, "docker compose logs --no-color router presence edge")
	if strings.Contains(logs, keyfile.ExampleProblem) || strings.Contains(logs, "collector") {
		t.Errorf("want no warning about keys or about the missing collector, got:\n%s", logs)
	}

	m.run(t, "docker compose --profile observability up --detach --no-deps jaeger")
	m.until(t, say+` && curl -fsS http://127.0.0.1:16686/api/services | grep skein-edge | grep skein-router`)
	m.until(t, say+` && curl -fsS 'http://127.0.0.1:16686/api/traces?service=go-chat' | grep skein-edge`)
}

// service is a part of the output of "config".
type service struct {
	Image       string
	Build       *struct{ Args map[string]string }
	Networks    map[string]any
	Environment map[string]string
	Entrypoint  []string
	Command     []string
	Volumes     []struct{ Source, Target string }
}

// project is the output of "config".
type project struct {
	Services map[string]service
	Secrets  map[string]struct{ File string }
	Networks map[string]struct{ Internal bool }
}

// versionTest gets a shell in which "docker compose" is one version.
type versionTest func(t *testing.T, shell func(dir, script string) (string, error))

// withEachVersion runs a test with the oldest and the newest of the supported versions.
func withEachVersion(t *testing.T, test versionTest) {
	withVersions(t, map[string]string{"2": compose2(), "5": currentCompose()}, test)
}

func withVersions(t *testing.T, programs map[string]string, test versionTest) {
	for name, program := range programs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, func(dir, script string) (string, error) {
				cmd := exec.CommandContext(t.Context(), "bash", "-c", prelude+script)
				var stderr strings.Builder
				cmd.Dir, cmd.Stderr = dir, &stderr
				// "config" needs no engine, and must not find one.
				cmd.Env = append(cmd.Environ(), "ROOT="+process.Root(), "COMPOSE="+program, "DOCKER_HOST=unix://"+dir+"/none")
				out, err := cmd.Output()
				if err != nil {
					return stderr.String(), err
				}
				return string(out), nil
			})
		})
	}
}

func parseProject(t *testing.T, text string, err error) project {
	t.Helper()
	var p project
	if err != nil || yaml.Unmarshal([]byte(text), &p) != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return p
}

func TestInitLeavesNoWayToAnExampleKey(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		home := t.TempDir()
		dir := filepath.Join(home, "my fleet #1")
		text, err := shell(home, `umask 077; "$ROOT/deploy/compose/init" 'my fleet #1' >&2; cd my*
			sed -i 's/^#COMPOSE_FILE/COMPOSE_FILE/; s/^#SKEIN/SKEIN/' .env
			sed -i 's/image: .*/image: shop:1/' app.yaml
			docker compose config`)
		p := parseProject(t, text, err)
		if keyfile.HasExample(text) || p.Services["valkey"].Image == "" || len(p.Secrets) != 3 {
			t.Errorf("want Valkey, three secrets and no example key, got:\n%s", text)
		}
		for name, secret := range p.Secrets {
			key, err := os.ReadFile(secret.File)
			if err != nil || filepath.Dir(secret.File) != dir+"/secrets" || len(key) < 32 || keyfile.FileHasExample(key) {
				t.Errorf("%s: got %q in %s, want a new key in %s: %v", name, key, secret.File, dir, err)
			}
		}
		modes, err := shell(dir, "stat -c %a .env secrets secrets/* | xargs")
		if want := "600 700 644 644 644\n"; modes != want {
			t.Errorf("got the modes %q, want %q: %v", modes, want, err)
		}
		backend := p.Services["backend"]
		if _, outside := backend.Networks["outside"]; backend.Build != nil || !outside || p.Networks["outside"].Internal {
			t.Errorf("got %+v, want a backend without a build, and with an open network", backend)
		}
		const files = `-f "$ROOT/deploy/compose/compose.yaml" -f "$ROOT/deploy/compose/application.yaml" -f my*/app.yaml`
		for script, want := range map[string]string{
			`"$ROOT/deploy/compose/init" my*`:     "exists already",
			`"$ROOT/deploy/compose/init" 'a:b'`:   "cannot use a path",
			`"$ROOT/deploy/compose/init"`:         "name one folder",
			"docker compose " + files + " config": "init has created", // without .env
		} {
			if out, err := shell(home, script); err == nil || !strings.Contains(out, want) {
				t.Errorf("%s: got %v and %q, want an error with %q", script, err, out, want)
			}
		}
	})
}

func TestVariablesReachTheServices(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		const config = " docker compose -f compose.yaml --profile observability --profile outbox config"
		for _, c := range []struct{ setting, variable, want string }{
			{"", "OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4317#optional"},
			{"OTEL_EXPORTER_OTLP_ENDPOINT=http://own:4318", "OTEL_EXPORTER_OTLP_ENDPOINT", "http://own:4318"},
			{"OTEL_TRACES_SAMPLER=always_on", "OTEL_TRACES_SAMPLER", "always_on"},
			{"SKEIN_TRACE_RATIO=0.5", "SKEIN_TRACE_RATIO", "0.5"},
		} {
			text, err := shell(process.Root()+"/deploy/compose", c.setting+config)
			p := parseProject(t, text, err)
			for _, name := range []string{"router", "presence", "edge", "outbox"} {
				if got := p.Services[name].Environment[c.variable]; got != c.want {
					t.Errorf("%s of %s: got %q, want %q", c.variable, name, got, c.want)
				}
			}
		}
		text, err := shell(process.Root(), "SKEIN_HANDLER=own:1 "+developCompose+" config")
		if got := parseProject(t, text, err).Services["router"].Environment["HANDLER"]; got != "own:1" {
			t.Errorf("got the handler %q, want own:1", got)
		}
	})
}
