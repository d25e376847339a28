//go:build e2e

package compat

// This file lists all breaks since the last release. Each needs its upgrade step in the changelog. Empty the lists when
// the next release begins. The breaks of Go names are listed in .ci/pinned/apicheck.

// removedNames has the names that are gone, by their kind in [TestNamesStay].
var removedNames = map[string][]string{
	"routes": {"edge-3 GET /drain 403", "edge-4 GET /drain 403"}, // SIGTERM and skein drain start the same drain
}
