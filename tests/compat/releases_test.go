//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// lastRelease returns the folder with the programs of the last release. The parent of that folder has their sources.
func lastRelease(t *testing.T) string {
	t.Helper()
	if folder := os.Getenv("SKEIN_RELEASED_BIN"); folder != "" {
		return folder
	}
	return filepath.Join(run(t, process.Root()+"/.ci/baselines"), "bin")
}
