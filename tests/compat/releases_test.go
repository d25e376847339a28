//go:build e2e

package compat

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

var allReleases = flag.Bool("all-releases", false, "run the tests with traffic against every release")

// releases returns the folder with the programs of each released version, oldest first. The parent
// of that folder has their sources. The arguments are those of .ci/baselines.
func releases(t *testing.T, args ...string) (folders []string) {
	t.Helper()
	if folder := os.Getenv("SKEIN_RELEASED_BIN"); folder != "" {
		return []string{folder}
	}

	for folder := range strings.SplitSeq(run(t, process.Root()+"/.ci/baselines", args...), "\n") {
		folders = append(folders, filepath.Join(folder, "bin"))
	}
	return folders
}

// sampledReleases returns the oldest and the last two [releases], or with -all-releases all of them. It is for tests
// with traffic, which take long. Tests of names and stored formats always use all releases.
func sampledReleases(t *testing.T) []string {
	t.Helper()
	if *allReleases {
		return releases(t)
	}
	return releases(t, "--sample")
}

// releaseNumber orders the releases, without their patch numbers. It is the minor number before 1.0, which is 1000.
type releaseNumber int

const minorsPerMajor = 1000

func (r releaseNumber) String() string {
	return fmt.Sprintf("%d.%d", r/minorsPerMajor, r%minorsPerMajor)
}

// releaseOf returns the release of the programs in a folder. The first two releases have no file with it.
func releaseOf(t *testing.T, programs string) releaseNumber {
	t.Helper()
	if _, err := os.Stat(programs + "/../tests/compat"); err != nil {
		return 1
	}
	text, err := os.ReadFile(programs + "/../pkg/version/VERSION")
	if err != nil {
		return 2
	}

	var major, minor releaseNumber
	if _, err := fmt.Sscanf(string(text), "%d.%d", &major, &minor); err != nil {
		t.Fatalf("the version of %s: %v", programs, err)
	}
	return major*minorsPerMajor + minor
}

// programsOf returns the folder with the programs of a release, or skips the test.
func programsOf(t *testing.T, r releaseNumber) string {
	t.Helper()
	for _, folder := range releases(t) {
		if releaseOf(t, folder) == r {
			return folder
		}
	}
	t.Skipf("%v is not among the releases", r)
	return ""
}

// eachRelease runs a test for each of the [releases].
func eachRelease(t *testing.T, test func(t *testing.T, released string)) {
	t.Helper()
	eachOf(t, releases(t), test)
}

// eachSampledRelease runs a test for each of the [sampledReleases].
func eachSampledRelease(t *testing.T, test func(t *testing.T, released string)) {
	t.Helper()
	eachOf(t, sampledReleases(t), test)
}

func eachOf(t *testing.T, folders []string, test func(t *testing.T, released string)) {
	t.Helper()
	for _, folder := range folders {
		t.Run(filepath.Base(filepath.Dir(folder)), func(t *testing.T) {
			t.Parallel()
			test(t, folder)
		})
	}
}
