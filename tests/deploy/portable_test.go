//go:build e2e

package deploy

import (
	gobuild "go/build"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// macOSOverlay returns an overlay with which Go selects Skein's own files as on macOS.
func macOSOverlay(t *testing.T) string {
	t.Helper()
	constraint := regexp.MustCompile(`(?m)^//go:build .*`)
	selects := func(system, path string) bool {
		target := gobuild.Default
		target.GOOS = system
		match, err := target.MatchFile(filepath.Split(path))
		if err != nil {
			t.Fatal(err)
		}
		return match
	}

	replaced := map[string]string{}
	for name := range strings.FieldsSeq(output(t, "git", "ls-files", "*.go", ":!*_test.go")) {
		path := filepath.Join(process.Root(), name)
		linux := selects("linux", path)
		macOS := selects("darwin", path)

		switch {
		case linux && !macOS:
			replaced[path] = ""
		case macOS && !linux:
			replaced[path] = yamlFile(t, constraint.ReplaceAllString(read(t, path), ""))
		}
	}

	return yamlFile(t, map[string]any{"Replace": replaced})
}

// The kernel is still Linux, but none of Skein's code for it is in the program.
func TestTheCodeForMacOSDeliversMessages(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "skein")
	output(t, "go", "build", "-overlay", macOSOverlay(t), "-ldflags=-s", "-o", program, "./cmd/skein")

	addresses := process.Addresses(t, 4)
	clients, router, presence := addresses[0], addresses[1], addresses[2]
	dev := process.New(t, "dev", program, clients,
		"dev", "--listen", clients, "--grpc", router, "--presence-grpc", presence, "--http", addresses[3])
	dev.Start(t)

	for _, via := range []string{"socket", "grpc"} {
		output(t, program, "verify", "--edge", clients, "--router", router, "--presence", presence,
			"--via", via, "--subscribers", "20", "--topics", "2", "--rate", "20", "--duration", "2s")
	}

	dev.Stop(t)
	if log := dev.Output.String(); !strings.Contains(log, "using the portable engine") {
		t.Errorf("the program has the socket engine for Linux:\n%s", log)
	}
}
