// Command notices prints the licences and notices of the code that programs contain: Go's own
// library, the modules that they link on a platform, and the npm packages in web/dist. It fails if
// a package has no licence. Run it in the root of the repository:
//
//	go run ./.ci/notices SYSTEM ARCHITECTURE PACKAGE...
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

var (
	licence = regexp.MustCompile(`^(UNLICENSE|LICEN[CS]E|COPYING)|^(?i:licen[cs]e(\.md|\.txt)?)$`)
	notice  = regexp.MustCompile(`^(NOTICE|COPYRIGHT|PATENTS)`)
)

// goPackage and module are parts of the output of go list.
type goPackage struct {
	ImportPath, Dir string
	EmbedFiles      []string
	Module          *module // nil in Go's own library
}

type module struct {
	Path, Version, Dir string
	Main               bool
}

// component is a section of the output. The names of its files are relative to dir.
type component struct{ title, source, dir string }

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 {
		return errors.New("name a system, an architecture and packages, such as linux amd64 ./cmd/skein")
	}

	list := exec.Command("go", append([]string{"list", "-deps", "-json=ImportPath,Dir,EmbedFiles,Module"}, args[2:]...)...)
	list.Env = append(os.Environ(), "GOOS="+args[0], "GOARCH="+args[1], "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}

	files := map[component][]string{}
	for decoder := json.NewDecoder(bytes.NewReader(listed)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return err
		}
		if err := collect(files, p); err != nil {
			return err
		}
	}
	return write(files)
}

// collect adds the files that apply to a package.
func collect(files map[component][]string, p goPackage) error {
	var c component
	switch m := p.Module; {
	case m == nil:
		goroot := strings.TrimSuffix(p.Dir, "/src/"+p.ImportPath)
		c = component{"Go " + strings.TrimPrefix(runtime.Version(), "go"), "https://go.dev/dl/", goroot}
	case !m.Main:
		// The MPL requires this pointer to the source.
		c = component{m.Path + " " + m.Version, "https://pkg.go.dev/" + m.Path + "@" + m.Version, m.Dir}
	default:
		const bundled = "dist/licenses.txt" // Vite writes it
		if slices.Contains(p.EmbedFiles, bundled) {
			files[component{"The demo and the dashboard", "the npm packages below", p.Dir}] = []string{bundled}
		}
		return nil
	}

	names, err := legalFiles(c.dir, p.Dir)
	if err != nil {
		return err
	}
	if p.Module == nil && !slices.Contains(names, "LICENSE") {
		// Debian and Homebrew move Go's licence out of its folder. This file has the same text.
		names = append(names, "src/vendor/golang.org/x/net/LICENSE")
	}

	licensed := slices.ContainsFunc(names, func(name string) bool { return licence.MatchString(filepath.Base(name)) })
	if !licensed {
		return fmt.Errorf("%s has no licence in %s, so it cannot be passed on", p.ImportPath, c.dir)
	}
	files[c] = append(files[c], names...)
	return nil
}

// legalFiles searches each folder from a package up to the root of its module, because modules
// contain copies of other projects.
func legalFiles(root, dir string) ([]string, error) {
	var names []string
	for ; strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}

		for _, entry := range entries {
			name := entry.Name()
			isLegal := licence.MatchString(name) || notice.MatchString(name)
			if !entry.IsDir() && isLegal {
				names = append(names, strings.TrimPrefix(filepath.Join(dir, name), root+"/"))
			}
		}
	}
	return names, nil
}

func write(files map[component][]string) error {
	out := bytes.NewBufferString("# Third-party notices\n\nThis build of Skein contains the following software. Its source is unchanged, and is available under the terms below.\n")
	for _, c := range slices.SortedFunc(maps.Keys(files), func(a, b component) int { return cmp.Compare(a.title, b.title) }) {
		fmt.Fprintf(out, "\n## %s\n\nSource: %s\n", c.title, c.source)

		slices.Sort(files[c])
		for _, name := range slices.Compact(files[c]) {
			text, err := os.ReadFile(filepath.Join(c.dir, name))
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "\n### %s\n\n````text\n%s\n````\n", name, text)
		}
	}

	_, err := out.WriteTo(os.Stdout)
	return err
}
