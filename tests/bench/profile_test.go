//go:build bench && linux

package bench

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

var profiles = flag.String("profile", "", "folder for a profile of each process of Skein in each measurement; needs perf, and raises the figures")

// profile records the processes until stop is called. Read a file with perf report -i.
func (s *server) profile(t *testing.T) (stop func()) {
	t.Helper()
	var stops []func()
	if *profiles != "" && len(s.routers) > 0 {
		for _, p := range slices.Concat(s.edges, s.routers) {
			stops = append(stops, record(t, p.Cmd.Process.Pid, s.profileFile(t, p.ID)))
		}
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// profileFile returns a new name such as rooms-Skein-edge-0.1.perf. The number counts measurements.
func (s *server) profileFile(t *testing.T, id string) string {
	t.Helper()
	folder := fromRoot(*profiles)
	check(t, os.MkdirAll(folder, 0o750))
	name := strings.ReplaceAll(strings.TrimPrefix(t.Name(), "TestTable/"), "/", "-")
	if !strings.Contains(name, s.name) { // the servers of a steady load share one test
		name += "-" + s.name
	}
	for n := 1; ; n++ {
		file := filepath.Join(folder, fmt.Sprintf("%s-%s.%d.perf", name, id, n))
		if _, err := os.Stat(file); err != nil {
			return file
		}
	}
}

// record returns when perf has begun to take samples.
func record(t *testing.T, pid int, file string) (stop func()) {
	t.Helper()
	var problems process.Output
	cmd := exec.CommandContext(t.Context(), "perf", "record", "-g", "--freq=999", "--no-buildid", "--no-bpf-event",
		"--delay=-1", "--control=fd:0,1", "--pid", strconv.Itoa(pid), "--output", file)
	cmd.Stderr = &problems
	commands, err := cmd.StdinPipe()
	check(t, err)
	acknowledgements, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	fmt.Fprintln(commands, "enable")
	if _, err := acknowledgements.Read(make([]byte, 16)); err != nil {
		t.Fatalf("perf: %v: %s", cmd.Wait(), problems.String())
	}
	return func() {
		fmt.Fprintln(commands, "stop") // perf has already ended if the process has
		if err := cmd.Wait(); err != nil {
			t.Errorf("perf: %v: %s", err, problems.String())
		}
	}
}

// fromRoot resolves a path of a flag, because go test runs in the folder of the package.
func fromRoot(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(process.Root(), path)
}
