// Command apicheck compares the promised Go names of a checkout with those of a release:
//
//	apicheck CHECKOUT RELEASE
//
// It fails if a promised name has changed, unless [accepted] lists the change, or if a new package is public. A type
// may move to another package if an alias stays behind, and back.
//
//	apicheck -list FOLDER CHECKOUT
//
// writes all names that users of the promised packages can reach into a folder.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

// promised has the packages that the manual shows. All others may change in any release.
var promised = []string{
	"client",
	"client/handler",
	"client/skeintest",
	"cmd/skein/cli",
	"proto/gen/skein/handler/v1",
	"proto/gen/skein/payload/v1",
	"proto/gen/skein/presence/v1",
	"proto/gen/skein/router/v1",
}

// accepted lists the breaks since the last release. Each needs its upgrade step in the changelog. Empty the list when
// the next release begins.
var accepted = []string{}

func main() {
	list := flag.String("list", "", "folder for the lists of reachable names")
	flag.Parse()

	var err error
	switch {
	case *list != "" && flag.NArg() == 1:
		err = writeNames(flag.Arg(0), *list, promised)
	case *list == "" && flag.NArg() == 2:
		err = check(flag.Arg(0), flag.Arg(1), promised, accepted...)
	default:
		err = errors.New("usage: apicheck CHECKOUT RELEASE, or apicheck -list FOLDER CHECKOUT")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func check(checkout, release string, promised []string, accepted ...string) error {
	now, err := load(checkout, promised)
	if err != nil {
		return err
	}
	old, err := load(release, promised)
	if err != nil {
		return err
	}

	found := breaks(old, now)
	return errors.Join(
		problem("these changes break Go programs that use the last release: keep the old names", without(found, accepted)),
		problem("these changes are no breaks: delete them from accepted", without(accepted, found)),
		problem("these packages are new: move them below a folder internal", now.newPackages(old)))
}

func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// problem returns nil if there are no lines.
func problem(advice string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%s\n  %s", advice, strings.Join(lines, "\n  "))
}
