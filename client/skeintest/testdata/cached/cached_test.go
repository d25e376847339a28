package cached_test

import (
	"os"
	"testing"

	"github.com/skein-mesh/skein/client/skeintest"
)

// TestChangedSettingsEndTheCachedResult checks when go test runs this test again.
func TestStart(t *testing.T) {
	skeintest.Start(t, "--config="+os.Getenv("RULES"))
}
