package version

import (
	"fmt"
	"strings"
)

const (
	// lastToSkipTo is the minor number of the release that all earlier ones can upgrade to directly.
	lastToSkipTo = 14

	// lastOf0 is the minor number of the newest release of 0.x that this build knows. A release cannot know whether 1.0
	// will follow it, so it accepts that, and 1.0 rejects all but its true predecessor. A test compares the number with
	// the changelog.
	lastOf0 = 16
)

// Compatible returns an error if processes with these versions must not run in the same fleet.
// A minor release works with its neighbours, and x.0 follows the last release of the previous major version.
// Versions that are not releases, such as commits, have no order, so they are always compatible.
func Compatible(a, b string) error {
	if hasOwnNumber(build) {
		return nil // the numbers of this fleet say nothing about its releases
	}

	older, newer := parse(a), parse(b)
	if newer.before(older) {
		older, newer = newer, older
	}
	if older == (release{}) { // not a release
		return nil
	}

	next := older.stepTowards(newer)
	if next.before(newer) {
		return fmt.Errorf("versions %s and %s do not work together: upgrade the whole fleet to %d.%d.0 first; "+
			"a rollback must pass through that release too", a, b, next.major, next.minor)
	}
	return nil
}

// hasOwnNumber reports whether an operator has given a build a number that is not that of its release, usually as the
// tag of an image.
func hasOwnNumber(build string) bool { return numbered(build) && parse(build) != parse(Number()) }

type release struct{ major, minor int }

func (r release) before(other release) bool {
	if r.major != other.major {
		return r.major < other.major
	}
	return r.minor < other.minor
}

// stepTowards returns the release to which a fleet of r upgrades next, on its way to a later one.
func (r release) stepTowards(later release) release {
	mayEndItsMajor := r.major > 0 || r.minor >= lastOf0

	switch {
	case r.before(release{minor: lastToSkipTo}):
		return release{minor: lastToSkipTo}
	case later.major > r.major && mayEndItsMajor:
		return release{major: r.major + 1}
	default:
		return release{major: r.major, minor: r.minor + 1}
	}
}

// parse returns the zero value for a version that is not a release. Go uses v0.0.0 for
// commits before the first release.
func parse(v string) release {
	var r release
	if n, _ := fmt.Sscanf(strings.TrimPrefix(v, "v"), "%d.%d.", &r.major, &r.minor); n < 2 {
		return release{}
	}
	return r
}
