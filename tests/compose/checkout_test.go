//go:build e2e

package compose

import (
	"archive/tar"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// currentCompose returns the command of the current Compose. Debian's Docker has no buildx for it, so it
// builds only with DOCKER_BUILDKIT=0.
func currentCompose() string { return process.Root() + "/.ci/tool docker-compose" }

// compose2 returns the command of the Compose that tests use by default. It builds with BuildKit, also without buildx.
func compose2() string { return process.Root() + "/.ci/tool docker-compose-2" }

// useCheckout puts the Compose files of a folder into the checkout, as a pull would. Its Dockerfiles then
// begin with images of the folder's programs, so a build needs neither a compiler nor BuildKit.
func (m *machine) useCheckout(t *testing.T, folder string, programs ...string) {
	t.Helper()
	for _, program := range programs {
		m.importProgram(t, "built-"+program, folder+"/bin/"+program)
	}
	m.run(t, fmt.Sprintf(`rm -rf bin; cp -R %q/deploy . && chmod -R a+rX .
		mkdir -p examples/go-chat
		printf 'ARG SERVICE\nFROM built-$SERVICE\n' >deploy/docker/Dockerfile
		echo 'FROM built-chat' >examples/go-chat/Dockerfile`, folder))
}

// importProgram creates the image of a program of Skein, as its Dockerfile does.
func (m *machine) importProgram(t *testing.T, name, program string) {
	t.Helper()
	changes := []string{
		"USER 65532:65532", `ENTRYPOINT ["/skein"]`,
		`HEALTHCHECK --interval=10s --timeout=5m --start-period=5m CMD ["/skein", "healthcheck"]`,
	}
	m.importImage(t, name, changes, func(i image) {
		i.executable(program, "/skein")
		for _, volume := range []string{"authority/", "certs/", "trust/"} {
			i.header(&tar.Header{Typeflag: tar.TypeDir, Name: volume, Mode: 0o755, Uid: 65532, Gid: 65532})
		}
	})
}

var allPrograms = []string{"skein", "skein-router", "skein-presence", "skein-edge"}

// inventory has the containers of each service. Each entry changes when its container restarts.
type inventory map[string][]string

func (m *machine) inventory(t *testing.T) inventory {
	t.Helper()
	all := inventory{}
	for line := range strings.Lines(m.run(t, `docker inspect $(docker ps -aq) --format \
		'{{index .Config.Labels "com.docker.compose.service"}} {{.Id}} {{.State.StartedAt}}' | sort`)) {
		service, container, _ := strings.Cut(line, " ")
		all[service] = append(all[service], container)
	}
	return all
}

// wantReplaced checks that these services have as many containers as before, all new, and that no other has changed.
func wantReplaced(t *testing.T, before, after inventory, services ...string) {
	t.Helper()
	all := maps.Clone(before)
	maps.Copy(all, after)
	for service := range all {
		was, is := before[service], after[service]
		ok := slices.Equal(was, is)
		if slices.Contains(services, service) {
			ok = len(is) == max(len(was), 1) && !slices.ContainsFunc(is, func(c string) bool { return slices.Contains(was, c) })
		}
		if !ok {
			t.Errorf("%s had the containers %q, and now has %q; want new ones only for %q", service, was, is, services)
		}
	}
}
