//go:build e2e

package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// timeout limits every wait. No test expects it to pass.
const timeout = 5 * time.Minute

// terminal is one shell. Its background processes end with the test.
type terminal struct {
	*process.Process
	dir    string // folder for files with commands
	fifo   *os.File
	pasted int
}

// open opens a terminal in the folder of the reader.
func (r *reader) open(name string) *terminal {
	r.t.Helper()
	dir := r.t.TempDir()
	fifo := filepath.Join(dir, "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		r.t.Fatal(err)
	}
	file, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	p := r.process(name, "bash", filepath.Join(process.Root(), "tests/docs/testdata/terminal.sh"), fifo)
	p.Launch(r.t)
	r.t.Cleanup(func() { _ = file.Close() }) // the shell has its own descriptor
	return &terminal{Process: p, dir: dir, fifo: file}
}

// paste runs commands in the terminal and returns their output. Each command must exit
// with status 0.
func (c *terminal) paste(t *testing.T, commands string) string {
	t.Helper()
	c.pasted++
	file := filepath.Join(c.dir, fmt.Sprintf("%d.sh", c.pasted))
	if err := os.WriteFile(file, []byte(commands), 0o600); err != nil {
		t.Fatal(err)
	}
	before := len(c.Output.String())
	if _, err := fmt.Fprintln(c.fifo, file); err != nil {
		t.Fatal(err)
	}
	end := regexp.MustCompile(`(?m)^== ` + regexp.QuoteMeta(file) + `: (\d+)$`)
	var output, status string
	process.Eventually(t, timeout, "the end of: "+commands, func() bool {
		c.Alive(t)
		output = c.Output.String()[before:]
		if at := end.FindStringSubmatchIndex(output); at != nil {
			output, status = output[:at[0]], output[at[2]:at[3]]
		}
		return status != ""
	})
	if status != "0" {
		t.Fatalf("a command exited with status %s:\n%s\n%s", status, commands, output)
	}
	return output
}

// process prepares a program with the folder and environment of the reader.
func (r *reader) process(name, program string, args ...string) *process.Process {
	r.t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		r.t.Fatalf("%v: run .ci/install check first", err)
	}
	return process.New(r.t, name, path, "", args...).In(r.dir).With(r.env...).AsGroup()
}

// endless lists commands that run until ctrl-C, and what they write when they are ready.
var endless = []struct{ command, sign string }{
	{"skein tail ", "Listening"},
	{"bin/skein top\n", "elected"},
	{"bin/skein verify ", "All clients have joined"},
	{"skein dev ", "is up"},
	{"make dev ", "is up"},
	{"flask run ", "Running on"},
	{"python3 -u -m http.server ", "8080"},
}

// sign reports whether a command is endless, and what it writes when it is ready.
func sign(command string) (string, bool) {
	for _, e := range endless {
		if strings.HasPrefix(command, e.command) && !strings.HasSuffix(strings.TrimSpace(command), "&") {
			return e.sign, true
		}
	}
	return "", false
}

// commands splits a block before and after each endless command, because users run these
// in their own terminal.
func commands(text string) []string {
	var parts []string
	plain, line := "", ""
	for part := range strings.Lines(text) {
		line += part
		if strings.HasSuffix(part, "\\\n") {
			continue
		}
		if _, waits := sign(line); waits {
			parts = append(parts, plain, line)
			plain = ""
		} else {
			plain += line
		}
		line = ""
	}
	parts = append(parts, plain)
	kept := parts[:0]
	for _, part := range parts {
		if strings.TrimSpace(part) != "" {
			kept = append(kept, part)
		}
	}
	return kept
}
