//go:build e2e

package compose

import (
	"archive/tar"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// shared is a folder for the files that the suite builds once.
var shared string

func TestMain(m *testing.M) {
	var err error
	if shared, err = os.MkdirTemp("", "skein-compose"); err != nil {
		panic(err)
	}

	m.Run()
	if err := os.RemoveAll(shared); err != nil {
		panic(err)
	}
}

var compileChat = sync.OnceValues(func() ([]byte, error) {
	build := exec.Command("go", "build", "-o", shared, root+"/examples/go-chat/...")
	build.Env = append(build.Environ(), "CGO_ENABLED=0")
	return build.CombinedOutput()
})

// builtChat returns the program of the example backend. Building it also downloads and compiles what "go run"
// needs on a machine without a network.
func builtChat(t *testing.T) string {
	t.Helper()
	if out, err := compileChat(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(shared, "go-chat")
}

var buildFleetImages sync.Once

// loadFleetImages gives an engine the images of compose.yaml. The first caller builds them from the programs in bin/.
func (e *engine) loadFleetImages(t *testing.T) {
	t.Helper()
	archive := filepath.Join(shared, "images.tar")
	buildFleetImages.Do(func() {
		images := []string{"skein-go-chat:local"}
		e.importBackend(t, images[0])
		for _, program := range allPrograms {
			images = append(images, program+":local")
			e.docker(t, "build", "--file", root+"/deploy/docker/Dockerfile", "--tag", program+":local",
				"--build-arg", "BINARIES=prebuilt", "--build-arg", "SERVICE="+program, root)
		}
		e.docker(t, append([]string{"save", "--output", archive}, images...)...)
	})
	e.docker(t, "load", "--input", archive)
}

// fakeGo takes the place of the compiler, which would need minutes and a network: it copies the program from bin/.
const fakeGo = `#!/bin/sh
[ "$1" = build ] || exit 0
while [ "$1" != -o ]; do shift; done
PATH=$PATH:/src/bin:/opt
mkdir -p /image && cp "$(command -v "${3##*/}")" "$2"
`

// prepareBuilds makes "up --build" work with the supplied Compose files and Dockerfiles.
func (m *machine) prepareBuilds(t *testing.T) {
	t.Helper()
	m.run(t, `mkdir proto client internal examples examples/go-chat && touch go.mod go.sum
		cp "$ROOT/examples/go-chat/Dockerfile" examples/go-chat`)

	m.importImage(t, "golang:1.27-bookworm", []string{"ENV PATH=/bin"}, func(i image) {
		for _, program := range []string{"/bin/sh", "/bin/mkdir", "/bin/cp"} {
			i.program(program)
		}
		i.executable(builtChat(t), "/opt/go-chat")
		i.header(&tar.Header{Name: "bin/go", Mode: 0o755, Size: int64(len(fakeGo))})
		if _, err := i.tar.Write([]byte(fakeGo)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestExampleCompilesInItsDockerfile uses the real compiler, because that file copies only some of the sources.
func TestExampleCompilesInItsDockerfile(t *testing.T) {
	e := startEngine(t)
	e.importGo(t)
	e.docker(t, "build", "--network", "host", "--file", root+"/examples/go-chat/Dockerfile", root)
}
