package version

import (
	"fmt"
	"strings"
)

// Compatible returns an error if processes with these versions must not run in the same fleet.
// All releases of one major version work together, and with x.0 of the next major version.
// Within 0.x, that holds from 0.3 on: 0.1 and 0.2 work only with their neighbours.
// Versions that are not releases, such as commits, have no order, so they are always compatible.
func Compatible(a, b string) error {
	older, newer := parse(a), parse(b)
	if newer.before(older) {
		older, newer = newer, older
	}
	if older == (release{}) { // not a release
		return nil
	}

	limit := release{major: older.major + 1}
	if newer.major == 0 && older.minor < firstNumbered {
		limit = release{minor: older.minor + 1}
	}
	if limit.before(newer) {
		return fmt.Errorf("versions %s and %s do not work together: upgrade or roll back the whole fleet through %d.%d",
			a, b, limit.major, limit.minor)
	}
	return nil
}

// firstNumbered is the minor version of the first release that reports its number.
const firstNumbered = 3

type release struct{ major, minor int }

func (r release) before(other release) bool {
	if r.major != other.major {
		return r.major < other.major
	}
	return r.minor < other.minor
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
