package arch

import (
	"go/ast"
	"go/build"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unscheduled has the folders whose tests run only by hand, with the reason.
var unscheduled = map[string]string{
	"examples/go-postgres":   "it is a module of its own, whose test TestGoGuide runs in a copy",
	"tests/bench":            "its tests print measurements, which need a quiet machine",
	"tests/internal/sockets": "its test prints measurements, which take long in an emulator",
}

func fileText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(root + "/" + pattern)
	if err != nil || len(names) == 0 {
		t.Fatalf("%s matches %d files: %v", pattern, len(names), err)
	}
	for i, name := range names {
		names[i] = strings.TrimPrefix(name, root+"/")
	}
	return names
}

// ciTest returns the lines that .ci/test prints.
func ciTest(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), root+"/.ci/test", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf(".ci/test %v: %v", args, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// goTest is a test, or a file that TestPhoenixJS runs.
type goTest struct{ file, name string }

func goTests(t *testing.T) (all []goTest) {
	t.Helper()
	for _, s := range sources(t) {
		for _, declaration := range s.file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			switch {
			case !ok || f.Recv != nil || !strings.HasSuffix(s.path, "_test.go") || f.Name.Name == "TestMain":
			case f.Name.Name == "TestPhoenixJS":
				for _, name := range glob(t, "tests/phoenixjs/*/*.test.mjs") {
					all = append(all, goTest{s.path, "TestPhoenixJS/" + path.Base(name)})
				}
			case strings.HasPrefix(f.Name.Name, "Test"), strings.HasPrefix(f.Name.Name, "Fuzz"):
				all = append(all, goTest{s.path, f.Name.Name})
			}
		}
	}
	return all
}

// pattern is the value of -run or -skip: alternatives, each with an expression for every level of subtests.
type pattern [][]*regexp.Regexp

func parsePattern(text string) (p pattern) {
	for _, alternative := range regexp.MustCompile(`(?:\([^)]*\)|[^|])+`).FindAllString(text, -1) {
		var levels []*regexp.Regexp
		for level := range strings.SplitSeq(alternative, "/") {
			levels = append(levels, regexp.MustCompile(level))
		}
		p = append(p, levels)
	}
	return p
}

// matches reports whether the pattern applies to a whole test, and not only to some of its subtests.
func (p pattern) matches(test string) bool {
	names := strings.Split(test, "/")
	return slices.ContainsFunc(p, func(levels []*regexp.Regexp) bool {
		return len(levels) <= len(names) && slices.EqualFunc(levels, names[:len(levels)], (*regexp.Regexp).MatchString)
	})
}

// goCommand is a call of go test.
type goCommand struct {
	packages, tags []string
	run, skip      pattern
	short          bool
}

// goCommands returns the calls of go test in a plan, and in the scripts that it runs without arguments.
func goCommands(t *testing.T, plan []string) (commands []goCommand) {
	t.Helper()
	for _, line := range plan {
		switch words := strings.Split(line, "\t"); {
		case words[0] == "go":
			commands = append(commands, parseCommand(words))
		case len(words) == 1:
			for _, call := range regexp.MustCompile(`(?m)^go test .*`).FindAllString(fileText(t, line), -1) {
				commands = append(commands, parseCommand(strings.Fields(call)))
			}
		}
	}
	return commands
}

func parseCommand(words []string) (c goCommand) {
	for i, word := range words {
		switch {
		case word == "-short":
			c.short = true
		case word == "-tags":
			c.tags = strings.Split(words[i+1], ",")
		case word == "-run":
			c.run = parsePattern(words[i+1])
		case word == "-skip":
			c.skip = parsePattern(words[i+1])
		case strings.HasPrefix(word, "./"), strings.HasPrefix(word, module):
			c.packages = append(c.packages, path.Clean(strings.Replace(word, module, ".", 1)))
		}
	}
	return c
}

func (c goCommand) runs(t *testing.T, test goTest) bool {
	t.Helper()
	folder := path.Dir(test.file)
	listed := slices.ContainsFunc(c.packages, func(name string) bool {
		parent, recursive := strings.CutSuffix(name, "...")
		return name == folder || recursive && strings.HasPrefix(folder+"/", parent)
	})
	if !listed || c.run != nil && !c.run.matches(test.name) || c.skip.matches(test.name) {
		return false
	}
	builder := build.Default
	builder.BuildTags = c.tags
	compiled, err := builder.MatchFile(filepath.Join(root, folder), path.Base(test.file))
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

func TestEverySuiteRuns(t *testing.T) {
	t.Parallel()
	tests := goTests(t)
	gate, check := ciTest(t, "--plan", "gate"), ciTest(t, "--plan", "check", "weekly")

	// So a release needs no run of the gate. A run with -short does not count, because tests can skip it.
	t.Run("make check or the weekly run has each test", func(t *testing.T) {
		commands := goCommands(t, check)
		for _, test := range tests {
			runs := slices.ContainsFunc(commands, func(c goCommand) bool { return !c.short && c.runs(t, test) })
			if !runs && unscheduled[path.Dir(test.file)] == "" {
				t.Errorf("no part of .ci/parts.sh runs %s of %s", test.name, test.file)
			}
		}
	})

	// Otherwise a renamed test would leave the gate unnoticed.
	t.Run("each name in a selection is a test", func(t *testing.T) {
		for _, c := range goCommands(t, slices.Concat(gate, check)) {
			for _, alternative := range c.run {
				c.run = pattern{alternative}
				if !slices.ContainsFunc(tests, func(test goTest) bool { return c.runs(t, test) }) {
					t.Errorf(".ci/parts.sh selects %v in %v, which is no test", alternative, c.packages)
				}
			}
		}
	})
}

// script is code that runs if other code that runs matches call.
type script struct{ name, call, text string }

// scripts returns the scripts of .ci, the targets of make that lead to them, the suites of Node that TestPhoenixJS
// does not find, and the tests of pinned tools.
func scripts(t *testing.T) (all []script) {
	t.Helper()
	add := func(name, call string) { all = append(all, script{name, call, fileText(t, name)}) }
	for _, name := range glob(t, ".ci/*") {
		info, err := os.Stat(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		if !info.IsDir() && path.Ext(name) != ".md" {
			add(name, `(\.ci|"\$0"\))/`+regexp.QuoteMeta(path.Base(name))+`\b`)
		}
	}
	rule := regexp.MustCompile(`(?m)^([\w-]+):.*\n((\t.*\n)+)`)
	for _, target := range rule.FindAllStringSubmatch(fileText(t, "Makefile"), -1) {
		all = append(all, script{call: `make[ ",]+` + target[1] + `\b`, text: target[2]})
	}
	for _, name := range slices.Concat(files(t, ".mjs"), files(t, ".js"), files(t, ".ts")) {
		named := strings.Contains(name, ".test.")
		if named && path.Dir(path.Dir(name)) == "tests/phoenixjs" && path.Ext(name) == ".mjs" {
			continue
		}
		if strings.HasPrefix(name, "clients/js/src/") && strings.HasSuffix(name, ".test.mjs") {
			add(name, `-C clients/js node --test\n`) // Node finds these files by their names
		} else if named || strings.Contains(fileText(t, name), `"node:test"`) {
			add(name, `["/]`+regexp.QuoteMeta(path.Base(name))+`"`)
		}
	}
	for _, name := range glob(t, ".ci/pinned/*/*_test.go") {
		add(name, "go -C "+regexp.QuoteMeta(path.Dir(name))+" test")
	}
	return all
}

func TestEveryScriptIsCalled(t *testing.T) {
	t.Parallel()
	var running []string // the text of files
	suites := slices.Concat(glob(t, "tests/*/*_test.go"), glob(t, "tests/internal/*/*_test.go"))
	for _, name := range slices.Concat(glob(t, ".github/workflows/*"), suites) {
		if path.Dir(name) != "tests/arch" {
			running = append(running, fileText(t, name))
		}
	}
	for waiting := scripts(t); ; {
		var code strings.Builder
		for line := range strings.Lines(strings.Join(running, "\n")) {
			if mayCall(line) {
				code.WriteString(line)
			}
		}
		running = nil
		waiting = slices.DeleteFunc(waiting, func(s script) bool {
			called := regexp.MustCompile(s.call).MatchString(code.String())
			if called {
				running = append(running, s.text)
			}
			return called
		})
		if running != nil {
			continue
		}
		for _, s := range waiting {
			if s.name != "" {
				t.Errorf("no test, part or workflow runs %s", s.name)
			}
		}
		return
	}
}

// mayCall leaves out comments, and the many lines that would only slow down the search.
func mayCall(line string) bool {
	line = strings.TrimSpace(line)
	has := func(text string) bool { return strings.Contains(line, text) }
	isComment := strings.HasPrefix(line, "#") || strings.HasPrefix(line, "//")
	return !isComment && slices.ContainsFunc([]string{".ci/", `"$0"`, "make", `s"`, "--test"}, has)
}

func TestEveryPartHasAWorkflow(t *testing.T) {
	t.Parallel()
	listed := ciTest(t, "--list", "gate", "prerelease", "nightly", "weekly")
	for _, match := range regexp.MustCompile(`(?m)^part_(\w+)\(`).FindAllStringSubmatch(fileText(t, ".ci/parts.sh"), -1) {
		if !slices.Contains(listed, match[1]) {
			t.Errorf("the part %s is in none of the lists gate, prerelease, nightly and weekly", match[1])
		}
	}
	for _, match := range regexp.MustCompile(`(?m)^[^#\s]\S*`).FindAllString(fileText(t, ".ci/programs"), -1) {
		for part := range strings.SplitSeq(match, ",") {
			if !slices.Contains(listed, part) {
				t.Errorf(".ci/programs names the unknown part %s", part)
			}
		}
	}
	const calls = "uses: ./.github/workflows/parts.yml\n    with:\n      list: "
	for name, wanted := range map[string][]string{
		".ci/run":                       {") make test\n", "\n.ci/test gate\n"},
		".github/workflows/ci.yml":      {"pull_request:", "run: .ci/run\n"},
		".github/workflows/parts.yml":   {`.ci/test --list "$LIST"`, "make check PART=${{ matrix.part }}"},
		".github/workflows/nightly.yml": {"schedule:", calls + "nightly\n"},
		".github/workflows/weekly.yml":  {"schedule:", calls + "weekly\n"},
		".github/workflows/release.yml": {
			`.ci/tag --check "$GITHUB_REF_NAME"`, "check:\n    needs: tag\n    " + calls + "prerelease\n",
			"publish:\n    needs: check\n",
		},
	} {
		for _, text := range wanted {
			if !strings.Contains(fileText(t, name), text) {
				t.Errorf("%s lacks %q", name, text)
			}
		}
	}
}

// The versions of Go and Node are named in several files, and each must follow when one is raised.
func TestFilesAgreeOnTheVersionsOfGoAndNode(t *testing.T) {
	t.Parallel()
	goVersion := regexp.MustCompile(`(?m)^go (1\.\d+)`).FindStringSubmatch(fileText(t, "go.mod"))[1]
	node := regexp.MustCompile(`"node": ">=(\d+)"`).FindStringSubmatch(fileText(t, "web/package.json"))[1]

	for name, wanted := range map[string][]string{
		".ci/test":                           {"Go " + goVersion, "Node " + node},
		".github/actions/prepare/action.yml": {"node-version: " + node},
		".github/workflows/ci.yml":           {`go-version: "` + goVersion, "golang:" + goVersion, "node-version: " + node},
		".github/workflows/pages.yml":        {"node-version: " + node},
		".github/workflows/parts.yml":        {"golang:" + goVersion},
		".github/workflows/release.yml":      {`go-version: "` + goVersion, "node-version: " + node},
		"README.md":                          {"Go " + goVersion, "Node " + node},
		"clients/node/package.json":          {`"node": ">=` + node},
		"deploy/docker/Dockerfile":           {"FROM golang:" + goVersion},
		"examples/go-chat/Dockerfile":        {"FROM golang:" + goVersion},
	} {
		for _, text := range wanted {
			if !strings.Contains(fileText(t, name), text) {
				t.Errorf("%s lacks %q", name, text)
			}
		}
	}
}
