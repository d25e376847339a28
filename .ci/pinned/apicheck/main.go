// Command apicheck compares the exported Go names of a checkout with those of its releases:
//
//	apicheck CHECKOUT RELEASE...
//
// It fails if a released name has changed, if a new package is public, or if a release's external tests or programs no
// longer compile. A type may move to another package if an alias stays behind, and back.
//
//	apicheck -list FOLDER CHECKOUT
//
// writes all names that other modules can reach into a folder.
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
	list := flag.String("list", "", "folder for the lists of reachable names")
	flag.Parse()
	var err error
	switch {
	case *list != "" && flag.NArg() == 1:
		err = writeNames(flag.Arg(0), *list)
	case *list == "" && flag.NArg() >= 2:
		err = check(os.Stdout, flag.Arg(0), flag.Args()[1:])
	default:
		err = errors.New("usage: apicheck CHECKOUT RELEASE..., or apicheck -list FOLDER CHECKOUT")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func check(out io.Writer, checkout string, releases []string) error {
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
		for _, p := range old.public {
			released[p.Path()] = true
		}
	}
	report("these packages are new: move them below a folder internal", now.newPackages(released))
	return errors.Join(problems...)
}
