// Package daemontest tests a daemon: its arguments, start and clean stop.
package daemontest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/tests/process"
)

// Program is the function that main calls with the arguments, environment and standard
// error of the process.
type Program = func(ctx context.Context, args []string, getenv func(string) string, stderr io.Writer) error

// Test starts run on free ports, stops it, and calls it with invalid arguments.
func Test(t *testing.T, run Program) {
	t.Run("starts and stops", func(t *testing.T) { startsAndStops(t, run) })
	t.Run("invalid configuration returns exit code 2", func(t *testing.T) { rejectsInvalidConfiguration(t, run) })
	t.Run("reloads a changed file", func(t *testing.T) { reloads(t, run) })
	t.Run("stays healthy with a faulty file", func(t *testing.T) { outlivesAFaultyFile(t, run) })
	t.Run("help", func(t *testing.T) { printsHelp(t, run) })
}

func none(string) string { return "" }

func startsAndStops(t *testing.T, run Program) { whileReady(t, run, nil, func(string) {}) }

func reloads(t *testing.T, run Program) {
	path := filepath.Join(t.TempDir(), "skein.yaml")
	write := func(text string) {
		if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
	}
	write("watch_config: true\n")
	whileReady(t, run, []string{"--config", path, process.GossipKey, process.RequireKey}, func(admin string) {
		write("watch_config: true\napi_keys: [{name: chat, scopes: [publish], sha256: " + strings.Repeat("ab", 32) + "}]\n")
		applied := regexp.MustCompile(`skein_config_reloads_total\{.*result="applied".*\} 1\n`)
		if !eventually(func() bool { _, page := get(t, "http://"+admin+"/metrics"); return applied.Match(page) }) {
			t.Error("the process has not applied the file")
		}
	})
}

func outlivesAFaultyFile(t *testing.T, run Program) {
	path := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(path, []byte("nonsense: true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var args []string
	whileReady(t, run, nil, func(admin string) {
		args = []string{"healthcheck", "--config", path, "--admin", admin}
		if err := run(t.Context(), args, none, io.Discard); err != nil {
			t.Errorf("the check of a ready process failed: %v", err)
		}
	})
	if err := run(t.Context(), args, none, io.Discard); err == nil || !strings.Contains(err.Error(), "nonsense") {
		t.Errorf("the check of a stopped process returned %v, want the problem of its file", err)
	}
}

// whileReady runs the program with further arguments, and calls test with its admin address.
func whileReady(t *testing.T, run Program, further []string, test func(admin string)) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	logs, stderr := io.Pipe()
	done := make(chan error, 1)
	go func() {
		args := []string{"--id", "one", "--grpc", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--admin", "127.0.0.1:0"}
		err := run(ctx, append(args, further...), none, stderr)
		_ = stderr.Close() // closing a pipe cannot fail
		done <- err
	}()
	lines := bufio.NewScanner(logs)
	admin := ""
	for admin == "" && lines.Scan() {
		var line struct {
			Admin string `json:"admin"`
		}
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			t.Fatalf("%v in %s", err, lines.Text())
		}
		admin = line.Admin
	}
	go func() { _, _ = io.Copy(io.Discard, logs) }()
	if !eventually(func() bool { status, _ := get(t, "http://"+admin+"/readyz"); return status == http.StatusOK }) {
		t.Error("the process did not become ready")
	}
	test(admin)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func get(t *testing.T, url string) (status int, body []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil
	}
	body, _ = io.ReadAll(resp.Body) // the caller tries again
	_ = resp.Body.Close()
	return resp.StatusCode, body
}

func eventually(ok func() bool) bool {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.After(30 * time.Second); !ok(); {
		select {
		case <-tick.C:
		case <-deadline:
			return false
		}
	}
	return true
}

func rejectsInvalidConfiguration(t *testing.T, run Program) {
	err := run(t.Context(), []string{"--grpc", "x", "--gossip", "0.0.0.0:1", "--nonsense"}, none, io.Discard)
	if conf.ExitCode(err) != 2 {
		t.Fatalf("exit code %d for %v", conf.ExitCode(err), err)
	}
	for _, want := range []string{`"x"`, "gossip-keys", "nonsense"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not contain %s:\n%s", want, err)
		}
	}
}

func printsHelp(t *testing.T, run Program) {
	var out strings.Builder
	err := run(t.Context(), []string{"--help"}, none, &out)
	if !errors.Is(err, conf.ErrHelp) || !strings.Contains(out.String(), "--gossip-keys") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
