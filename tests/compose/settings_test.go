//go:build e2e

package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// setup is a way in which users give settings to the containers. Its scripts run in a folder with the checkout
// "skein", and with the files of [writeSettings].
type setup struct {
	name    string
	prepare string // runs once, with the checkout of the last release
	config  string // prints the resolved configuration
	winner  string // the source whose values the services must get
}

var setups = []setup{
	{name: "the shell", config: "set -a; . ./shell.env; config -f $D/compose.yaml", winner: "shell"},
	{name: ".env", config: "cp dotenv.env $D/.env; config -f $D/compose.yaml", winner: "dotenv"},
	{name: "env_file", config: "config -f $D/compose.yaml -f files.yaml", winner: "file"},
	{
		name:   "env_file against .env, with tags",
		config: "SKEIN_EDGE_TAG=a config --env-file dotenv.env -f $D/compose.yaml -f files.yaml",
		winner: "file",
	},
	{
		name:   "environment against env_file",
		config: "config -f $D/compose.yaml -f files.yaml -f environment.yaml", winner: "environment",
	},
	{name: "an override file", config: "cp files.yaml $D/compose.override.yaml; cd $D; config", winner: "file"},
	{
		name: "include with .env", prepare: `cp dotenv.env .env; echo "include: [$D/compose.yaml]" >compose.yaml`,
		config: "config", winner: "dotenv",
	},
	{
		name:    "include with an override",
		prepare: `echo "include: [path: [$D/compose.yaml, files.yaml]]" >compose.yaml`,
		config:  "config", winner: "file",
	},
	{
		name: "extends",
		prepare: `echo "services: {canary: {extends: {file: $PWD/$D/compose.yaml, service: edge},
			env_file: $PWD/file.env}}" | tr -d '\t' >canary.yaml`,
		config: "config --env-file dotenv.env -f $D/compose.yaml -f canary.yaml", winner: "dotenv",
	},
}

// userValue marks a value with its source, and has characters that Compose could expand or cut off.
func userValue(source string) string { return "user-" + source + ` "a" #b $c $$d` + "\n- {e: f}" }

func sourceOf(value string) string {
	source, found := strings.CutPrefix(strings.Split(value, " ")[0], "user-")
	if !found {
		return ""
	}
	return source
}

// writeSettings creates a file for each source. Each has a value for every option.
func writeSettings(t *testing.T, dir string) {
	t.Helper()
	variables := []string{
		"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_HEADERS", "OTEL_METRICS_EXPORTER", "OTEL_TRACES_SAMPLER",
		"OTEL_TRACES_SAMPLER_ARG",
	}
	for _, options := range optionsOfServices(t) {
		for option := range options {
			variables = append(variables, variableOf(option))
		}
	}
	slices.Sort(variables)

	files := map[string]string{
		"files.yaml": fmt.Sprintf("services: {edge: &a {env_file: %q}, router: *a, presence: *a, "+
			"outbox: {<<: *a, image: skein}}", dir+"/file.env"),
		"environment.yaml": "x-all: &all\n  environment:\n",
	}
	for _, variable := range slices.Compact(variables) {
		for _, source := range []string{"shell", "dotenv", "file"} {
			files[source+".env"] += fmt.Sprintf("%s='%s'\n", variable, userValue(source))
		}
		files["environment.yaml"] += "    - " + variable + "=user-environment\n"
	}
	files["environment.yaml"] += "services: {edge: *all, router: *all, presence: *all}"

	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSettingsOfUsersReachTheContainers resolves each setup with the files of the last release and with today's.
func TestSettingsOfUsersReachTheContainers(t *testing.T) {
	t.Parallel()
	const functions = `D=skein/deploy/compose
		config() { docker compose "$@" --profile outbox config; }
		checkout() {
			rm -rf skein; mkdir -p skein/deploy
			if [ "$1" = today ]; then cp -R "$ROOT/deploy/compose" "$ROOT/deploy/observability" skein/deploy
			else git -C "$ROOT" archive "$(sed -n 's/^last_release=//p' "$ROOT/.ci/lib.sh")" deploy/compose | tar -x -C skein; fi
		}
	`
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		for _, s := range setups {
			t.Run(s.name, func(t *testing.T) {
				dir := t.TempDir()
				writeSettings(t, dir)
				out, err := shell(dir, functions+"checkout released\n"+s.prepare)
				if err != nil {
					t.Fatal(err, out)
				}
				resolve := func(version string) project {
					text, err := shell(dir, functions+"checkout "+version+"\n"+s.config)
					return parseProject(t, text, err)
				}

				today := resolve("today")
				if lost := lostSettings(resolve("released"), today); len(lost) > 0 {
					t.Errorf("lost %d values that the last release passed, such as %s", len(lost), lost[0])
				}
				wantSource(t, today, s.winner)
			})
		}
	})
}

// An older Compose would not pass on every option, so it must not get as far as a container.
func TestOlderComposeIsRefused(t *testing.T) {
	t.Parallel()
	older := map[string]string{"1": "/usr/bin/docker-compose", "2.26": process.Root() + "/.ci/tool docker-compose-2.26"}
	withVersions(t, older, func(t *testing.T, shell func(dir, script string) (string, error)) {
		const want = "Skein needs Docker Compose 2.35 or later"
		out, err := shell(t.TempDir(), `docker compose -f "$ROOT/deploy/compose/compose.yaml" config`)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("got %v and %q, want an error with %q", err, out, want)
		}
	})
}

func TestOptionsThatTheShellDoesNotSet(t *testing.T) {
	t.Parallel()
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		dir := t.TempDir()
		writeSettings(t, dir)
		edge := func(files string) map[string]string {
			text, err := shell(dir, `docker compose -f "$ROOT/deploy/compose/compose.yaml" `+files+" config")
			return parseProject(t, text, err).Services["edge"].Environment
		}
		plain := edge("")
		withFile := edge("-f files.yaml")

		for variable, want := range map[string]string{
			"SKEIN_DEMO":                  "true",
			"OTEL_METRICS_EXPORTER":       "none",
			"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector:4317#optional",
		} {
			if got := plain[variable]; got != want {
				t.Errorf("%s: got %q, want the default %q", variable, got, want)
			}
			if got := withFile[variable]; sourceOf(got) != "file" {
				t.Errorf("%s: got %q, want the value of the env_file", variable, got)
			}
		}

		for _, variable := range []string{"OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"} {
			if got, exists := plain[variable]; exists {
				t.Errorf("%s: got %q, want no variable, because OpenTelemetry rejects an empty one", variable, got)
			}
		}
	})
}

// lostSettings lists the user's values that are gone. Only the user's env_file may replace a value.
func lostSettings(released, today project) (lost []string) {
	for name, was := range released.Services {
		for variable, value := range was.Environment {
			got := today.Services[name].Environment[variable]
			yielded := sourceOf(got) == "file" && slices.Contains([]string{"shell", "dotenv"}, sourceOf(value))
			removed := name != "router" && strings.HasSuffix(strings.ToLower(variable), "skein_handler_calls") // see the changelog
			if sourceOf(value) != "" && got != value && !yielded && !removed {
				lost = append(lost, fmt.Sprintf("%s of %s: got %q, want %q", variable, name, got, value))
			}
		}
	}
	slices.Sort(lost)
	return lost
}

// wantSource checks variables of each kind.
func wantSource(t *testing.T, p project, source string) {
	t.Helper()
	for name, variables := range map[string]string{
		"edge":   "SKEIN_CONNECT SKEIN_CHECK_ORIGIN SKEIN_EVENTS_HANDLER SKEIN_LOG_LEVEL OTEL_TRACES_SAMPLER",
		"router": "SKEIN_HISTORY_STORE SKEIN_HANDLER_SECRET SKEIN_CLUSTER SKEIN_OTLP_ENDPOINT SKEIN_TRACE_RATIO",
	} {
		for variable := range strings.FieldsSeq(variables) {
			if got := p.Services[name].Environment[variable]; sourceOf(got) != source {
				t.Errorf("%s of %s: got %q, want the value from %s", variable, name, got, source)
			}
		}
	}
}
