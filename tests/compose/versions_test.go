//go:build e2e

package compose

import (
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/tests/process"
)

// service is a part of the output of "config".
type service struct {
	Image       string
	Build       *struct{ Args map[string]string }
	Networks    map[string]any
	Environment map[string]string
	Entrypoint  []string
	Command     []string
	Ports       []struct{ Published string }
	Volumes     []struct{ Type, Source, Target string }
}

// project is the output of "config".
type project struct {
	Name     string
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
