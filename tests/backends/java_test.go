//go:build e2e

package backends

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// Each block of code begins with a comment that names its file.
func TestJavaPageQuotesTheExample(t *testing.T) {
	indentation, code := regexp.MustCompile(`(?m)^ +`), blocks(read(t, "docs/java.md"), "java")
	if len(code) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range code {
		name, quoted, _ := strings.Cut(indentation.ReplaceAllString(block, ""), "\n")
		file := "examples/java-orders/" + strings.TrimPrefix(name, "// ")
		if !strings.Contains(indentation.ReplaceAllString(read(t, file), ""), quoted) {
			t.Errorf("%s does not contain\n%s", file, quoted)
		}
	}
}

func TestJavaPageNamesThePackagesOfTheTests(t *testing.T) {
	var want []string
	rows := regexp.MustCompile(`(?m)^lint,clients +\S+ (.*)$`).FindAllStringSubmatch(read(t, ".ci/programs"), -1)
	for _, row := range rows {
		want = append(want, strings.Fields(row[1])...)
	}
	got := strings.Fields(strings.ReplaceAll(blocks(read(t, "docs/java.md"), "sh")[0], `\`, ""))[3:]
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the page installs %v, want %v", got, want)
	}
}

func TestCommandsOfTheJavaPage(t *testing.T) {
	t.Parallel()
	dir, commands := t.TempDir(), blocks(read(t, "docs/java.md"), "sh")
	for _, name := range []string{"examples", "proto"} {
		if err := os.Symlink(filepath.Join(process.Root(), name), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	start := func(id, script, prints string) *process.Process {
		p := process.New(t, id, "bash", "", "-ec", script).In(dir).AsGroup()
		p.With("PATH=" + program("") + ":" + os.Getenv("PATH")).Launch(t)
		process.Eventually(t, 3*patience, id+" prints "+prints, func() bool {
			p.Alive(t)
			return strings.Contains(p.Output.String(), prints)
		})
		return p
	}
	start("skein", commands[1], "127.0.0.1:4000")
	backend := start("backend", commands[2], "subscribed")

	sign := []string{"token", "make", "--sub", "ada", "--claim", "orders=[1]", "--key", filepath.Join(dir, "secret.key")}
	token, err := exec.CommandContext(t.Context(), program("skein"), sign...).Output()
	if err != nil {
		t.Fatal(err)
	}

	path := wsclient.Path + "&token=" + strings.TrimSpace(string(token))
	conn, response, err := wsclient.Upgrade(t.Context(), "127.0.0.1:4000", path, nil)
	if conn == nil {
		t.Fatalf("got status %d and %v, want a socket", response.Status, err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	for _, step := range []struct{ ref, frame, want string }{
		{"0", `["1","0","order:2","phx_join",{}]`, `"reason":"not allowed for this user"`},
		{"1", `["1","1","order:1","phx_join",{}]`, `"status":"ok"`},
		{"2", `["1","2","order:1","cancel",{}]`, `"reason":"unknown event"`},
		{"3", `["1","3","order:1","note",{"text":"ring twice"}]`, `"status":"ok"`},
	} {
		if got := reply(conn, step.ref, step.frame); !strings.Contains(got, step.want) {
			t.Errorf("%s: got %s, want %s", step.frame, got, step.want)
		}
	}
	process.Eventually(t, patience, "the backend prints the note", func() bool {
		return strings.Contains(backend.Output.String(), `order:1 {"text":"ring twice"}`)
	})
}
