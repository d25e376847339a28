// Package compat lists what the option compatibility changes. Each method is one behaviour that a
// release has replaced on purpose.
package compat

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/skein-mesh/skein/pkg/version"
)

// Level is the release whose behaviour a process keeps. Empty is the current one.
type Level string

const (
	v03 Level = "0.3"
	v04 Level = "0.4"
)

const (
	firstOf0 = 3  // the minor number of the earliest level
	lastOf0  = 15 // that of the last release before 1.0; a test compares it with the changelog
)

// Validate returns an error for an unknown level.
func (l Level) Validate() error { return l.validateFor(version.Number()) }

func (l Level) validateFor(release string) error {
	// Tools that read YAML, such as Helm, turn the number 0.10 into 0.1, and 1.0 into 1.
	known := levelsUpTo(release)
	if l == "" || slices.Contains(known, l) || slices.Contains(known, l+".0") {
		return nil
	}

	return fmt.Errorf(
		`compatibility: %q is no release from 0.3 to %s; use 0.3 for earlier ones, and write "0.10" in quotes`,
		string(l), known[len(known)-1])
}

// levelsUpTo returns the levels of a release of 0.x or 1.x, and of all earlier ones, oldest first.
func levelsUpTo(release string) (all []Level) {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor) // .ci/tag checks its form

	add := func(major, first, last int) {
		for minor := first; minor <= last; minor++ {
			all = append(all, Level(fmt.Sprintf("%d.%d", major, minor)))
		}
	}
	if major == 0 {
		add(0, firstOf0, minor)
	} else {
		add(0, firstOf0, lastOf0)
		add(major, 0, minor)
	}
	return all
}

// Unanswered returns the HTTP status for a client whose handler was down, slow or overloaded.
func (l Level) Unanswered(status int) int {
	if l == v03 {
		return http.StatusServiceUnavailable
	}
	return status
}

// RejectsWholeBatch reports whether a payload that is no object fails all messages of an HTTP batch.
func (l Level) RejectsWholeBatch() bool { return l == v03 }

// SpreadIsMaximum reports whether drain-spread only limits the time of a drain, also if it is set.
func (l Level) SpreadIsMaximum() bool { return l == v03 }

// StartsCautiously reports whether a burst of pushes waits for the responses of its handler, and is
// refused when its wait ends. 0.3 had only a fixed ceiling, which the default is closer to.
func (l Level) StartsCautiously() bool { return l == v04 }

// EndsCallsAtTimeout reports whether no call of a handler stays open after its timeout, so that each retry of a push
// calls the handler again. 0.3 and 0.4 are left out, because configurations chose them for other reasons, and have
// delivered slow messages with them.
func (l Level) EndsCallsAtTimeout() bool {
	return slices.Contains([]Level{"0.5", "0.6", "0.7", "0.8", "0.9"}, l)
}
