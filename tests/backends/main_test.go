//go:build e2e

package backends

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/internal/rerun"
	"github.com/skein-mesh/skein/tests/namespaces"
	"github.com/skein-mesh/skein/tests/process"
)

var release = flag.String("release", process.Root(), "checkout whose programs and clients are tested")

// builtVariable names the folder with the compiled drivers. Set it to keep them for the next run.
const builtVariable = "BUILT_DRIVERS"

func built(elements ...string) string {
	return filepath.Join(append([]string{os.Getenv(builtVariable)}, elements...)...)
}

func TestMain(m *testing.M) {
	flag.Parse()
	if _, err := os.Stat(filepath.Join(*release, "clients/python")); err != nil {
		clients = slices.DeleteFunc(clients, func(c client) bool { return usesPackage(c.name) })
	}
	if os.Getenv(rerun.Inside) != "" {
		code := namespaces.Run(m)
		results.print(os.Stdout)
		os.Exit(code)
	}
	code, err := runOutside(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// runOutside builds the drivers before it enters the namespaces, because installing programs needs the network.
func runOutside(m *testing.M) (code int, err error) {
	if os.Getenv(builtVariable) == "" {
		dir, err := os.MkdirTemp("", "skein-drivers-")
		if err != nil {
			return 1, err
		}
		defer os.RemoveAll(dir)
		os.Setenv(builtVariable, dir)
	}
	if _, err := os.Stat(built("goclient")); err != nil {
		if err := buildDrivers(); err != nil {
			return 1, err
		}
	}
	return namespaces.Run(m), nil
}

// buildDrivers compiles the drivers for Go and Java, installs the Python package, and follows
// examples/python-grpc.
func buildDrivers() error {
	page, err := os.ReadFile(filepath.Join(process.Root(), "examples/python-grpc/README.md"))
	if err != nil {
		return err
	}
	generate := blocks(string(page), "sh")[0]
	generate = strings.Replace(generate, "skein/payload/", "skein/handler/v1/handler.proto skein/payload/", 1)
	scripts := []string{
		installPackage,
		`cd "$RELEASE" && go build -o "$BUILT_DRIVERS/goclient" "$ROOT/tests/backends/drivers/goclient/main.go"`,
		`[ ! -e "$RELEASE/docs/java.md" ] ||
			"$ROOT/examples/java-orders/build" java "$ROOT/tests/backends/drivers/Driver.java"`,
		`ln -s "$ROOT" skein && mkdir python && cd python && "$ROOT/.ci/tool" ` + generate,
	}
	failures := make(chan error, len(scripts))
	for _, script := range scripts {
		go func() {
			cmd := exec.Command("bash", "-ec", script)
			cmd.Dir = built()
			cmd.Env = append(os.Environ(), "ROOT="+process.Root(), "RELEASE="+*release)
			out, err := cmd.CombinedOutput()
			if err != nil {
				err = fmt.Errorf("%s: %w\n%s", script, err, out)
			}
			failures <- err
		}()
	}
	for range scripts {
		err = errors.Join(err, <-failures)
	}
	return err
}

// blocks returns the code of a page in one language.
func blocks(page, language string) []string {
	var code []string
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(page, -1) {
		code = append(code, found[1])
	}
	return code
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(process.Root(), file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
