package version

import (
	"fmt"
	"strings"
)

// Compatible returns an error if processes with these versions must not run in the same
// fleet. Neighbouring minor versions are tested together, and so are those that tests/compat runs.
// The first version of a new major version is the neighbour of the last one before it. Versions
// that are not releases, such as commits, have no order, so they are always compatible.
func Compatible(a, b string) error {
	older, newer := parse(a), parse(b)
	if newer.major < older.major || newer.major == older.major && newer.minor < older.minor {
		older, newer = newer, older
	}
	switch {
	case older == release{}: // not a release
	case newer.major == older.major && newer.minor <= older.minor+1:
	case newer.major == 0 && older.minor >= firstNumbered && newer.minor <= parse(number).minor:
	case newer.major == older.major+1 && newer.minor == 0:
	default:
		return fmt.Errorf("versions %s and %s do not work together: upgrade or downgrade the fleet by one minor version at a time", a, b)
	}
	return nil
}

// firstNumbered is the minor version of the first release that reports its number.
const firstNumbered = 3

type release struct{ major, minor int }

// parse returns the zero value for a version that is not a release. Go uses v0.0.0 for
// commits before the first release.
func parse(v string) release {
	var r release
	if n, _ := fmt.Sscanf(strings.TrimPrefix(v, "v"), "%d.%d.", &r.major, &r.minor); n < 2 {
		return release{}
	}
	return r
}
