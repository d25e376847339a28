package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/cmd/skein/cli"
)

// page contains the pictures. Above each picture is the command that creates it.
const page = "../../../docs/rebalancing.md"

var drawn = regexp.MustCompile("(?m)^skein (rebalance simulate .*)\n```\n\n!\\[[^]]+\\]\\((images/\\S+\\.svg)\\)$")

// TestPicturesShowTheirCommands draws the pictures of the page again. Their lines
// differ in the last digit between processors, so the test compares only their
// texts. SKEIN_UPDATE=1 writes the pictures.
func TestPicturesShowTheirCommands(t *testing.T) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	commands := drawn.FindAllStringSubmatch(string(text), -1)
	if all := strings.Count(string(text), ".svg)"); len(commands) != all || all < 5 {
		t.Errorf("found %d commands for %d pictures", len(commands), all)
	}
	for _, c := range commands {
		path := filepath.Join(filepath.Dir(page), c[2])
		picture := run(t, strings.Fields(c[1])...)
		if os.Getenv("SKEIN_UPDATE") != "" {
			if err := os.WriteFile(path, picture, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		shown, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if was, is := texts(t, shown), texts(t, picture); was != is {
			t.Errorf("%s shows %s, a run %s (SKEIN_UPDATE=1 draws it)", c[2], was, is)
		}
	}
}

// run returns the picture of a command's output.
func run(t *testing.T, args ...string) []byte {
	t.Helper()
	var result, stderr, picture bytes.Buffer
	code := cli.Main(t.Context(), cli.Env{
		Args: slices.Concat(args, []string{"-o", "json"}), Getenv: func(string) string { return "" },
		Stdin: strings.NewReader(""), Stdout: &result, Stderr: &stderr,
	})
	if code != 0 {
		t.Fatalf("skein %v: exit %d: %s", args, code, stderr.String())
	}
	if err := drawRun(&result, &picture); err != nil {
		t.Fatal(err)
	}
	return picture.Bytes()
}

func TestOnlyResultsAreDrawn(t *testing.T) {
	if err := drawRun(strings.NewReader("scenario  add\n"), &bytes.Buffer{}); err == nil || !strings.Contains(err.Error(), "-o json") {
		t.Errorf("got %v", err)
	}
}
