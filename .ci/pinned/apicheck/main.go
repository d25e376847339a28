// Command apicheck compares the exported Go names of a checkout with those of its releases:
//
//	apicheck -api client,proto/gen CHECKOUT RELEASE...
//
// It fails if a released name has changed, if a package outside the API has a new name, or if a
// release's external tests or programs no longer compile. A type may move to an internal package
// if an alias stays behind, and back. A struct may gain one field that points to an internal struct.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	api := flag.String("api", "", "folders whose packages may get new names, separated by commas")
	flag.Parse()
	if flag.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "usage: apicheck -api FOLDERS CHECKOUT RELEASE...")
		os.Exit(2)
	}
	if err := check(os.Stdout, strings.Split(*api, ","), flag.Arg(0), flag.Args()[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func check(out io.Writer, api []string, checkout string, releases []string) error {
	now, err := load(checkout)
	if err != nil {
		return err
	}
	var problems []error
	report := func(advice string, lines []string) {
		if len(lines) > 0 {
			problems = append(problems, fmt.Errorf("%s\n  %s", advice, strings.Join(lines, "\n  ")))
		}
	}
	released := map[string]bool{}
	for _, folder := range releases {
		old, err := load(folder)
		if err != nil {
			return err
		}
		release := filepath.Base(folder)
		report("these changes break Go programs that use "+release+": keep the old names", breaks(old, now))
		files, failures, err := compilePrograms(old, now)
		if err != nil {
			return err
		}
		report("these programs of "+release+" no longer compile:", failures)
		fmt.Fprintf(out, "%s: compared %d packages, and compiled %d files of its tests and programs\n", release, len(old.public), files)
		for _, name := range old.frozenNames(api) {
			released[name.String()] = true
		}
	}
	report("these names are new, but their packages are frozen: see \"Where new code goes\" in CONTRIBUTING.md",
		forbidden(now.frozenNames(api), released))
	return errors.Join(problems...)
}
