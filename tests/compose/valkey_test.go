//go:build e2e

package compose

import (
	"archive/tar"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// examplePassword is the default of SKEIN_VALKEY_PASSWORD.
const examplePassword = "skein-example-password-not-secret"

// importValkey creates a replacement for the image of Valkey, with the Redis of this machine.
func (e *engine) importValkey(t *testing.T) {
	t.Helper()
	server, err := exec.LookPath("redis-server")
	if err != nil {
		t.Fatal(err)
	}
	e.importImage(t, "valkey/valkey:8.1", []string{"ENV PATH=/usr/bin:/bin"}, func(i image) {
		i.program(server)
		i.program("redis-cli")
		i.header(&tar.Header{Typeflag: tar.TypeSymlink, Name: "usr/bin/valkey-server", Linkname: server})
		i.header(&tar.Header{Typeflag: tar.TypeDir, Name: "data/", Mode: 0o755, Uid: 999, Gid: 999})
	})
}

// filesOfReadme returns the files in the COMPOSE_FILE of the README.
func filesOfReadme(t *testing.T) (files []string) {
	t.Helper()
	start := commandsOfReadme(t)[0]
	exported := regexp.MustCompile(`COMPOSE_FILE=(\S+)`).FindStringSubmatch(start)
	if exported == nil {
		t.Fatalf("the README starts its fleet without COMPOSE_FILE: %s", start)
	}

	for file := range strings.SplitSeq(exported[1], ":") {
		files = append(files, filepath.Join(root, file))
	}
	return files
}

// addValkey runs the fleet with the files of the README. A history then continues after a crash of all
// routers, and Valkey still has it after a restart.
func addValkey(t *testing.T, s *stack) {
	s.importValkey(t)
	for _, file := range filesOfReadme(t) {
		if !slices.Contains(s.files, file) {
			s.files = append(s.files, file)
		}
	}
	s.compose(t, "up", "-d", "--no-build")
	s.agreed(t, 3, 3)
	publish := func() (history string) {
		var published struct{ Cursor string }
		eventually(t, time.Minute, "a publish succeeds", func() error {
			return s.skein(t, &published, "publish", "room:kept", "said", "{}")
		})
		return published.Cursor[:strings.LastIndex(published.Cursor, ":")+1]
	}
	first := publish()
	if first == "" {
		t.Fatal("the topic has no history")
	}
	routers := s.containers(t, "router")
	s.docker(t, append([]string{"kill"}, routers...)...)
	s.docker(t, append([]string{"start"}, routers...)...)
	s.agreed(t, 3, 3)
	if now := publish(); now != first {
		t.Errorf("after a crash of all routers, the history %s became %s", first, now)
	}
	s.compose(t, "restart", "valkey")
	keys := []string{"exec", s.containers(t, "valkey")[0], "redis-cli", "-a", examplePassword, "KEYS", "*"}
	eventually(t, time.Minute, "Valkey has loaded the history", func() error {
		out, err := s.try(t.Context(), "docker", keys...)
		if err == nil && !strings.Contains(out, "room:kept") {
			err = fmt.Errorf("its keys are %q", out)
		}
		return err
	})
}
