package arch

import (
	"os/exec"
	"testing"
)

// The tests of the JavaScript client load index.js, so they would not notice an edit of its sources.
func TestJavaScriptClientIsBundled(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "node", "../../clients/js/bundle.js", "--check").CombinedOutput()
	if err != nil {
		t.Errorf("bundle.js --check: %v\n%s", err, out)
	}
}
