// Package browsers runs pages under traffic through a deployment, and reports what they have experienced.
package browsers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// Pages is a running browsers.mjs.
type Pages struct {
	input  io.Writer
	output *json.Decoder
}

// Command returns the shell command that opens pages at an address. The topic needs a history.
func Command(address, topic string, pages int) string {
	return fmt.Sprintf("exec node '%s/tests/internal/browsers/browsers.mjs' %s %s %d",
		process.Root(), address, topic, pages)
}

// Start starts a [Command], and returns when all pages have received a message. They close with the test.
func Start(t *testing.T, cmd *exec.Cmd) *Pages {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = input.Close() // it may have exited
		_ = cmd.Wait()    // the end of the test may have killed it
		if t.Failed() {
			t.Logf("browsers.mjs: %s", &stderr)
		}
	})

	p := &Pages{input, json.NewDecoder(output)}
	p.Check(t, "the start", -1)
	return p
}

// Check fails the test if a page has lost a message, or if more than some pages were offline for over 2 s since the
// last call. A negative number allows all.
func (p *Pages) Check(t *testing.T, step string, mostHarmed int) {
	t.Helper()
	var report struct {
		Sent           int     `json:"sent"`
		Incomplete     int     `json:"incomplete"`
		Harmed         int     `json:"harmed"`
		LongestSeconds float64 `json:"seconds"`
	}
	if _, err := io.WriteString(p.input, "\n"); err != nil {
		t.Fatal(err)
	}
	if err := p.output.Decode(&report); err != nil {
		t.Fatal(err)
	}

	t.Logf("after %s: %+v", step, report)
	if report.Incomplete > 0 {
		t.Errorf("after %s, %d pages lack messages, or have them in another order", step, report.Incomplete)
	}
	if mostHarmed >= 0 && report.Harmed > mostHarmed {
		t.Errorf("%s has harmed %d pages, want at most %d", step, report.Harmed, mostHarmed)
	}
}
