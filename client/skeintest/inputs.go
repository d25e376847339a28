package skeintest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	word     = regexp.MustCompile(`[^\s=,"'\[\]{}]+`)
	variable = regexp.MustCompile(`\$\{(\w+)`)
)

// declareInputs reads the files and variables that Skein will read. go test reuses a result until something changes
// that the test's own process has read, so it would otherwise report success for rules that it has never run.
// Any word can be the name of a file. Reading too much costs at most a needless run.
func declareInputs(program string, args []string) {
	settings := append([]string{program}, args...)
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "SKEIN_") {
			settings = append(settings, os.Getenv(name))
		}
	}

	config := configurationOf(args)
	settings = append(settings, config)
	declared := declareFile(config)
	if declared {
		text, _ := os.ReadFile(config) //nolint:gosec // the test names the file, and Skein reports an error
		settings = append(settings, string(text))
		for _, match := range variable.FindAllSubmatch(text, -1) {
			settings = append(settings, os.Getenv(string(match[1])))
		}
	}

	for _, setting := range settings {
		for _, name := range word.FindAllString(setting, -1) {
			declareFile(name)
		}
	}
}

// configurationOf returns the path of the configuration file, or "".
func configurationOf(args []string) string {
	path := os.Getenv("SKEIN_CONFIG")
	for i, arg := range args {
		if value, found := strings.CutPrefix(arg, "--config="); found {
			path = value
		}
		if arg == "--config" && i+1 < len(args) {
			path = args[i+1]
		}
	}
	return path
}

// declareFile makes the test's result depend on a regular file, and reports whether there is one.
func declareFile(path string) bool {
	info, err := os.Stat(path) //nolint:gosec // the test names the file
	if err != nil || !info.Mode().IsRegular() {
		return false
	}

	// go test ignores a path that does not begin with the module's folder, so lead from there to a file outside.
	folder, err := os.Getwd()
	if err == nil {
		_, _ = os.Stat(folder + string(filepath.Separator) + relativeTo(folder, path)) //nolint:gosec // as above
	}
	return true
}

// relativeTo returns path itself if it is relative already, or if no relative path leads to it.
func relativeTo(folder, path string) string {
	resolved, err := filepath.EvalSymlinks(folder) // the system resolves links before it follows ".."
	if err != nil {
		return path
	}

	relative, err := filepath.Rel(resolved, path)
	if err != nil {
		return path
	}
	return relative
}
